//! Reads a small file that a user names.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use zeroize::Zeroizing;

use super::InputText;
use super::redact::redact;

/// The size limit of a text file, in bytes. A bundle of all public CAs in UTF-16 has half of it.
const MAX_FILE_BYTES: usize = 1 << 20;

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
    /// The content of a secret file was given in place of its path.
    #[error("a secret was given in place of a path; save the secret in a file, and give its path")]
    SecretAsPath,
}

/// Reads a file of at most 1 MiB unchanged.
pub fn read_bytes(path: &Path) -> Result<Zeroizing<Vec<u8>>, FileError> {
    let file = File::open(path).map_err(|error| {
        let name = path.to_string_lossy();
        if redact(&name) == name { FileError::Io(error) } else { FileError::SecretAsPath }
    })?;
    // Reserve the whole size, so that growing the buffer leaves no copy behind. A pipe reports no size.
    let size = file.metadata().map_or(0, |found| found.len()).clamp(1 << 14, MAX_FILE_BYTES as u64);
    let mut bytes = Zeroizing::new(Vec::with_capacity(size as usize + 1));
    file.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes).map_err(FileError::Io)?;
    if bytes.len() > MAX_FILE_BYTES { Err(FileError::TooLarge) } else { Ok(bytes) }
}

impl InputText {
    /// Reads and decodes a file of at most 1 MiB.
    pub fn read(path: &Path) -> Result<Self, FileError> {
        read_bytes(path).map(|bytes| Self::decode(&bytes))
    }
}
