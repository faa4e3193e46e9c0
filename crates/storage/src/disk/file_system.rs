//! Implements `Disk` on a real directory.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use conclave_platform::access::is_open_to_others;
use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};

use super::{Disk, OpenMode};
use crate::error::OpenError;
use crate::limits::disk_headroom;

/// Delay before retrying a write that failed because the disk is full.
const DISK_FULL_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Mode of every file.
pub(super) const FILE_MODE: u32 = 0o600;

/// Mode of every directory.
const DIRECTORY_MODE: u32 = 0o700;

/// The mode bit of a directory that many users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// The directory that `mkfs` creates at the top of a file system. It belongs to root and holds none of the node's data.
pub const LOST_AND_FOUND: &str = "lost+found";

/// A data directory in the file system: files 0600, directories 0700, redb's own file locking.
#[derive(Clone, Debug)]
pub struct FsDisk {
    root: PathBuf,
}

impl FsDisk {
    /// Opens the directory, creating it if needed (its parent must exist).
    ///
    /// # Errors
    /// [`OpenError::Permissions`] if other users can read a file in it or change a directory, with the `chmod` command
    /// to run; [`OpenError::Io`] otherwise.
    pub fn open(root: impl Into<PathBuf>) -> Result<Self, OpenError> {
        let root = root.into();
        let name = root.display().to_string();
        match DirBuilder::new().mode(DIRECTORY_MODE).create(&root) {
            Ok(()) => sync_parent(&root).map_err(OpenError::directory(&name, "sync it to disk"))?,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(OpenError::directory(&name, "create it")(error)),
        }
        check_root(&root)?;
        Ok(Self { root })
    }

    /// Returns the path of the data directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Durably copies a file, or a directory with all that it holds, to the new name `to`.
    ///
    /// # Errors
    /// Any I/O error. A part of the copy may then remain.
    pub fn copy(&self, from: &str, to: &str) -> io::Result<()> {
        if !self.path(from).is_dir() {
            fs::copy(self.path(from), self.path(to))?;
            Disk::open(self, to, OpenMode::Existing)?.sync_data()?;
            return sync_parent(&self.path(to));
        }

        self.make_directory(to)?;
        for entry in fs::read_dir(self.path(from))? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if name != LOST_AND_FOUND {
                self.copy(&format!("{from}/{name}"), &format!("{to}/{name}"))?;
            }
        }
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        if name.is_empty() { self.root.clone() } else { self.root.join(name) }
    }
}

impl Disk for FsDisk {
    fn open(&self, name: &str, mode: OpenMode) -> io::Result<Box<dyn StorageBackend>> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(mode == OpenMode::New)
            .mode(FILE_MODE)
            .open(self.path(name))?;
        let backend = FileBackend::new(file);
        Ok(Box::new(SyncCountingFile(backend)))
    }

    fn exists(&self, name: &str) -> io::Result<bool> {
        self.path(name).try_exists()
    }

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.path(directory))? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                names.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
        names.sort();
        Ok(names)
    }

    fn make_directory(&self, name: &str) -> io::Result<()> {
        let path = self.path(name);
        match DirBuilder::new().mode(DIRECTORY_MODE).create(&path) {
            Ok(()) => sync_parent(&path),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path(from), self.path(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path(name))
    }

    /// Keeps twice the headroom, because the alarm for a full disk clears only there.
    fn spare_bytes(&self) -> io::Result<u64> {
        let space = rustix::fs::statvfs(&self.root)?;
        let (free, size) = (space.f_bavail * space.f_frsize, space.f_blocks * space.f_frsize);
        Ok(free.saturating_sub(2 * disk_headroom(size)))
    }

    #[allow(clippy::disallowed_methods)] // Nobody tells when there is room again.
    fn wait_for_space(&self) -> bool {
        std::thread::sleep(DISK_FULL_RETRY_DELAY);
        true
    }

    fn sync_dir(&self, directory: &str) -> io::Result<()> {
        sync_directory(&self.path(directory))
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => sync_directory(parent),
        _ => sync_directory(Path::new(".")),
    }
}

fn sync_directory(path: &Path) -> io::Result<()> {
    SYNCS.fetch_add(1, Ordering::Relaxed);
    File::open(path)?.sync_all()
}

/// Returns the number of file and directory syncs that this process has issued through `FsDisk`.
pub fn syncs() -> u64 {
    SYNCS.load(Ordering::Relaxed)
}

static SYNCS: AtomicU64 = AtomicU64::new(0);

/// A file whose syncs are counted.
#[derive(Debug)]
struct SyncCountingFile(FileBackend);

impl StorageBackend for SyncCountingFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.0.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        SYNCS.fetch_add(1, Ordering::Relaxed);
        self.0.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.0.write(offset, data)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.0.close()
    }

    crate::disk::sync_paced_file::locks_of!(0);
}

/// Checks the permissions of the data directory, which may be a link, and of everything in it.
fn check_root(root: &Path) -> Result<(), OpenError> {
    let name = root.display().to_string();
    let found = fs::metadata(root).map_err(OpenError::directory(&name, "read its mode"))?;
    if is_open_to_others(root, &found) {
        // Kubernetes creates some volumes writable for all. They belong to root, but only the pod sees them.
        let closed = fs::Permissions::from_mode(found.mode() & 0o7755);
        let is_volume = || root.join("..").metadata().is_ok_and(|up| up.dev() != found.dev());
        let is_shared_on_purpose = found.mode() & STICKY != 0;
        if !is_shared_on_purpose && fs::set_permissions(root, closed).is_ok() {
            tracing::warn!(directory = name, "removed other users' permission to write");
        } else if is_shared_on_purpose || !is_volume() {
            return Err(refusal(name, &found));
        }
    }
    check_entries(root)
}

/// Fails on the first file or directory below `directory` that is open to other users. Links are not followed.
fn check_entries(directory: &Path) -> Result<(), OpenError> {
    let name = directory.display().to_string();
    for entry in fs::read_dir(directory).map_err(OpenError::directory(&name, "list it"))? {
        let path = entry.map_err(OpenError::directory(&name, "list it"))?.path();
        let name = path.display().to_string();
        let found = match fs::symlink_metadata(&path) {
            // A running node has removed the file since it was listed.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            found => found.map_err(OpenError::directory(&name, "read its mode"))?,
        };
        if found.is_symlink() || path.ends_with(LOST_AND_FOUND) {
            continue;
        }
        if is_open_to_others(&path, &found) {
            return Err(refusal(name, &found));
        }
        if found.is_dir() {
            check_entries(&path)?;
        }
    }
    Ok(())
}

fn refusal(path: String, found: &fs::Metadata) -> OpenError {
    let allowed = if found.is_dir() { DIRECTORY_MODE } else { FILE_MODE };
    OpenError::Permissions { path, mode: found.mode() & 0o7777, allowed }
}
