//! Opening a redb file so that a crash at any moment leaves either no file or a complete one.

use redb::{
    Database, Durability, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction,
};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::disk::sync_paced_file::{SyncPacedFile, WaitForSpaceFlag};
use crate::disk::{Disk, OpenMode};
use crate::error::{DataLossKind, OpenError};

/// Format of the state file, the only one that this release reads and writes.
const FORMAT: u32 = 3;

/// Table with a single record, `version`, that holds the file's format version.
const FORMAT_TABLE: TableDefinition<&str, u32> = TableDefinition::new("format");

/// Cache size and sync pacing of a redb database.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DatabaseOptions {
    /// Size of the page cache. Half of it holds a transaction's dirty pages.
    pub(crate) cache_bytes: usize,
    /// Maximum bytes that a transaction writes between two syncs; see [`SyncPacedFile`].
    pub(crate) unsynced_bytes: u64,
}

/// Returns the temporary name of a file that is being created. Leftovers are removed on the next open.
pub(crate) fn unfinished(name: &str) -> String {
    format!("{name}.new")
}

/// Opens the database `name`, or creates it with what `fill` writes.
pub(crate) fn open_or_create(
    disk: &Arc<dyn Disk>,
    name: &str,
    usage: DatabaseOptions,
    fill: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>,
) -> Result<Database, OpenError> {
    discard_unfinished(&**disk, name)?;
    if disk.exists(name).map_err(OpenError::file(name, "look it up"))? {
        return open_existing(disk, name, usage);
    }
    let unfinished = create_unfinished(disk, name, usage, fill)?;
    unfinished.finish(&**disk, name).map_err(OpenError::file(name, "create it"))
}

/// Removes the temporary file left by an interrupted database creation or snapshot installation.
pub(crate) fn discard_unfinished(disk: &dyn Disk, name: &str) -> Result<(), OpenError> {
    let unfinished = unfinished(name);
    if disk.exists(&unfinished).map_err(OpenError::file(&unfinished, "look it up"))? {
        tracing::info!(file = unfinished, "removed a file left by an interrupted write");
        disk.remove(&unfinished).map_err(OpenError::file(&unfinished, "remove it"))?;
    }
    Ok(())
}

/// Creates the database under its temporary name and durably commits the contents written by `fill`.
pub(crate) fn create_unfinished(
    disk: &Arc<dyn Disk>,
    name: &str,
    usage: DatabaseOptions,
    fill: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>,
) -> Result<StagedDatabase, OpenError> {
    discard_unfinished(&**disk, name)?;
    let may_wait = WaitForSpaceFlag::default();
    let unfinished = unfinished(name);
    let file =
        disk.open(&unfinished, OpenMode::New).map_err(OpenError::file(&unfinished, "create it"))?;
    let file = SyncPacedFile::new(file, usage.unsynced_bytes)
        .waiting_for_space(disk.clone(), may_wait.clone());
    let database =
        builder(usage).create_with_backend(file).map_err(OpenError::database(&unfinished))?;
    let first_commit = || -> Result<(), redb::Error> {
        let mut write = database.begin_write()?;
        write.set_durability(Durability::Immediate)?;
        write.set_two_phase_commit(true);
        write.open_table(FORMAT_TABLE)?.insert("version", FORMAT)?;
        fill(&write)?;
        Ok(write.commit()?)
    };
    first_commit().map_err(OpenError::database(&unfinished))?;
    Ok(StagedDatabase { database, may_wait, name: unfinished })
}

/// A new database that is still under its temporary file name.
pub(crate) struct StagedDatabase {
    pub(crate) database: Database,
    may_wait: WaitForSpaceFlag,
    name: String,
}

impl StagedDatabase {
    /// Durably renames the file to `name` and returns the database, which stays open.
    pub(crate) fn finish(self, disk: &dyn Disk, name: &str) -> io::Result<Database> {
        disk.rename(&self.name, name)?;
        disk.sync_dir("")?;
        self.may_wait.store(true, Ordering::Relaxed);
        Ok(self.database)
    }
}

fn open_existing(
    disk: &Arc<dyn Disk>,
    name: &str,
    usage: DatabaseOptions,
) -> Result<Database, OpenError> {
    let file = disk.open(name, OpenMode::Existing).map_err(OpenError::file(name, "open it"))?;
    if file.len().map_err(OpenError::file(name, "read its length"))? == 0 {
        let what = format!("{name}: the file is empty, which indicates that it was truncated");
        return Err(OpenError::Damaged { what, lost: DataLossKind::State });
    }
    let may_wait = WaitForSpaceFlag::new(true.into());
    let database = builder(usage)
        .set_check_integrity_on_open(true)
        .create_with_backend(
            SyncPacedFile::new(file, usage.unsynced_bytes)
                .waiting_for_space(disk.clone(), may_wait),
        )
        .map_err(OpenError::database(name))?;
    let found = format_of(&database).map_err(OpenError::database(name))?;
    if found > FORMAT {
        return Err(OpenError::NewerFormat { file: name.to_owned(), found, known: FORMAT });
    }
    if found < FORMAT {
        return Err(OpenError::OlderFormat { file: name.to_owned(), found, known: FORMAT });
    }
    Ok(database)
}

fn builder(usage: DatabaseOptions) -> redb::Builder {
    let mut builder = Database::builder();
    builder.set_cache_size(usage.cache_bytes);
    builder
}

pub(crate) fn format_of(database: &Database) -> Result<u32, redb::Error> {
    let table = database.begin_read()?.open_table(FORMAT_TABLE)?;
    let format = table.get("version")?;
    Ok(format.map_or(0, |guard| guard.value()))
}
