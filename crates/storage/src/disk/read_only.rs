//! A view of a data directory whose changes stay in memory, so that crash recovery and log replay leave the files as they are.

use super::{Disk, OpenMode};
use parking_lot::Mutex;
use redb::{BackendError, StorageBackend};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A [`Disk`] that opens the real files only for reading, and takes no locks.
#[derive(Debug)]
pub struct ReadOnlyDisk {
    root: PathBuf,
    /// The files that were opened or created, and `None` for those that were removed.
    files: Mutex<BTreeMap<String, Option<CopyOnWriteFile>>>,
}

impl ReadOnlyDisk {
    /// Creates a view of the directory `root`.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into(), files: Mutex::default() }
    }

    fn existing(&self, name: &str) -> io::Result<CopyOnWriteFile> {
        match self.files.lock().get(name) {
            Some(file) => file.clone().ok_or_else(|| io::ErrorKind::NotFound.into()),
            None => CopyOnWriteFile::open(&self.root.join(name)),
        }
    }
}

impl Disk for ReadOnlyDisk {
    fn open(&self, name: &str, mode: OpenMode) -> io::Result<Box<dyn StorageBackend>> {
        let file = match mode {
            OpenMode::Existing => self.existing(name)?,
            OpenMode::New if self.exists(name)? => return Err(io::ErrorKind::AlreadyExists.into()),
            OpenMode::New => CopyOnWriteFile::default(),
        };
        self.files.lock().insert(name.to_owned(), Some(file.clone()));
        Ok(Box::new(file))
    }

    fn exists(&self, name: &str) -> io::Result<bool> {
        match self.files.lock().get(name) {
            Some(file) => Ok(file.is_some()),
            None => self.root.join(name).try_exists(),
        }
    }

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        let mut names = BTreeSet::new();
        let path = self.root.join(directory);
        if path.try_exists()? {
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                if entry.file_type()?.is_file() {
                    names.insert(entry.file_name().to_string_lossy().into_owned());
                }
            }
        }

        for (path, file) in self.files.lock().iter() {
            let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
            if parent == directory && file.is_some() {
                names.insert(name.to_owned());
            } else if parent == directory {
                names.remove(name);
            }
        }
        Ok(Vec::from_iter(names))
    }

    fn make_directory(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let file = self.existing(from)?;
        self.files.lock().extend([(from.to_owned(), None), (to.to_owned(), Some(file))]);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.existing(name)?;
        self.files.lock().insert(name.to_owned(), None);
        Ok(())
    }

    fn sync_dir(&self, _: &str) -> io::Result<()> {
        Ok(())
    }
}

/// A file whose changes stay in memory. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct CopyOnWriteFile {
    /// `None` for a file that exists only in memory.
    file: Option<Arc<File>>,
    changes: Arc<Mutex<InMemoryWrites>>,
}

#[derive(Debug, Default)]
struct InMemoryWrites {
    len: u64,
    /// The shortest that the file has been. Unwritten bytes beyond it are zeros.
    kept_len: u64,
    /// Offsets and bytes, oldest first.
    writes: Vec<(u64, Vec<u8>)>,
}

impl CopyOnWriteFile {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let len = file.metadata()?.len();
        let changes = Mutex::new(InMemoryWrites { len, kept_len: len, writes: Vec::new() });
        Ok(Self { file: Some(Arc::new(file)), changes: Arc::new(changes) })
    }
}

impl StorageBackend for CopyOnWriteFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.changes.lock().len)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let changes = self.changes.lock();
        let end = offset.saturating_add(out.len() as u64);
        if end > changes.len {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        let in_file = changes.kept_len.min(end).saturating_sub(offset);
        let (kept, zeros) = out.split_at_mut(in_file as usize);
        if let Some(file) = &self.file {
            file.read_exact_at(kept, offset)?;
        }
        zeros.fill(0);
        for (at, bytes) in &changes.writes {
            let (from, to) = (offset.max(*at), end.min(at + bytes.len() as u64));
            if from < to {
                let part = &bytes[(from - at) as usize..(to - at) as usize];
                out[(from - offset) as usize..][..part.len()].copy_from_slice(part);
            }
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut changes = self.changes.lock();
        (changes.len, changes.kept_len) = (len, changes.kept_len.min(len));
        for (at, bytes) in &mut changes.writes {
            bytes.truncate(usize::try_from(len.saturating_sub(*at)).unwrap_or(usize::MAX));
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut changes = self.changes.lock();
        changes.len = changes.len.max(offset + data.len() as u64);
        changes.writes.push((offset, data.to_vec()));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_created_renamed_and_removed_only_in_the_view() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["removed", "replaced"] {
            fs::write(folder.path().join(name), b"old").unwrap();
        }

        let disk = ReadOnlyDisk::new(folder.path());
        disk.remove("removed").unwrap();
        for name in ["replaced", "log/added"] {
            crate::write_small_file_atomically(&disk, name, b"new").unwrap();
            assert_eq!(crate::read_small_file(&disk, name).unwrap().unwrap(), b"new");
        }

        assert_eq!(disk.list("").unwrap(), ["replaced"]);
        assert_eq!(disk.list("log").unwrap(), ["added"]);
        assert_eq!(crate::erasure::files_in(folder.path()).unwrap(), ["removed", "replaced"]);
        assert_eq!(fs::read(folder.path().join("replaced")).unwrap(), b"old");
    }

    #[test]
    fn changes_are_read_back_and_never_reach_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        std::fs::write(&path, b"abcdef").unwrap();
        let file = CopyOnWriteFile::open(&path).unwrap();
        file.write(1, b"1234").unwrap();
        file.write(2, b"X").unwrap();
        file.set_len(4).unwrap();
        file.set_len(7).unwrap();
        let mut all = [9; 7];
        file.read(0, &mut all).unwrap();
        assert_eq!(&all, b"a1X3\0\0\0");
        assert!(file.read(1, &mut all).is_err());
        assert_eq!(std::fs::read(&path).unwrap(), b"abcdef");
    }
}
