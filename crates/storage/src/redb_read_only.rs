//! Reading a redb file without changing it, even if it needs crash recovery.

use crate::disk::read_only::CopyOnWriteFile;
use crate::limits::STATE_CACHE_BYTES;
use crate::{record_checksum, redb_open};
use std::io;
use std::path::Path;

use redb::{Database, ReadableDatabase, ReadableTable, StorageBackend, TableDefinition};

/// Offset of the flags in the header of a redb file.
const FLAGS_OFFSET: u64 = 9;
/// The flag for "the newest commit was written in two phases".
const TWO_PHASE: u8 = 4;

/// A database whose pages have all been verified. Its file is opened for reading only.
pub struct ReadOnlyDatabase {
    database: Database,
    has_incomplete_commit: bool,
}

/// The type of the keys of a table.
#[derive(Clone, Copy, Debug)]
pub enum TableKeyType {
    /// Byte strings.
    Bytes,
    /// Strings, visited as UTF-8.
    Text,
    /// `u64`, visited as eight bytes in big-endian order.
    Number,
}

/// Callback that receives each record's key and stored bytes.
pub type RecordVisitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> io::Result<()>;

impl ReadOnlyDatabase {
    /// Opens the file. Crash recovery happens in memory.
    ///
    /// # Errors
    /// The file cannot be verified, or is damaged ([`io::ErrorKind::InvalidData`]).
    pub fn open(path: &Path) -> io::Result<ReadOnlyDatabase> {
        let database = recover(CopyOnWriteFile::open(path)?)?;
        // When a one-phase commit fails verification, redb silently falls back to the commit before it. When a two-phase
        // commit does, redb fails. So opening the file again with that flag set tells whether it has fallen back.
        let (file, mut flags) = (CopyOnWriteFile::open(path)?, [0]);
        file.read(FLAGS_OFFSET, &mut flags)?;
        file.write(FLAGS_OFFSET, &[flags[0] | TWO_PHASE])?;
        let has_incomplete_commit = flags[0] & TWO_PHASE == 0 && recover(file).is_err();
        Ok(ReadOnlyDatabase { database, has_incomplete_commit })
    }

    /// Whether the newest commit is torn or damaged, so that the tables show the commit before it.
    pub fn has_incomplete_commit(&self) -> bool {
        self.has_incomplete_commit
    }

    /// Returns the file's format version.
    ///
    /// # Errors
    /// The file is corrupt.
    pub fn format(&self) -> io::Result<u32> {
        redb_open::format_of(&self.database).map_err(invalid)
    }

    /// Visits all records of a table in ascending order.
    ///
    /// # Errors
    /// The table is missing or damaged, or the visitor fails.
    pub fn scan(
        &self,
        table: &str,
        keys: TableKeyType,
        visit: RecordVisitor<'_>,
    ) -> io::Result<()> {
        let read = self.database.begin_read().map_err(invalid)?;
        macro_rules! scan {
            ($key:ty, $bytes:expr) => {{
                let table = read.open_table(TableDefinition::<$key, &[u8]>::new(table));
                let table = table.map_err(invalid)?;
                for record in table.range(..).map_err(invalid)? {
                    let (key, stored) = record.map_err(invalid)?;
                    visit(&$bytes(key.value())[..], stored.value())?;
                }
            }};
        }
        match keys {
            TableKeyType::Bytes => scan!(&[u8], std::convert::identity),
            TableKeyType::Text => scan!(&str, str::as_bytes),
            TableKeyType::Number => scan!(u64, u64::to_be_bytes),
        }
        Ok(())
    }

    /// The value inside the stored bytes of a record.
    ///
    /// # Errors
    /// The record's checksum does not match.
    pub fn value<'a>(table: &str, key: &[u8], stored: &'a [u8]) -> io::Result<&'a [u8]> {
        record_checksum::verified(table, key, stored)
            .ok_or_else(|| invalid(format!("a record in table `{table}` fails its checksum")))
    }
}

fn recover(file: CopyOnWriteFile) -> io::Result<Database> {
    // redb would take an empty file for a new database.
    if file.len()? == 0 {
        return Err(invalid("the file is empty"));
    }
    let mut builder = Database::builder();
    builder.set_cache_size(STATE_CACHE_BYTES).set_check_integrity_on_open(true);
    builder.create_with_backend(file).map_err(invalid)
}

fn invalid(error: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}
