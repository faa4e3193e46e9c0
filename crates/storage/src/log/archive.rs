//! Reading the entries that are not in memory any more.

use parking_lot::Mutex;
use std::io;
use std::sync::Arc;

use redb::StorageBackend;
use tokio::sync::{mpsc, oneshot};

use super::kept::{KeptEntry, Place};
use super::segments;
use crate::error::Lost;
use crate::fatal::FatalHook;
use crate::seams::{Disk, OpenMode};

/// Reads entries that are not in memory any more.
pub(super) struct Archive {
    disk: Arc<dyn Disk>,
    fatal: FatalHook,
    /// The segment that was read last: who catches up reads one after the other.
    open: Mutex<Option<(u64, Box<dyn StorageBackend>)>>,
}

impl Archive {
    pub(super) fn new(disk: Arc<dyn Disk>, fatal: FatalHook) -> Archive {
        Archive { disk, fatal, open: Mutex::default() }
    }

    /// The bytes of entries, up to the first that was purged meanwhile. A damaged one raises the fatal hook.
    pub(super) fn read(&self, entries: Vec<(u64, KeptEntry)>) -> Vec<(u64, Arc<[u8]>)> {
        let read = entries.into_iter().map(|(index, entry)| {
            let bytes = match (entry.bytes, entry.place) {
                (Some(bytes), _) => Some(bytes),
                (None, Some(place)) => self.bytes(place).unwrap_or_else(|error| {
                    let name = segments::name(place.segment);
                    let what = format!("{name}: entry {index} cannot be read: {error}");
                    self.fatal.stop_lost(Lost::Word, &what)
                }),
                (None, None) => None,
            };
            Some((index, bytes?))
        });
        read.map_while(|entry| entry).collect()
    }

    /// `None`: the segment was deleted.
    fn bytes(&self, place: Place) -> io::Result<Option<Arc<[u8]>>> {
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
            return Err(io::Error::new(io::ErrorKind::InvalidData, "it is damaged"));
        }
        Ok(Some(bytes.into()))
    }
}

/// Entries that somebody waits for.
pub(super) type Asked = (Vec<(u64, KeptEntry)>, oneshot::Sender<Vec<(u64, Arc<[u8]>)>>);

/// Reads for those who must not wait for the disk, until the log is gone.
pub(super) async fn read_for(archive: Arc<Archive>, mut asked: mpsc::UnboundedReceiver<Asked>) {
    while let Some((entries, done)) = asked.recv().await {
        // Whoever asked may have another leader by now.
        let _ = done.send(archive.read(entries));
    }
}

impl std::fmt::Debug for Archive {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Archive")
    }
}
