//! Locks and replaces a token file. All SDKs follow the same steps, which `docs/design/authentication.md` lists.

use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use conclave_formats::text::{InputText, read_bytes};
use conclave_formats::token::Token;
use tokio::time::{Instant, sleep};
use zeroize::Zeroizing;

/// The lock is polled, because a blocking wait would stall the runtime and could not time out.
const LOCK_POLL: Duration = Duration::from_millis(20);
/// The suffix of the file with the *successor*: a new secret that the cluster may or may not have accepted yet.
const SUCCESSOR: &str = ".next";
const TEMPORARY: &str = ".tmp";

/// A token file that no other SDK or command renews until this value is dropped.
pub(crate) struct LockedTokenFile {
    /// The path without symbolic links, so that a replacement keeps them.
    path: PathBuf,
    lock: Lock,
    content: Zeroizing<Vec<u8>>,
}

impl LockedTokenFile {
    pub(crate) async fn open(path: &Path, timeout: Duration) -> io::Result<Self> {
        let start = Instant::now();
        loop {
            let path = path.canonicalize()?;
            if let Some(lock) = Lock::try_take(&path)? {
                return Ok(Self { content: read(&path)?, path, lock });
            }

            if start.elapsed() >= timeout {
                return Err(locked_by_another());
            }
            sleep(LOCK_POLL).await;
        }
    }

    /// Returns `None` if the file holds something other than an API token.
    pub(crate) fn token(&self) -> Option<Token> {
        Token::find(&InputText::decode(&self.content)).ok()
    }

    pub(crate) fn successor(&self) -> Option<Token> {
        successor(&self.path)
    }

    /// Whether the secret should stay: the file is read-only, or has hard links that a replacement would leave behind.
    pub(crate) fn pins_secret(&self) -> bool {
        !self.lock.0.metadata().is_ok_and(|found| found.mode() & 0o200 != 0 && found.nlink() == 1)
    }

    /// Replaces the file by a copy. This finds an obstacle, such as a bind mount, while the old secret is still the only one.
    pub(crate) fn rehearse(&mut self) -> io::Result<()> {
        let copy = self.write_temporary(&self.content)?;
        self.replace_with(&copy).inspect_err(|_| drop(fs::remove_file(&copy)))
    }

    pub(crate) fn save_successor(&self, token: &Token) -> io::Result<()> {
        let line = Zeroizing::new([token.encode().as_bytes(), b"\n".as_slice()].concat());
        fs::rename(self.write_temporary(&line)?, sibling(&self.path, SUCCESSOR))?;
        self.sync_directory()
    }

    pub(crate) fn install_successor(&mut self) -> io::Result<()> {
        self.replace_with(&sibling(&self.path, SUCCESSOR))
    }

    pub(crate) fn discard_successor(&self) {
        // A successor that remains is used by the next renewal.
        fs::remove_file(sibling(&self.path, SUCCESSOR)).ok();
    }

    fn replace_with(&mut self, new: &Path) -> io::Result<()> {
        // A lock belongs to the file and not to its name, so the new file is locked before it gets the name.
        let lock = Lock::try_take(new)?.ok_or_else(locked_by_another)?;
        let content = read(new)?;
        if read(&self.path)? != self.content {
            return Err(io::Error::other("another program has changed it during the renewal"));
        }

        fs::rename(new, &self.path)?;
        self.lock = lock;
        self.content = content;
        self.sync_directory()
    }

    fn write_temporary(&self, content: &[u8]) -> io::Result<PathBuf> {
        let path = sibling(&self.path, TEMPORARY);
        fs::remove_file(&path).ok();
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;

        copy_access(&self.lock.0, &file)
            .and_then(|()| file.write_all(content))
            .and_then(|()| file.sync_all())
            .inspect_err(|_| drop(fs::remove_file(&path)))?;
        Ok(path)
    }

    fn sync_directory(&self) -> io::Result<()> {
        File::open(self.path.parent().unwrap_or(&self.path))?.sync_all()
    }
}

/// Returns the token that an unfinished renewal of this file has saved.
pub(crate) fn successor(path: &Path) -> Option<Token> {
    let path = path.canonicalize().ok()?;
    let saved = sibling(&path, SUCCESSOR);

    // In a shared directory, another user could plant a secret of their own choice.
    let found = saved.symlink_metadata().ok()?;
    if !found.is_file() || found.uid() != path.metadata().ok()?.uid() {
        return None;
    }

    let token_in = |path: &Path| Token::find(&InputText::read(path).ok()?).ok();
    let id = token_in(&path)?.token_id();
    token_in(&saved).filter(|token| token.token_id() == id)
}

/// An exclusive `flock`.
struct Lock(File);

impl Lock {
    fn try_take(path: &Path) -> io::Result<Option<Self>> {
        // NFS locks only a file that is open for writing.
        let file =
            File::options().read(true).write(true).open(path).or_else(|_| File::open(path))?;
        let lock = match file.try_lock() {
            Ok(()) => Self(file),
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error),
        };

        // The previous holder may have replaced the file since it was opened.
        let is_current = lock.0.metadata()?.ino() == path.metadata()?.ino();
        Ok(is_current.then_some(lock))
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing is not enough if a forked child has inherited the descriptor.
        self.0.unlock().ok();
    }
}

/// Makes `new` readable by the same users as `old`.
fn copy_access(old: &File, new: &File) -> io::Result<()> {
    let found = old.metadata()?;
    fchown(new, Some(found.uid()), None)?;
    // An owner cannot assign a group that it is not in. That matters only if the group has access.
    if let Err(error) = fchown(new, None, Some(found.gid()))
        && found.mode() & 0o070 != 0
    {
        return Err(error);
    }

    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{XattrFlags, fgetxattr, fremovexattr, fsetxattr};
        const ACL: &str = "system.posix_acl_access";
        const MAX_ATTRIBUTE_BYTES: usize = 1 << 16;

        // The new file may have inherited the directory's default ACL.
        fremovexattr(new, ACL).ok();
        let mut acl = vec![0_u8; MAX_ATTRIBUTE_BYTES];
        if let Ok(length) = fgetxattr(old, ACL, &mut acl[..]) {
            fsetxattr(new, ACL, &acl[..length], XattrFlags::empty())?;
        }
    }

    new.set_permissions(found.permissions())
}

fn sibling(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(path.file_name().unwrap_or_default());
    name.push(suffix);
    path.with_file_name(name)
}

fn read(path: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    read_bytes(path).map_err(io::Error::other)
}

fn locked_by_another() -> io::Error {
    io::Error::other("another process holds its lock")
}
