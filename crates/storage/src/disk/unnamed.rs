//! Implements `Disk` on files that have no names in the file system, so that a killed process leaves none of them behind.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, Seek};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use redb::{BackendError, StorageBackend};
use rustix::fs::{AtFlags, CWD, linkat};

use super::file_system::{FILE_MODE, FsDisk};
use super::{Disk, OpenMode};

/// A data directory that only this process can see. Nothing in it is durable before [`UnnamedDisk::publish`].
#[derive(Debug)]
pub struct UnnamedDisk {
    location: PathBuf,
    files: Mutex<BTreeMap<String, Arc<File>>>,
    directories: Mutex<BTreeSet<String>>,
}

impl UnnamedDisk {
    /// Creates an empty disk whose files take their space from the file system of the directory `location`.
    pub fn new(location: impl Into<PathBuf>) -> Self {
        Self { location: location.into(), files: Mutex::default(), directories: Mutex::default() }
    }

    /// Durably gives each file its name in `target`. All writes must have ended.
    ///
    /// # Errors
    /// `target` has a file of the same name, or cannot be written. Some files may then have been published.
    pub fn publish(&self, target: &FsDisk) -> io::Result<()> {
        let files = self.files.lock();
        let directories = self.directories.lock();

        // The slow steps come first, so that the names appear almost at once.
        files.values().try_for_each(|file| file.sync_all())?;
        directories.iter().try_for_each(|name| target.make_directory(name))?;

        for (name, file) in files.iter() {
            let path = target.root().join(name);
            let source = format!("/proc/self/fd/{}", file.as_raw_fd());
            // Only a file that was made with `O_TMPFILE` can be linked, and not every file system has that.
            if linkat(CWD, source, CWD, &path, AtFlags::SYMLINK_FOLLOW).is_err() {
                copy(file, &path)?;
            }
        }

        // The link count is part of a file's metadata.
        files.values().try_for_each(|file| file.sync_all())?;
        directories.iter().try_for_each(|name| target.sync_dir(name))?;
        target.sync_dir("")
    }
}

fn copy(mut file: &File, path: &Path) -> io::Result<()> {
    let mut copy = OpenOptions::new().write(true).create_new(true).mode(FILE_MODE).open(path)?;
    file.rewind()?;
    io::copy(&mut file, &mut copy)?;
    copy.sync_all()
}

impl Disk for UnnamedDisk {
    fn open(&self, name: &str, mode: OpenMode) -> io::Result<Box<dyn StorageBackend>> {
        let mut files = self.files.lock();
        let file = match (mode, files.get(name)) {
            (OpenMode::Existing, Some(file)) => file.clone(),
            (OpenMode::Existing, None) => return Err(io::ErrorKind::NotFound.into()),
            (OpenMode::New, Some(_)) => return Err(io::ErrorKind::AlreadyExists.into()),
            (OpenMode::New, None) => {
                let file = Arc::new(tempfile::tempfile_in(&self.location)?);
                file.set_permissions(Permissions::from_mode(FILE_MODE))?;
                files.insert(name.to_owned(), file.clone());
                file
            }
        };
        Ok(Box::new(UnsyncedFile(file)))
    }

    fn exists(&self, name: &str) -> io::Result<bool> {
        Ok(self.files.lock().contains_key(name) || self.directories.lock().contains(name))
    }

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        if !directory.is_empty() && !self.directories.lock().contains(directory) {
            return Err(io::ErrorKind::NotFound.into());
        }

        let files = self.files.lock();
        let paths = files.keys().map(|path| path.rsplit_once('/').unwrap_or(("", path)));
        let children = paths.filter(|(parent, _)| *parent == directory);
        Ok(children.map(|(_, name)| name.to_owned()).collect())
    }

    fn make_directory(&self, name: &str) -> io::Result<()> {
        self.directories.lock().insert(name.to_owned());
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut files = self.files.lock();
        let file = files.remove(from).ok_or(io::ErrorKind::NotFound)?;
        files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.files.lock().remove(name).map(drop).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn sync_dir(&self, _directory: &str) -> io::Result<()> {
        Ok(())
    }
}

/// A file that needs neither syncs nor locks, because it ends with the only process that can open it.
#[derive(Debug)]
struct UnsyncedFile(Arc<File>);

impl StorageBackend for UnsyncedFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read_exact_at(out, offset)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.0.set_len(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.0.write_all_at(data, offset)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::small_file::read_small_file;

    #[test]
    fn files_have_no_names_until_they_are_published() {
        let parent = tempfile::tempdir().unwrap();
        let target = FsDisk::open(parent.path().join("data")).unwrap();
        let disk = UnnamedDisk::new(target.root());
        disk.make_directory("log").unwrap();
        for name in ["log/1", "log/2", "state", "state.new"] {
            disk.open(name, OpenMode::New).unwrap().write(0, name.as_bytes()).unwrap();
        }
        disk.rename("state.new", "state").unwrap();
        disk.remove("log/1").unwrap();

        // This is what a file system without `O_TMPFILE` provides.
        let unlinked = tempfile::NamedTempFile::new_in(target.root()).unwrap().into_file();
        unlinked.write_all_at(b"copy", 0).unwrap();
        disk.files.lock().insert("unlinked".to_owned(), Arc::new(unlinked));
        assert_eq!(target.root().read_dir().unwrap().count(), 0);

        disk.publish(&target).unwrap();

        for directory in ["", "log"] {
            assert_eq!(target.list(directory).unwrap(), disk.list(directory).unwrap());
        }
        for (name, text) in [("log/2", "log/2"), ("state", "state.new"), ("unlinked", "copy")] {
            assert_eq!(read_small_file(&target, name).unwrap().unwrap(), text.as_bytes());
            let mode = target.root().join(name).metadata().unwrap().permissions().mode();
            assert_eq!(mode & 0o777, FILE_MODE);
        }
        assert_eq!(disk.publish(&target).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
    }
}
