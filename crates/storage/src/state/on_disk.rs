//! Reads the synced state from the redb file.

use std::array;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use conclave_core::state::record_store::{Record, Table};
use redb::{
    Database, ReadOnlyTable, ReadTransaction, ReadableDatabase, ReadableTable,
    ReadableTableMetadata,
};

use super::{STATE_FILE, stop};
use crate::error::DataLossKind;
use crate::fatal::FatalHook;
use crate::record_checksum::{damaged, verified};
use crate::tables;

/// An immutable view of the state as of one sync. It pins every page that is freed during its lifetime. Reading a
/// corrupt record raises the fatal hook.
pub(super) struct OnDiskState {
    tables: [OnceLock<RecordTable>; Table::ALL.len()],
    transaction: ReadTransaction,
    fatal: FatalHook,
    /// Keeps the file open: redb refuses reads once its database is dropped.
    _database: Arc<Database>,
}

type RecordTable = ReadOnlyTable<&'static [u8], &'static [u8]>;

impl OnDiskState {
    /// Opens a view of the latest state in the file.
    pub(super) fn new(database: Arc<Database>, fatal: FatalHook) -> Self {
        let transaction = database
            .begin_read()
            .unwrap_or_else(|error| stop(&fatal, "cannot begin a read transaction", &error.into()));
        let tables = array::from_fn(|_| OnceLock::new());
        Self { tables, transaction, fatal, _database: database }
    }

    /// Returns all applied-state metadata records.
    pub(super) fn applied(&self) -> BTreeMap<String, Vec<u8>> {
        let opened = self.transaction.open_table(tables::APPLIED).map_err(redb::Error::from);
        let table = self.readable(opened);
        self.readable(table.range(..).map_err(redb::Error::from))
            .map(|record| {
                let (name, stored) = self.readable(record.map_err(redb::Error::from));
                let name = name.value().to_owned();
                let value = self.checked(tables::APPLIED_NAME, name.as_bytes(), stored.value());
                (name, value)
            })
            .collect()
    }

    /// The value under `key`.
    pub(super) fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        let place = tables::file_key(table, key);
        let found = self.table(table).get(place.as_slice()).map_err(redb::Error::from);
        self.readable(found).map(|stored| self.checked(table.name(), key, stored.value()))
    }

    /// Lazily iterates over the records with keys within the bounds, in ascending order. The bounds must not describe
    /// an empty range.
    pub(super) fn iter(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> impl Iterator<Item = Record> {
        let place = |key: &[u8]| tables::file_key(table, key);
        let (from, to) = (from.map(place), to.map(place));
        let bounds = (from.as_ref().map(Vec::as_slice), to.as_ref().map(Vec::as_slice));
        let range = self.table(table).range(bounds);
        let range = self.readable(range.map_err(redb::Error::from));
        range.filter_map(move |record| {
            let (placed, stored) = self.readable(record.map_err(redb::Error::from));
            let key = tables::key_in(table, placed.value())?;
            let value = self.checked(table.name(), &key, stored.value());
            Some((key, value))
        })
    }

    /// Iterates in file order over `tables`, which must share one redb table, starting after the redb key `after`.
    pub(super) fn together(
        &self,
        tables: &[Table],
        after: Option<&[u8]>,
    ) -> impl Iterator<Item = RecordWithRedbKey> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let range = tables.first().map(|table| {
            let range = self.table(*table).range((from, Bound::Unbounded));
            self.readable(range.map_err(redb::Error::from))
        });
        range.into_iter().flatten().filter_map(move |record| {
            let (place, stored) = self.readable(record.map_err(redb::Error::from));
            let place = place.value();
            let (table, key) =
                tables.iter().find_map(|table| Some((*table, tables::key_in(*table, place)?)))?;
            let value = self.checked(table.name(), &key, stored.value());
            Some((place.to_vec(), table, key, value))
        })
    }

    /// Returns the number of records in the redb table that stores `table`.
    pub(super) fn len(&self, table: Table) -> u64 {
        self.readable(self.table(table).len().map_err(redb::Error::from))
    }

    fn table(&self, table: Table) -> &RecordTable {
        self.tables[usize::from(table.number())].get_or_init(|| {
            let opened = self.transaction.open_table(tables::file_table(table));
            self.readable(opened.map_err(redb::Error::from))
        })
    }

    fn checked(&self, table: &str, key: &[u8], stored: &[u8]) -> Vec<u8> {
        match verified(table, key, stored) {
            Some(value) => value.to_vec(),
            None => self.fatal.stop_lost(DataLossKind::State, &damaged(STATE_FILE, table, key)),
        }
    }

    fn readable<T>(&self, result: Result<T, redb::Error>) -> T {
        result.unwrap_or_else(|error| match error {
            redb::Error::Corrupted(what) => {
                let what = format!("{STATE_FILE}: a page is damaged: {what}");
                self.fatal.stop_lost(DataLossKind::State, &what)
            }
            error => stop(&self.fatal, "a record cannot be read", &error),
        })
    }
}

/// A record with its key in the redb file: redb key, table, logical key, value.
pub(crate) type RecordWithRedbKey = (Vec<u8>, Table, Vec<u8>, Vec<u8>);
