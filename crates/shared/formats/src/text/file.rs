//! Reads a file that a user names, which may also be a pipe, a device or `-`.

use crate::limits::{MAX_FILE_BYTES, MAX_PIPED_BYTES};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use zeroize::Zeroizing;

use super::redact::redact;
use super::{InputError, InputText};

/// Why a file could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FileError {
    /// The operating system's error.
    #[error(transparent)]
    Io(io::Error),
    /// The file is larger than any valid one.
    #[error("the file is larger than the limit of 1 MiB")]
    TooLarge,
    /// The file is text in an encoding that Conclave does not read.
    #[error(transparent)]
    Encoding(InputError),
    /// The content of a secret file was given in place of its path.
    #[error("a secret was given in place of a path; save the secret in a file, and give its path")]
    SecretAsPath,
}

/// The content of the pipes and devices that have been read, by path. `None` unless [`remember_pipes`] was called.
static PIPES: Mutex<Option<BTreeMap<PathBuf, Zeroizing<Vec<u8>>>>> = Mutex::new(None);

/// Makes the process keep what it reads from a pipe, a device or stdin, so that reading the same path again gives the same
/// content, as a regular file does.
pub fn remember_pipes() {
    PIPES.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_default();
}

/// Whether `path` is `-`, which stands for stdin or stdout.
pub fn is_dash(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Whether `path` is `-`, a pipe or a device, which can be read only once and may block.
pub fn is_stream(path: &Path) -> bool {
    is_dash(path) || path.metadata().is_ok_and(|found| !found.is_file() && !found.is_dir())
}

/// Whether `path` is `-`, or the path of stdin if that is not a regular file.
pub fn is_stdin(path: &Path) -> bool {
    is_dash(path) || path == Path::new("/dev/stdin") && is_stream(path)
}

/// Opens a file for reading; `-` is stdin.
pub fn open(path: &Path) -> Result<Box<dyn Read + Send>, FileError> {
    // The path of stdin cannot be opened if stdin is a socket.
    if is_stdin(path) {
        return Ok(Box::new(io::stdin()));
    }
    let file = File::open(path).map_err(|error| {
        let name = path.to_string_lossy();
        if redact(&name) == name { FileError::Io(error) } else { FileError::SecretAsPath }
    })?;
    Ok(Box::new(file))
}

/// Reads a file of at most 1 MiB unchanged; `-` is stdin.
pub fn read_bytes(path: &Path) -> Result<Zeroizing<Vec<u8>>, FileError> {
    let bytes = read_prefix(path, MAX_FILE_BYTES + 1)?;
    if bytes.len() > MAX_FILE_BYTES { Err(FileError::TooLarge) } else { Ok(bytes) }
}

/// Reads a regular file of any size, or at most 256 MiB from a pipe; `-` is stdin.
pub fn read_large(path: &Path) -> io::Result<Vec<u8>> {
    if !is_stream(path) {
        return std::fs::read(path);
    }
    // A growing buffer would double past the limit. Reserved pages take no memory until they are written.
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(MAX_PIPED_BYTES + 2)?;
    open(path)
        .map_err(io::Error::other)?
        .take(MAX_PIPED_BYTES as u64 + 1)
        .read_to_end(&mut bytes)?;
    match bytes.len() > MAX_PIPED_BYTES {
        true => Err(io::Error::other("more than the limit of 256 MiB came through the pipe")),
        false => Ok(bytes),
    }
}

/// Reads at most `most` bytes.
pub fn read_prefix(path: &Path, most: usize) -> Result<Zeroizing<Vec<u8>>, FileError> {
    let pipes = || PIPES.lock().unwrap_or_else(PoisonError::into_inner);
    let is_stream = is_stream(path);
    if is_stream && let Some(bytes) = pipes().as_ref().and_then(|read| read.get(path)) {
        return Ok(bytes.clone());
    }
    // Reserve the whole size, so that growing the buffer leaves no copy behind. A pipe reports no size.
    let size = path.metadata().map_or(0, |found| found.len()).clamp(1 << 15, MAX_FILE_BYTES as u64);
    let mut bytes = Zeroizing::new(Vec::with_capacity(size as usize + 1));
    open(path)?.take(most as u64).read_to_end(&mut bytes).map_err(FileError::Io)?;
    if is_stream && let Some(read) = pipes().as_mut() {
        read.insert(path.to_owned(), bytes.clone());
    }
    Ok(bytes)
}

impl InputText {
    /// Reads and decodes a file of at most 1 MiB.
    pub fn read(path: &Path) -> Result<Self, FileError> {
        let text = Self::decode(&read_bytes(path)?);
        // PEM is ASCII. OpenSSL writes names in Latin-1 between the sections.
        if text.pem_sections().is_empty() {
            text.check_encoding().map_err(FileError::Encoding)?;
        }
        Ok(text)
    }
}
