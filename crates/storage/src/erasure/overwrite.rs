//! Overwrites files that are no longer needed.
//!
//! A file is opened, then unlinked, and only then overwritten through the open handle. A crash therefore never leaves a
//! partly overwritten file where the node would read it.

use super::files_in;
use crate::disk::{Disk, OpenMode};
use crate::limits::UNSYNCED_BYTES;
use redb::StorageBackend;
use redb::backends::FileBackend;
use std::collections::VecDeque;
use std::path::Path;
use std::{fs, io};

/// An open handle to a file that will be overwritten once it has been unlinked or replaced.
pub struct DoomedFile {
    name: String,
    file: Box<dyn StorageBackend>,
    overwritten: u64,
}

impl DoomedFile {
    /// Opens a file. Returns `None` if it no longer exists.
    ///
    /// # Errors
    /// Any other I/O error.
    pub fn open(disk: &dyn Disk, name: &str) -> io::Result<Option<Self>> {
        match disk.open(name, OpenMode::Existing) {
            Ok(file) => Ok(Some(Self { name: name.to_owned(), file, overwritten: 0 })),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The name under which the file was opened.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Durably overwrites the next part with zeros. Returns whether more remains.
    fn overwrite_part(&mut self) -> io::Result<bool> {
        let left = self.file.len()?.saturating_sub(self.overwritten);
        let mut part = vec![0; left.min(UNSYNCED_BYTES) as usize];
        self.file.read(self.overwritten, &mut part)?;
        // Writing to the holes of a sparse file would allocate disk space.
        let used = part.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        if used > 0 {
            part.fill(0);
            self.file.write(self.overwritten, &part[..used])?;
            self.file.sync_data()?;
        }
        self.overwritten += part.len() as u64;
        Ok(left > UNSYNCED_BYTES)
    }

    /// Durably overwrites the whole file with zeros.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn overwrite(mut self) -> io::Result<()> {
        while self.overwrite_part()? {}
        Ok(())
    }
}

/// Files that are overwritten one after the other, a part at a time.
pub struct DoomedFiles {
    left: VecDeque<DoomedFile>,
    done_bytes: u64,
    total_bytes: u64,
}

impl DoomedFiles {
    /// Measures files that have been unlinked or replaced.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn new(files: Vec<DoomedFile>) -> io::Result<Self> {
        let total_bytes = files.iter().map(|it| it.file.len()).sum::<Result<u64, _>>()?;
        Ok(Self { left: files.into(), done_bytes: 0, total_bytes })
    }

    /// Whether all files have been overwritten.
    pub fn is_done(&self) -> bool {
        self.left.is_empty()
    }

    /// Durably overwrites the next part, and closes a file after its last. Returns the bytes done so far, and their total.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn overwrite_part(&mut self) -> io::Result<(u64, u64)> {
        if let Some(file) = self.left.front_mut() {
            let before = file.overwritten;
            let has_more = file.overwrite_part()?;
            self.done_bytes += file.overwritten - before;
            if !has_more {
                self.left.pop_front();
            }
        }
        Ok((self.done_bytes, self.total_bytes))
    }
}

/// Removes a directory, and overwrites each regular file in it. The targets of links are left alone.
///
/// # Errors
/// Any I/O error.
pub fn overwrite_and_remove(directory: &Path) -> io::Result<()> {
    for name in files_in(directory)? {
        let path = directory.join(&name);
        if path.symlink_metadata()?.is_file() {
            let file = fs::File::options().read(true).write(true).open(&path)?;
            fs::remove_file(&path)?;
            DoomedFile { name, file: Box::new(FileBackend::new(file)), overwritten: 0 }
                .overwrite()?;
        }
    }
    fs::remove_dir_all(directory)?;
    directory.parent().map_or(Ok(()), |parent| fs::File::open(parent)?.sync_all())
}
