//! Replacing the whole state by a snapshot.

use super::lock::StateLockGuard;
use super::rewrite::ReplacedStateFile;
use super::{CurrentStateVersion, STATE_FILE, StateFile};
use crate::erasure::overwrite::DoomedFile;
use crate::limits::INSTALL_BATCH_BYTES;
use crate::record_checksum::with_checksum;
use crate::redb_open::{self, StagedDatabase};
use crate::snapshot::{SnapshotError, SnapshotFile, SnapshotItem, SnapshotReader};
use crate::tables;
use conclave_core::state::digest::StateDigest;
use conclave_core::state::record_store::Table;
use redb::{Database, Durability, WriteTransaction};
use std::fmt;
use std::sync::Arc;

/// A complete, durable state file built from a snapshot but not yet installed. Dropping it before installation removes
/// the file.
pub struct StagedStateFile {
    file: Option<StagedDatabase>,
    of: StateFile,
    digest: StateDigest,
    _building: StateLockGuard,
}

impl StagedStateFile {
    /// Returns the digest computed from the records themselves, not the one that the snapshot claims.
    pub fn digest(&self) -> StateDigest {
        self.digest
    }
}

impl StateFile {
    /// Builds a new state file next to the current one, verifying the entire snapshot. Blocks until done; reads and
    /// writes of the current state continue meanwhile.
    ///
    /// # Errors
    /// See [`SnapshotError`]; nothing is left behind.
    pub fn build(&self, snapshot: &SnapshotFile) -> Result<StagedStateFile, SnapshotError> {
        self.build_from(&mut snapshot.reader()?)
    }

    /// Like `build`, but reads from a `SnapshotReader`, for a snapshot outside the snapshot store.
    ///
    /// # Errors
    /// See [`SnapshotError`]; nothing is left behind.
    pub fn build_from(
        &self,
        snapshot: &mut SnapshotReader,
    ) -> Result<StagedStateFile, SnapshotError> {
        let Some(building) = self.shared.building.try_take() else {
            return Err(SnapshotError::Build(
                "another state file is already being built".to_owned(),
            ));
        };
        let disk = &self.shared.disk;
        let file =
            redb_open::create_unfinished(disk, STATE_FILE, self.shared.options, tables::create_all)
                .inspect_err(|_| self.discard_unfinished())
                .map_err(|error| SnapshotError::Build(error.to_string()))?;
        let digest = StateDigest::default();
        let mut new =
            StagedStateFile { file: Some(file), of: self.clone(), digest, _building: building };
        if let Some(file) = &new.file {
            new.digest = fill(&file.database, snapshot)?;
            // Nothing depends on this file yet, so a failed sync (such as on a full disk) only discards it.
            sync(&file.database).map_err(|error| SnapshotError::Build(error.to_string()))?;
        }
        Ok(new)
    }

    /// Replaces the state with `new` by renaming its file; durable on return. A crash at any point leaves either the
    /// old or the new state. A failed rename raises the fatal hook.
    ///
    /// Existing [`super::ReadTxn`]s keep the old state until they are dropped. Blocks [`Self::begin`] and
    /// [`Self::sync`] meanwhile, and deadlocks if called while holding an [`super::ApplyTxn`].
    ///
    /// Returns the old file, so that an erasure pass can overwrite it, unless it cannot be opened.
    pub fn install(&self, mut new: StagedStateFile) -> Option<ReplacedStateFile> {
        let file = new.file.take()?;
        let _writing = self.shared.writing.take();
        let _turn = self.turn();
        let old = DoomedFile::open(&*self.shared.disk, STATE_FILE).ok().flatten();
        let old = old.map(|file| ReplacedStateFile { database: self.current().database, file });
        let database = file.finish(&*self.shared.disk, STATE_FILE).unwrap_or_else(|error| {
            self.shared.stop("cannot install the new state file", &error.into())
        });
        self.set_current(CurrentStateVersion::of(Arc::new(database), &self.shared.fatal));
        old
    }

    fn discard_unfinished(&self) {
        let unfinished = redb_open::unfinished(STATE_FILE);
        if let Err(error) = self.shared.disk.remove(&unfinished) {
            // The next startup or snapshot installation retries the removal.
            tracing::warn!(%error, unfinished, "an unfinished file could not be removed");
        }
    }
}

impl Drop for StagedStateFile {
    fn drop(&mut self) {
        if self.file.take().is_some() {
            self.of.discard_unfinished();
        }
    }
}

/// Writes the snapshot's items in bounded transactions, without syncing, and returns the digest of its records.
fn fill(new: &Database, snapshot: &mut SnapshotReader) -> Result<StateDigest, SnapshotError> {
    let mut digest = StateDigest::default();
    let mut batch = Vec::new();
    let mut bytes = 0;
    for item in snapshot {
        let item = item?;
        if let SnapshotItem::Record { table, key, value } = &item {
            digest.add(*table, key, value);
        }
        bytes += size(&item);
        batch.push(item);
        if bytes >= INSTALL_BATCH_BYTES {
            store(new, &batch)?;
            batch.clear();
            bytes = 0;
        }
    }
    store(new, &batch)?;
    Ok(digest)
}

fn size(item: &SnapshotItem) -> usize {
    match item {
        SnapshotItem::Applied { name, value } | SnapshotItem::Extra { name, value } => {
            name.len() + value.len()
        }
        SnapshotItem::Record { key, value, .. } => key.len() + value.len(),
    }
}

fn store(new: &Database, batch: &[SnapshotItem]) -> Result<(), SnapshotError> {
    write(new, batch).map_err(|error| SnapshotError::Build(error.to_string()))
}

fn write(new: &Database, batch: &[SnapshotItem]) -> Result<(), redb::Error> {
    let mut write = new.begin_write()?;
    write.set_durability(Durability::None)?;
    // Items of the same redb table are adjacent in a snapshot, and sorted by key.
    for group in batch.chunk_by(|a, b| place_of(a) == place_of(b)) {
        match &group[0] {
            SnapshotItem::Record { table, .. } => write_records(&write, *table, group)?,
            SnapshotItem::Applied { .. } | SnapshotItem::Extra { .. } => {
                write_applied(&write, group)?
            }
        }
    }
    Ok(write.commit()?)
}

/// Returns the name of the redb table for a record, or `None` for metadata items.
fn place_of(item: &SnapshotItem) -> Option<&str> {
    match item {
        SnapshotItem::Record { table, .. } => Some(tables::file_name(*table)),
        SnapshotItem::Applied { .. } | SnapshotItem::Extra { .. } => None,
    }
}

fn write_records(
    write: &WriteTransaction,
    lies_with: Table,
    group: &[SnapshotItem],
) -> Result<(), redb::Error> {
    let mut open = write.open_table(tables::file_table(lies_with))?;
    for item in group {
        if let SnapshotItem::Record { table, key, value } = item {
            let place = tables::file_key(*table, key);
            open.insert(place.as_slice(), with_checksum(table.name(), key, value).as_slice())?;
        }
    }
    Ok(())
}

/// Writes the applied-state metadata. Skips extra records, which describe the snapshot rather than the state.
fn write_applied(write: &WriteTransaction, group: &[SnapshotItem]) -> Result<(), redb::Error> {
    let mut open = write.open_table(tables::APPLIED)?;
    for item in group {
        if let SnapshotItem::Applied { name, value } = item {
            let stored = with_checksum(tables::APPLIED_NAME, name.as_bytes(), value);
            open.insert(name.as_str(), stored.as_slice())?;
        }
    }
    Ok(())
}

fn sync(new: &Database) -> Result<(), redb::Error> {
    let mut write = new.begin_write()?;
    write.set_durability(Durability::Immediate)?;
    write.set_two_phase_commit(true);
    Ok(write.commit()?)
}

impl fmt::Debug for StagedStateFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StagedStateFile")
    }
}
