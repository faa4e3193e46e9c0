//! Replaces the state file with a copy of its live records, because deleted records stay in free pages.
//!
//! The copy is made in batches from the synced state, and every sync in the meantime writes to both files. Once the last
//! batch is copied, the files hold the same records, so the switch is a rename and entries are applied throughout.

use super::on_disk::OnDiskState;
use super::overlay::UnsyncedOverlay;
use super::read::StateVersion;
use super::{CurrentStateVersion, STATE_FILE, StateFile, write};
use crate::disk::{OpenMode, require_space};
use crate::erasure::overwrite::DoomedFile;
use crate::limits::REWRITE_BATCH_BYTES;
use crate::redb_open::{self, StagedDatabase};
use crate::tables;
use conclave_core::mutants::Mutant;
use conclave_core::state::record_store::Table;
use redb::{Database, ReadableDatabase, ReadableTableMetadata};
use std::io;
use std::sync::Arc;

/// The name of the copy, without the suffix of unfinished files. A snapshot can be installed while it exists.
pub(super) const REWRITTEN: &str = "state.rewritten";

/// The copy that is being made. It agrees with `base` in every record up to the cursor, and in every record that it has.
pub(super) struct StateCopy {
    source: Arc<Database>,
    /// The newest synced state of `source`.
    base: Arc<OnDiskState>,
    target: StagedDatabase,
    /// The cursor: a position in [`tables::file_tables`], and the last redb key copied from that table.
    table: usize,
    after: Option<Vec<u8>>,
    /// The number of records that the batches have copied.
    copied: u64,
    /// Why the copy is unusable. A failed write to it never stops the node.
    failure: Option<String>,
}

impl StateCopy {
    /// Repeats a sync of `database` that has led to the state `base`.
    pub(super) fn follow(
        &mut self,
        database: &Arc<Database>,
        changes: &UnsyncedOverlay,
        base: &Arc<OnDiskState>,
    ) {
        if self.failure.is_some() || !Arc::ptr_eq(database, &self.source) {
            return;
        }
        if !Mutant::RewriteMissesChanges.active() {
            self.failure =
                write::write(&self.target.database, changes).err().map(|it| it.to_string());
        }
        self.base = base.clone();
    }

    /// Copies the next records. Returns whether more remain; if not, the copy is durable.
    fn copy_batch(&mut self) -> Result<bool, redb::Error> {
        let Some((definition, tables)) = tables::file_tables().into_iter().nth(self.table) else {
            write::write(&self.target.database, &UnsyncedOverlay::new(self.base.applied()))?;
            return Ok(false);
        };
        let mut bytes = 0;
        let records = self.base.together(&tables, self.after.as_deref());
        let records = records.take_while(|(place, _, _, value)| {
            let has_room = bytes < REWRITE_BATCH_BYTES;
            bytes += place.len() + value.len();
            has_room
        });
        let mut records: Vec<_> = records.collect();
        if !records.is_empty() {
            write::write_unsynced(&self.target.database, definition, &records)?;
        }
        self.copied += records.len() as u64;
        self.after =
            records.pop().map(|(place, ..)| place).filter(|_| bytes >= REWRITE_BATCH_BYTES);
        self.table += usize::from(self.after.is_none());
        Ok(true)
    }

    /// Compares the record counts of both files, as a last guard before the old one is destroyed.
    fn is_complete(&self) -> Result<bool, redb::Error> {
        let read = self.target.database.begin_read()?;
        for table in Table::ALL {
            if read.open_table(tables::file_table(table))?.len()? != self.base.len(table) {
                return Ok(Mutant::RewriteMissesChanges.active());
            }
        }
        Ok(true)
    }
}

/// A rewrite of the state file in progress. Dropping it before the switch removes the copy.
pub struct StateRewrite {
    state: StateFile,
    /// The file that will be replaced; `None` once it has been.
    old: Option<DoomedFile>,
}

impl StateFile {
    /// Keeps a replaced file open until [`StateFile::take_replaced`] is called. It takes up disk space until then.
    pub fn keep_replaced(&self, file: ReplacedStateFile) {
        self.shared.replaced.lock().push(file);
    }

    /// Closes the kept files without overwriting them, unless `is_needed` returns true.
    pub fn release_replaced(&self, is_needed: impl FnOnce() -> bool) {
        let mut kept = self.shared.replaced.lock();
        if !kept.is_empty() && !is_needed() {
            kept.clear();
        }
    }

    /// Returns one of the files that were given to [`StateFile::keep_replaced`].
    pub fn take_replaced(&self) -> Option<ReplacedStateFile> {
        self.shared.replaced.lock().pop()
    }

    /// Starts a rewrite from the state as of the last sync. Only one may exist at a time.
    ///
    /// # Errors
    /// The disk lacks the space for a second state file, or the copy cannot be created.
    pub fn begin_rewrite(&self) -> io::Result<StateRewrite> {
        let disk = &self.shared.disk;
        let mut copy = self.shared.copy.lock();
        if copy.is_some() {
            return Err(io::Error::other("the state file is already being rewritten"));
        }
        // Read before the file is opened: if a snapshot replaces the file in between, the switch notices.
        let CurrentStateVersion { database: source, version } = self.current();
        require_space(&**disk, disk.open(STATE_FILE, OpenMode::Existing)?.len()?)?;
        let old = DoomedFile::open(&**disk, STATE_FILE)?.ok_or(io::ErrorKind::NotFound)?;
        let target =
            redb_open::create_unfinished(disk, REWRITTEN, self.shared.options, tables::create_all)
                .inspect_err(|_| drop(disk.remove(&redb_open::unfinished(REWRITTEN))))
                .map_err(io::Error::other)?;
        let base = version.base.clone();
        *copy = Some(StateCopy {
            source,
            base,
            target,
            table: 0,
            after: None,
            copied: 0,
            failure: None,
        });
        Ok(StateRewrite { state: self.clone(), old: Some(old) })
    }
}

impl StateRewrite {
    /// Copies the next records. Returns whether more remain.
    ///
    /// # Errors
    /// The disk is nearly full, a write has failed, or a snapshot has replaced the state.
    pub fn copy_batch(&mut self) -> io::Result<bool> {
        require_space(&*self.state.shared.disk, REWRITE_BATCH_BYTES as u64)?;
        self.usable(&mut self.state.shared.copy.lock())?.copy_batch().map_err(io::Error::other)
    }

    /// Returns the number of records copied so far, and of those in the state. The latter changes during the copy.
    pub fn progress(&self) -> (u64, u64) {
        self.state.shared.copy.lock().as_ref().map_or((0, 0), |copy| {
            // Tables that share a redb table have its length.
            let distinct = tables::file_tables().into_iter().filter_map(|(_, mut all)| all.pop());
            (copy.copied, distinct.map(|table| copy.base.len(table)).sum())
        })
    }

    /// After the last batch, durably replaces the state file with the copy. Returns `None` while a sync is running. A
    /// crash at any point leaves one of two files with the same records. A failed rename raises the fatal hook.
    ///
    /// # Errors
    /// As for [`StateRewrite::copy_batch`].
    pub fn try_switch(&mut self) -> io::Result<Option<ReplacedStateFile>> {
        let shared = &self.state.shared;
        let Some(_writing) = shared.writing.try_take() else { return Ok(None) };
        let mut slot = shared.copy.lock();
        if !self.usable(&mut slot)?.is_complete().map_err(io::Error::other)? {
            return Err(io::Error::other("the copy of the state file lacks records"));
        }
        let Some((StateCopy { source, target, .. }, file)) = slot.take().zip(self.old.take())
        else {
            return Err(io::Error::other("the rewrite has ended"));
        };
        let database = target.finish(&*shared.disk, STATE_FILE).unwrap_or_else(|error| {
            shared.stop("cannot install the rewritten file", &error.into())
        });
        let database = Arc::new(database);
        let base = Arc::new(OnDiskState::new(database.clone(), shared.fatal.clone()));
        let _turn = self.state.turn();
        let overlay = self.state.current().version.overlay.clone();
        let version = Arc::new(StateVersion { base, frozen: None, overlay });
        self.state.set_current(CurrentStateVersion { database, version });
        Ok(Some(ReplacedStateFile { database: source, file }))
    }

    fn usable<'a>(&self, slot: &'a mut Option<StateCopy>) -> io::Result<&'a mut StateCopy> {
        let copy = slot.as_mut().ok_or_else(|| io::Error::other("the rewrite has ended"))?;
        if !Arc::ptr_eq(&copy.source, &self.state.current().database) {
            return Err(io::Error::new(
                io::ErrorKind::Interrupted,
                "a snapshot has replaced the state",
            ));
        }
        copy.failure.clone().map_or(Ok(copy), |failure| Err(io::Error::other(failure)))
    }
}

impl Drop for StateRewrite {
    fn drop(&mut self) {
        if self.old.is_some() {
            let copy = self.state.shared.copy.lock().take();
            drop(copy);
            // If this fails, the next rewrite or startup removes the file.
            let _ = self.state.shared.disk.remove(&redb_open::unfinished(REWRITTEN));
        }
    }
}

/// A state file that has been replaced, but may still have readers.
pub struct ReplacedStateFile {
    pub(super) database: Arc<Database>,
    pub(super) file: DoomedFile,
}

impl ReplacedStateFile {
    /// Closes the database and returns its file for overwriting.
    ///
    /// # Errors
    /// Returns itself while a [`super::ReadTxn`] still reads the file.
    pub fn try_close(self) -> Result<DoomedFile, Self> {
        let Self { database, file } = self;
        match Arc::try_unwrap(database) {
            Ok(_closed_on_drop) => Ok(file),
            Err(database) => Err(Self { database, file }),
        }
    }
}
