//! Reads log entries that have been evicted from memory.

use parking_lot::Mutex;
use std::io;
use std::sync::Arc;

use redb::StorageBackend;
use tokio::sync::{mpsc, oneshot};

use super::retained_entries::{EntryLocation, RetainedEntry};
use super::segments;
use crate::disk::{Disk, OpenMode};
use crate::error::DataLossKind;
use crate::fatal::FatalHook;

/// Reads log entries that have been evicted from memory from their segment files.
pub(super) struct DiskEntryReader {
    disk: Arc<dyn Disk>,
    fatal: FatalHook,
    /// The most recently read segment, kept open because a lagging follower reads entries sequentially.
    open: Mutex<Option<(u64, Box<dyn StorageBackend>)>>,
}

impl DiskEntryReader {
    pub(super) fn new(disk: Arc<dyn Disk>, fatal: FatalHook) -> Self {
        Self { disk, fatal, open: Mutex::default() }
    }

    /// Loads the entries' bytes, stopping at the first one purged in the meantime. Corruption raises the fatal hook.
    pub(super) fn read(&self, entries: Vec<(u64, RetainedEntry)>) -> Vec<(u64, Arc<[u8]>)> {
        let read = entries.into_iter().map(|(index, entry)| {
            let bytes = match (entry.bytes, entry.place) {
                (Some(bytes), _) => Some(bytes),
                (None, Some(place)) => self.bytes(place).unwrap_or_else(|error| {
                    let name = segments::name(place.segment);
                    let what = format!("{name}: entry {index} cannot be read: {error}");
                    self.fatal.stop_lost(DataLossKind::Word, &what)
                }),
                (None, None) => None,
            };
            Some((index, bytes?))
        });
        read.map_while(|entry| entry).collect()
    }

    /// Reads one entry and verifies its CRC. Returns `None` if its segment was deleted.
    fn bytes(&self, place: EntryLocation) -> io::Result<Option<Arc<[u8]>>> {
        let mut open = self.open.lock();
        if open.as_ref().is_none_or(|(number, _)| *number != place.segment) {
            let name = segments::name(place.segment);
            *open = match self.disk.open(&name, OpenMode::Existing) {
                Ok(file) => Some((place.segment, file)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                Err(error) => return Err(error),
            };
        }
        let Some((_, file)) = &*open else { return Ok(None) };
        let mut bytes = vec![0; place.length as usize];
        file.read(place.at, &mut bytes)?;
        if crc32fast::hash(&bytes) != place.check {
            // An erasure pass overwrites a segment after its deletion, while this handle may still be open.
            if !self.disk.exists(&segments::name(place.segment))? {
                return Ok(None);
            }
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the record is damaged"));
        }
        Ok(Some(bytes.into()))
    }
}

/// A request to the reader task: the entries to load, and the channel for the result.
pub(super) type EntryReadRequest =
    (Vec<(u64, RetainedEntry)>, oneshot::Sender<Vec<(u64, Arc<[u8]>)>>);

/// Serves disk reads for async callers that must not block, until all log handles are dropped.
pub(super) async fn serve_reads(
    archive: Arc<DiskEntryReader>,
    mut asked: mpsc::UnboundedReceiver<EntryReadRequest>,
) {
    while let Some((entries, done)) = asked.recv().await {
        // The caller may have stopped waiting, for example after a leader change.
        let _ = done.send(archive.read(entries));
    }
}

impl std::fmt::Debug for DiskEntryReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DiskEntryReader")
    }
}
