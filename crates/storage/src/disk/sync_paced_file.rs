//! A file wrapper that limits the amount of unsynced data.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use redb::{BackendError, StorageBackend};

use super::{Disk, rest, retry_while_disk_full};

/// Forwards the lock methods of a [`StorageBackend`] to the wrapped one. Without them redb would not lock the file.
macro_rules! locks_of {
    ($inner:tt) => {
        fn try_lock_range(
            &self,
            start: std::ops::Bound<u64>,
            end: std::ops::Bound<u64>,
        ) -> Result<bool, redb::BackendError> {
            self.$inner.try_lock_range(start, end)
        }
        fn try_lock_shared_range(
            &self,
            start: std::ops::Bound<u64>,
            end: std::ops::Bound<u64>,
        ) -> Result<bool, redb::BackendError> {
            self.$inner.try_lock_shared_range(start, end)
        }
        fn lock_range(
            &self,
            start: std::ops::Bound<u64>,
            end: std::ops::Bound<u64>,
        ) -> Result<(), redb::BackendError> {
            self.$inner.lock_range(start, end)
        }
        fn lock_shared_range(
            &self,
            start: std::ops::Bound<u64>,
            end: std::ops::Bound<u64>,
        ) -> Result<(), redb::BackendError> {
            self.$inner.lock_shared_range(start, end)
        }
        fn unlock_range(
            &self,
            start: std::ops::Bound<u64>,
            end: std::ops::Bound<u64>,
        ) -> Result<(), redb::BackendError> {
            self.$inner.unlock_range(start, end)
        }
        fn query_lock_range(
            &self,
            start: std::ops::Bound<u64>,
            end: std::ops::Bound<u64>,
        ) -> Result<bool, redb::BackendError> {
            self.$inner.query_lock_range(start, end)
        }
    };
}
pub(crate) use locks_of;

/// A file that is synced whenever a limited number of bytes are unsynced. A sync of any other file waits for I/O that
/// was submitted earlier, so flushing thousands of pages at once would stall the Raft log until all of them are
/// written.
pub(crate) struct SyncPacedFile {
    /// If present and its flag is set, writes wait for free space instead of failing on a full disk.
    on_full_disk: Option<(Arc<dyn Disk>, WaitForSpaceFlag)>,
    file: Box<dyn StorageBackend>,
    unsynced: AtomicU64,
    at_most: u64,
}

impl SyncPacedFile {
    /// Wraps `file` so that it is synced as soon as `at_most` bytes are unsynced.
    pub(crate) fn new(file: Box<dyn StorageBackend>, at_most: u64) -> Self {
        Self { on_full_disk: None, file, unsynced: AtomicU64::new(0), at_most }
    }

    /// Makes writes wait for free space on a full disk once the `may_wait` flag is set.
    pub(crate) fn waiting_for_space(self, disk: Arc<dyn Disk>, may_wait: WaitForSpaceFlag) -> Self {
        Self { on_full_disk: Some((disk, may_wait)), ..self }
    }
}

/// Whether writes wait for free space on a full disk. Writes to a file still being built fail instead, because that
/// file may occupy the space that other writers are waiting for.
pub(crate) type WaitForSpaceFlag = Arc<AtomicBool>;

impl fmt::Debug for SyncPacedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Paced").field("unsynced", &self.unsynced).finish_non_exhaustive()
    }
}

impl StorageBackend for SyncPacedFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.file.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.unsynced.store(0, Ordering::Relaxed);
        self.file.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let write = || self.file.write(offset, data);
        match &self.on_full_disk {
            Some((disk, may_wait)) if may_wait.load(Ordering::Relaxed) => {
                retry_while_disk_full(&**disk, write)?
            }
            _ => write()?,
        }
        let written = data.len() as u64;
        let unsynced = self.unsynced.fetch_add(written, Ordering::Relaxed) + written;
        if unsynced >= self.at_most {
            self.sync_data()?;
        }
        rest();
        Ok(())
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    locks_of!(file);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The current and the peak number of unsynced bytes.
    #[derive(Debug, Default)]
    struct UnsyncedByteCounts {
        now: AtomicU64,
        most: AtomicU64,
    }

    #[derive(Debug)]
    struct UnsyncedTrackingFile(Arc<UnsyncedByteCounts>);

    impl StorageBackend for UnsyncedTrackingFile {
        fn len(&self) -> Result<u64, BackendError> {
            Ok(0)
        }
        fn read(&self, _: u64, _: &mut [u8]) -> Result<(), BackendError> {
            Ok(())
        }
        fn set_len(&self, _: u64) -> Result<(), BackendError> {
            Ok(())
        }
        fn sync_data(&self) -> Result<(), BackendError> {
            self.0.now.store(0, Ordering::SeqCst);
            Ok(())
        }
        fn write(&self, _: u64, data: &[u8]) -> Result<(), BackendError> {
            let bytes = data.len() as u64;
            let now = self.0.now.fetch_add(bytes, Ordering::SeqCst) + bytes;
            self.0.most.fetch_max(now, Ordering::SeqCst);
            Ok(())
        }
    }

    #[test]
    fn unsynced_bytes_are_bounded() {
        let waiting = Arc::new(UnsyncedByteCounts::default());
        let file = SyncPacedFile::new(Box::new(UnsyncedTrackingFile(waiting.clone())), 8 * 4096);
        let page = [0; 4096];
        for number in 0..32 {
            file.write(number * 4096, &page).unwrap();
        }
        assert_eq!(waiting.most.load(Ordering::SeqCst), 8 * 4096);
        assert_eq!(waiting.now.load(Ordering::SeqCst), 0);
        // An explicit sync resets the count of unsynced bytes.
        file.write(0, &page).unwrap();
        file.sync_data().unwrap();
        for number in 1..8 {
            file.write(number * 4096, &page).unwrap();
        }
        assert_eq!(waiting.now.load(Ordering::SeqCst), 7 * 4096);
    }
}
