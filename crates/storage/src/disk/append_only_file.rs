//! An append-only file.

use crate::redb_open::unfinished;
use std::io;
use std::sync::Arc;

use redb::StorageBackend;

use super::{Disk, OpenMode};

/// Maximum number of bytes searched for a newline at the start or end of a file.
const MAX_LINE_BYTES: u64 = 4_096;

/// An append-only file. Clones share the handle but track the length separately, so only one clone may write.
#[derive(Clone)]
pub struct AppendOnlyFile {
    name: String,
    file: Arc<dyn StorageBackend>,
    length: u64,
}

impl AppendOnlyFile {
    /// Opens a line-oriented file, or returns `None` if it does not exist. An incomplete last line is truncated.
    pub fn open(disk: &dyn Disk, name: &str) -> io::Result<Option<Self>> {
        let file: Arc<dyn StorageBackend> = match disk.open(name, OpenMode::Existing) {
            Ok(file) => Arc::from(file),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let length = file.len()?;
        let mut file = Self { name: name.to_owned(), file, length };
        let mut end = vec![0; usize::try_from(length.min(MAX_LINE_BYTES)).unwrap_or_default()];
        file.file.read(length - end.len() as u64, &mut end)?;
        file.length -= end.iter().rev().take_while(|byte| **byte != b'\n').count() as u64;
        file.file.set_len(file.length)?;
        Ok(Some(file))
    }

    /// Creates a temporary file, holding `start`, that will replace `name`; see [`AppendOnlyFile::put_in_place`].
    pub fn replace(disk: &dyn Disk, name: &str, start: impl AsRef<[u8]>) -> io::Result<Self> {
        let new = unfinished(name);
        match disk.remove(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let file = Arc::from(disk.open(&new, OpenMode::New)?);
        let mut file = Self { name: name.to_owned(), file, length: 0 };
        file.append(start)?;
        Ok(file)
    }

    /// Syncs the temporary file and renames it to its final name. The rename is durable on return.
    pub fn put_in_place(&self, disk: &dyn Disk) -> io::Result<()> {
        self.sync()?;
        disk.rename(&unfinished(&self.name), &self.name)?;
        disk.sync_dir("")
    }

    /// Appends bytes without syncing. Other processes can read them immediately.
    pub fn append(&mut self, more: impl AsRef<[u8]>) -> io::Result<()> {
        let more = more.as_ref();
        if !more.is_empty() {
            self.file.write(self.length, more)?;
            self.length += more.len() as u64;
        }
        Ok(())
    }

    /// Makes all appended bytes durable.
    pub fn sync(&self) -> io::Result<()> {
        Ok(self.file.sync_data()?)
    }

    /// Returns the file's length in bytes.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Returns the file's first line and its last `tail_bytes` bytes, as strings.
    pub fn ends(&self, tail_bytes: u64) -> io::Result<(String, String)> {
        let start = self.read(0, self.length.min(MAX_LINE_BYTES))?;
        Ok((start.lines().next().unwrap_or_default().to_owned(), self.tail(tail_bytes)?))
    }

    fn tail(&self, bytes: u64) -> io::Result<String> {
        let bytes = self.length.min(bytes);
        self.read(self.length - bytes, bytes)
    }

    fn read(&self, offset: u64, bytes: u64) -> io::Result<String> {
        let mut text = vec![0; usize::try_from(bytes).unwrap_or_default()];
        self.file.read(offset, &mut text)?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FsDisk;

    #[test]
    fn lines_are_appended_and_a_truncated_line_is_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let disk = FsDisk::open(directory.path().join("data")).unwrap();
        assert!(AppendOnlyFile::open(&disk, "lines").unwrap().is_none());
        let mut file = AppendOnlyFile::replace(&disk, "lines", "first\n").unwrap();
        file.append("second\n").unwrap();
        file.put_in_place(&disk).unwrap();
        file.append("thi").unwrap();
        drop(file);
        let mut file = AppendOnlyFile::open(&disk, "lines").unwrap().unwrap();
        assert_eq!(file.ends(7).unwrap(), ("first".to_owned(), "second\n".to_owned()));
        file.append("third\n").unwrap();
        let text = std::fs::read_to_string(directory.path().join("data/lines")).unwrap();
        assert_eq!(text, "first\nsecond\nthird\n");
    }
}
