//! Writing committed changes to the file.

use std::ops::Bound;

use conclave_core::mutants::Mutant;
use conclave_core::state::record_store::Table;
use redb::{Database, Durability, ReadableTable};

use super::on_disk::RecordWithRedbKey;
use super::overlay::UnsyncedOverlay;
use crate::disk::rest;
use crate::record_checksum::with_checksum;
use crate::tables;

/// Minimum number of consecutive inserts or removals for which it is worth trying a bulk write.
const MIN_BULK_CHANGES: usize = 8;
/// Maximum number of changes per bulk write, so that a background thread can be throttled in between.
const MAX_BULK_CHANGES: usize = 512;

type WritableRedbTable<'t> = redb::Table<'t, &'static [u8], &'static [u8]>;

/// A record change with its redb key (`place`).
struct ChangeWithRedbKey<'a> {
    place: Vec<u8>,
    table: Table,
    key: &'a [u8],
    value: Option<&'a [u8]>,
}

impl ChangeWithRedbKey<'_> {
    fn kind(&self) -> (Table, bool) {
        (self.table, self.value.is_some())
    }

    /// Returns the checksummed value to store, or `None` for a removal.
    fn stored(&self) -> Option<Vec<u8>> {
        self.value.map(|value| with_checksum(self.table.name(), self.key, value))
    }
}

/// Durably writes the changes committed since the last sync, in one transaction. Uses redb's two-phase commit, which
/// syncs the disk twice.
pub(super) fn write(database: &Database, committed: &UnsyncedOverlay) -> Result<(), redb::Error> {
    let mut write = database.begin_write()?;
    write.set_durability(Durability::Immediate)?;
    write.set_two_phase_commit(true);
    for (definition, tables) in tables::file_tables() {
        let mut changes = Vec::new();
        for table in tables {
            for (key, value) in committed.range(table, Bound::Unbounded, Bound::Unbounded) {
                changes.push(ChangeWithRedbKey {
                    place: tables::file_key(table, key),
                    table,
                    key,
                    value,
                });
            }
            rest();
        }
        if changes.is_empty() {
            continue;
        }
        // Sort by redb key, so that each page is visited only once.
        changes.sort_by(|one, other| one.place.cmp(&other.place));
        let mut file = write.open_table(definition)?;
        let alike = changes.chunk_by(|one, other| one.kind() == other.kind());
        for changes in alike.flat_map(|changes| changes.chunks(MAX_BULK_CHANGES)) {
            write_alike(&mut file, changes)?;
        }
    }
    // After the changes, which may include records of these segments.
    for (table, first, last) in committed.dropped().ranges() {
        rest();
        let (first, last) = (tables::file_key(table, first), tables::file_key(table, last));
        let mut file = write.open_table(tables::file_table(table))?;
        file.retain_in(first.as_slice()..=last.as_slice(), |_, _| false)?;
    }
    let mut applied = write.open_table(tables::APPLIED)?;
    for (name, value) in committed.applied() {
        let stored = with_checksum(tables::APPLIED_NAME, name.as_bytes(), value);
        applied.insert(name.as_str(), stored.as_slice())?;
    }
    drop(applied);
    Ok(write.commit()?)
}

/// Writes records, which are sorted and belong to the redb table `definition`, without making them durable.
pub(super) fn write_unsynced(
    database: &Database,
    definition: tables::RecordTable,
    records: &[RecordWithRedbKey],
) -> Result<(), redb::Error> {
    let mut write = database.begin_write()?;
    write.set_durability(Durability::None)?;
    let changes = records.iter().map(|(place, table, key, value)| ChangeWithRedbKey {
        place: place.clone(),
        table: *table,
        key,
        value: Some(value),
    });
    write_alike(&mut write.open_table(definition)?, &changes.collect::<Vec<_>>())?;
    Ok(write.commit()?)
}

/// Writes changes that are either all inserts or all removals. Changes to a queue are adjacent in the file, so they are
/// written in bulk with a single B-tree descent.
fn write_alike(
    file: &mut WritableRedbTable<'_>,
    mut changes: &[ChangeWithRedbKey<'_>],
) -> Result<(), redb::Error> {
    while !changes.is_empty() {
        rest();
        let mut done = match changes[0].value {
            _ if changes.len() < MIN_BULK_CHANGES => 0,
            Some(_) => insert_neighbours(file, changes)?,
            None => remove_neighbours(file, changes)?,
        };
        if done == 0 {
            done = changes.len().min(MIN_BULK_CHANGES);
            changes[..done].iter().try_for_each(|change| write_one(file, change))?;
        }
        changes = &changes[done..];
    }
    Ok(())
}

fn write_one(
    file: &mut WritableRedbTable<'_>,
    change: &ChangeWithRedbKey<'_>,
) -> Result<(), redb::StorageError> {
    match change.stored() {
        Some(stored) => file.insert(change.place.as_slice(), stored.as_slice()).map(drop),
        None => file.remove(change.place.as_slice()).map(drop),
    }
}

/// Bulk-inserts the leading changes if enough of them fall between the same two records. Returns how many.
fn insert_neighbours(
    file: &mut WritableRedbTable<'_>,
    changes: &[ChangeWithRedbKey<'_>],
) -> Result<usize, redb::Error> {
    let mut gap = file.lower_bound_mut(Bound::Included(changes[0].place.as_slice()))?;
    let fitting = gap.peek_next()?.map_or(changes.len(), |(next, _)| {
        changes.partition_point(|change| change.place.as_slice() < next.value())
    });
    let count = if fitting < MIN_BULK_CHANGES { 0 } else { fitting };
    for change in &changes[..count] {
        gap.insert_before(change.place.as_slice(), change.stored().unwrap_or_default().as_slice())?;
    }
    gap.close()?;
    Ok(count)
}

/// Bulk-removes the leading keys if enough of them have no surviving record in between. Returns how many.
fn remove_neighbours(
    file: &mut WritableRedbTable<'_>,
    changes: &[ChangeWithRedbKey<'_>],
) -> Result<usize, redb::Error> {
    let span = |count: usize| changes[0].place.as_slice()..=changes[count - 1].place.as_slice();
    let (mut count, mut at) = (changes.len(), 0);
    for record in file.range(span(count))? {
        let (place, _) = record?;
        // This also skips removals of records created since the last sync, which never reached the file.
        at += changes[at..].iter().take_while(|it| it.place.as_slice() < place.value()).count();
        let stays = changes.get(at).is_none_or(|change| change.place != place.value());
        if stays && !Mutant::RemoveBetween.active() {
            count = at;
            break;
        }
    }
    if count < MIN_BULK_CHANGES {
        return Ok(0);
    }
    file.retain_in(span(count), |_, _| false)?;
    Ok(count)
}
