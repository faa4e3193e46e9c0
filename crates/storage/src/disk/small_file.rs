//! Helpers for small files such as `node.json`, which are replaced atomically.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use super::{Disk, OpenMode};

/// Replaces a small file atomically: writes a temporary file, syncs it, renames it and syncs the directory. After a
/// crash the file has either its complete old or its complete new content.
///
/// `name` may be in an existing subdirectory. The new content is durable on return.
///
/// # Errors
/// Any I/O error. The file then has its old content, or possibly the new one if only the directory sync failed.
pub fn write_small_file_atomically(disk: &dyn Disk, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = format!("{name}.tmp");
    if disk.exists(&temporary)? {
        disk.remove(&temporary)?;
    }
    let file = disk.open(&temporary, OpenMode::New)?;
    file.write(0, bytes)?;
    file.sync_data()?;
    file.close()?;
    disk.rename(&temporary, name)?;
    disk.sync_dir(directory_of(name))
}

/// Reads a small file, or returns `None` if it does not exist.
pub fn read_small_file(disk: &dyn Disk, name: &str) -> io::Result<Option<Vec<u8>>> {
    let file = match disk.open(name, OpenMode::Existing) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let length = usize::try_from(file.len()?).map_err(io::Error::other)?;
    let mut bytes = vec![0; length];
    file.read(0, &mut bytes)?;
    file.close()?;
    Ok(Some(bytes))
}

/// Durably appends to a file outside the data directory, undoing a partial write on failure. The file is created if it
/// is missing, for example after log rotation has moved it away.
pub fn append_durably(path: &Path, more: &[u8]) -> io::Result<()> {
    let mut file = File::options().append(true).create(true).mode(0o640).open(path)?;
    let before = file.metadata()?.len();
    let written = file.write_all(more).and_then(|()| file.sync_data());
    written.inspect_err(|_| {
        // Undo the write: a partial record is worse than a duplicate after a retry.
        let _ = file.set_len(before);
    })
}

/// The directory part of a name; `""` is the data directory.
fn directory_of(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// Writes and syncs one block `times` times, so that the caller can measure sync latency. Uses a temporary file called
/// `name`.
pub fn sync_repeatedly(disk: &dyn Disk, name: &str, times: u32) -> io::Result<()> {
    if disk.exists(name)? {
        disk.remove(name)?;
    }
    let file = disk.open(name, OpenMode::New)?;
    for number in 0..times {
        file.write(u64::from(number) * 512, &[0; 512])?;
        file.sync_data()?;
    }
    disk.remove(name)
}
