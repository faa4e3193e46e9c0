//! Maps state machine tables and keys to the redb tables and keys of the state file.
//!
//! Most state machine tables have their own redb table. Records that belong to one managed key share a redb table,
//! ordered by key id: a command changes the key, its history and perhaps a version, and with many keys each of these
//! changes would otherwise dirty a separate page.

use conclave_core::state::record_store::Table;
use redb::{
    Database, Durability, ReadableDatabase, TableDefinition, TableHandle, WriteTransaction,
};

/// A redb table that maps a record's key to its checksum followed by its value.
pub(crate) type RecordTable = TableDefinition<'static, &'static [u8], &'static [u8]>;

/// Name of the redb table that holds the applied-state metadata.
pub(crate) const APPLIED_NAME: &str = "applied";

/// Maps a metadata name to a checksum followed by the caller's bytes (applied log id, membership, digest).
pub(crate) const APPLIED: TableDefinition<&str, &[u8]> = TableDefinition::new(APPLIED_NAME);

/// Name of the shared redb table that holds all records belonging to managed keys.
const OF_KEYS: &str = "of_keys";

/// Length of a key id, which is the prefix of every record key in the shared `OF_KEYS` table.
const ID_BYTES: usize = 16;

/// Returns whether `table` is stored in the shared `OF_KEYS` table, grouped by key id.
pub(crate) fn is_of_keys(table: Table) -> bool {
    matches!(
        table,
        Table::Keys
            | Table::Versions
            | Table::Registrations
            | Table::History
            | Table::Usage
            | Table::LastUses
    )
}

/// Returns the redb table that stores a state machine table.
pub(crate) fn file_table(table: Table) -> RecordTable {
    TableDefinition::new(file_name(table))
}

/// Returns the name of the redb table that stores a state machine table.
pub(crate) fn file_name(table: Table) -> &'static str {
    if is_of_keys(table) { OF_KEYS } else { table.name() }
}

/// Returns the number by which the redb table that stores `table` is ordered in a snapshot.
pub(crate) fn file_number(table: Table) -> u8 {
    if is_of_keys(table) { u8::MAX } else { table.number() }
}

/// Returns the redb tables in snapshot order, each with the state machine tables that it stores.
pub(crate) fn file_tables() -> Vec<(RecordTable, Vec<Table>)> {
    let (of_keys, others): (Vec<Table>, Vec<Table>) =
        Table::ALL.into_iter().partition(|table| is_of_keys(*table));
    let alone = others.into_iter().map(|table| (file_table(table), vec![table]));
    alone.chain([(TableDefinition::new(OF_KEYS), of_keys)]).collect()
}

/// Encodes a record's key as its redb key, preserving the key order within each table.
///
/// In [`OF_KEYS`] the layout is key id, table marker, rest of the key. Keys shorter than an id, which no command
/// creates, are zero-padded and followed by the short-key marker and their length.
pub(crate) fn file_key(table: Table, key: &[u8]) -> Vec<u8> {
    if !is_of_keys(table) {
        return key.to_vec();
    }
    let mut placed = Vec::with_capacity(key.len().max(ID_BYTES) + 2);
    match key.split_at_checked(ID_BYTES) {
        Some((id, rest)) => {
            placed.extend_from_slice(id);
            placed.push(marker(table) + 1);
            placed.extend_from_slice(rest);
        }
        None => {
            placed.extend_from_slice(key);
            placed.resize(ID_BYTES, 0);
            placed.push(marker(table));
            placed.push(key.len() as u8);
        }
    }
    placed
}

/// Returns a near-tight lower bound on the keys of `table` whose redb keys sort after `place`.
pub(crate) fn least_key_after(table: Table, place: &[u8]) -> &[u8] {
    if !is_of_keys(table) {
        return place;
    }
    let id = &place[..place.len().min(ID_BYTES)];
    // Strip trailing zeros, because short keys are zero-padded.
    let end = id.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    &id[..end]
}

/// Decodes a redb key to the record's key. Returns `None` if the record belongs to another table.
pub(crate) fn key_in(table: Table, placed: &[u8]) -> Option<Vec<u8>> {
    if !is_of_keys(table) {
        return Some(placed.to_vec());
    }
    let (id, rest) = placed.split_at_checked(ID_BYTES)?;
    let (mark, rest) = rest.split_first()?;
    if *mark == marker(table) + 1 {
        return Some([id, rest].concat());
    }
    let is_short = *mark == marker(table);
    if is_short { id.get(..usize::from(*rest.first()?)).map(<[u8]>::to_vec) } else { None }
}

/// Returns the table's marker byte for keys shorter than a key id. All other keys use this value plus one.
fn marker(table: Table) -> u8 {
    table.number() * 2
}

/// Creates every table, so that readers always find it.
pub(crate) fn create_all(write: &WriteTransaction) -> Result<(), redb::Error> {
    write.open_table(APPLIED)?;
    for table in Table::ALL {
        write.open_table(file_table(table))?;
    }
    Ok(())
}

/// Creates the tables that a file of an earlier release lacks.
pub(crate) fn create_missing(database: &Database) -> Result<(), redb::Error> {
    let present: Vec<String> =
        database.begin_read()?.list_tables()?.map(|table| table.name().to_owned()).collect();
    let is_there = |table: &Table| present.iter().any(|name| name == file_table(*table).name());
    if Table::ALL.iter().all(is_there) && present.iter().any(|name| name == APPLIED_NAME) {
        return Ok(());
    }
    let mut write = database.begin_write()?;
    write.set_durability(Durability::Immediate)?;
    write.set_two_phase_commit(true);
    create_all(&write)?;
    Ok(write.commit()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_round_trips_and_the_order_stays() {
        let mut keys: Vec<Vec<u8>> = vec![Vec::new()];
        for length in [1, 2, 15, 16, 17, 20, 40] {
            for byte in [0, 1, 2, 3, 40, 41, 0x80, 0xff] {
                keys.push(vec![byte; length]);
                keys.push([vec![7; length - 1], vec![byte]].concat());
            }
        }
        keys.sort();
        keys.dedup();
        for table in Table::ALL {
            let placed: Vec<Vec<u8>> = keys.iter().map(|key| file_key(table, key)).collect();
            assert!(placed.is_sorted_by(|a, b| a < b), "{table:?}");
            let back = placed.iter().map(|placed| key_in(table, placed).expect("its own"));
            assert!(back.eq(keys.iter().cloned()), "{table:?}");
        }
    }

    #[test]
    fn tables_that_share_a_redb_table_do_not_mix() {
        let shared: Vec<Table> =
            Table::ALL.into_iter().filter(|table| is_of_keys(*table)).collect();
        assert!(shared.len() > 1);
        for one in &shared {
            for other in shared.iter().filter(|other| *other != one) {
                for key in [vec![9; 3], vec![9; 16], vec![9; 30]] {
                    assert_eq!(key_in(*other, &file_key(*one, &key)), None, "{one:?} {other:?}");
                }
            }
        }
    }
}
