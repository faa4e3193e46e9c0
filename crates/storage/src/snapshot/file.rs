//! A verified snapshot stored in a temporary file.

use std::fmt;
use std::sync::Arc;

use redb::StorageBackend;

use super::{SnapshotError, SnapshotItem, SnapshotReader};
use crate::disk::Disk;

/// A file that is removed when it is dropped.
pub(super) struct TemporaryFile {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) name: String,
    pub(super) file: Arc<dyn StorageBackend>,
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        if let Err(error) = self.disk.remove(&self.name) {
            // This only wastes space; the next startup removes the file.
            tracing::warn!(%error, file = self.name, "a snapshot could not be removed");
        }
    }
}

/// A complete and verified snapshot. Its file is removed with the last clone.
#[derive(Clone)]
pub struct SnapshotFile {
    inner: Arc<VerifiedSnapshot>,
}

struct VerifiedSnapshot {
    file: TemporaryFile,
    length: u64,
    digest: [u8; 32],
    applied: Vec<(String, Vec<u8>)>,
    extra: Vec<(String, Vec<u8>)>,
}

impl SnapshotFile {
    /// Reads a file to its last byte and verifies it.
    pub(super) fn verify(file: TemporaryFile) -> Result<Self, SnapshotError> {
        let length = file.file.len().map_err(SnapshotError::file(&file.name))?;
        let (mut applied, mut extra) = (Vec::new(), Vec::new());
        let mut reader = SnapshotReader::new(&file.name, file.file.clone())?;
        for item in reader.by_ref() {
            match item? {
                SnapshotItem::Applied { name, value } => applied.push((name, value)),
                SnapshotItem::Extra { name, value } => extra.push((name, value)),
                SnapshotItem::Record { .. } => {}
            }
        }
        let digest = reader.digest().unwrap_or_default();
        Ok(Self { inner: Arc::new(VerifiedSnapshot { file, length, digest, applied, extra }) })
    }

    /// Returns the file's name within the data directory, for log messages.
    pub fn name(&self) -> &str {
        &self.inner.file.name
    }

    /// Returns the snapshot's length in bytes.
    pub fn len(&self) -> u64 {
        self.inner.length
    }

    /// Never true: a snapshot has a header and a trailer.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// See [`SnapshotReader::digest`].
    pub fn digest(&self) -> [u8; 32] {
        self.inner.digest
    }

    /// Returns the snapshot's applied-state metadata record `name`, such as the applied log id or the membership.
    pub fn applied(&self, name: &str) -> Option<&[u8]> {
        find(&self.inner.applied, name)
    }

    /// Returns the extra metadata record `name` that was added when the snapshot was created.
    pub fn extra(&self, name: &str) -> Option<&[u8]> {
        find(&self.inner.extra, name)
    }

    /// Reads up to `max` bytes at `offset`, for sending to another node. Returns no bytes at the end of the file.
    ///
    /// # Errors
    /// [`SnapshotError::Io`].
    pub fn read_chunk(&self, offset: u64, max: usize) -> Result<Vec<u8>, SnapshotError> {
        let left = usize::try_from(self.len().saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; max.min(left)];
        self.inner.file.file.read(offset, &mut bytes).map_err(SnapshotError::file(self.name()))?;
        Ok(bytes)
    }

    /// Returns an iterator over the snapshot's items, which verifies them as it reads.
    pub fn reader(&self) -> Result<SnapshotReader, SnapshotError> {
        SnapshotReader::new(self.name(), self.inner.file.file.clone())
    }
}

impl fmt::Debug for SnapshotFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotFile")
            .field("name", &self.name())
            .field("len", &self.len())
            .finish()
    }
}

fn find<'a>(records: &'a [(String, Vec<u8>)], name: &str) -> Option<&'a [u8]> {
    records.iter().find(|(n, _)| n == name).map(|(_, value)| value.as_slice())
}
