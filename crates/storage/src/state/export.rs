//! Exports a read transaction as a snapshot without blocking writers.

use conclave_core::mutants::Mutant;
use conclave_core::state::record_store::Table;

use crate::limits::{MAX_FRAME_BYTES, MAX_READ_AGE_MS, SNAPSHOT_CHUNK_BYTES};
use crate::snapshot::SnapshotError;
use crate::snapshot::format::{self, SnapshotItem};
use crate::state::ReadTxn;
use crate::tables::file_tables;

/// A lazy iterator over the bytes of a snapshot, in chunks of about [`SNAPSHOT_CHUNK_BYTES`]. It yields nothing after
/// an error.
///
/// The output is deterministic: equal states with equal extra records produce equal bytes.
pub struct SnapshotStream {
    read: ReadTxn,
    extra: Vec<(String, Vec<u8>)>,
    stage: ExportStage,
    hasher: blake3::Hasher,
    records: u64,
    /// Maximum age of the `read` transaction before the export fails.
    limit_ms: u64,
    /// State machine tables, grouped by the redb table that stores them, in snapshot order.
    tables: Vec<Vec<Table>>,
}

/// The part of the snapshot to emit next.
enum ExportStage {
    Head,
    /// The records of the table group at this index in `file_tables`, resuming after this redb key.
    Records(usize, Option<Vec<u8>>),
    Trailer,
    End,
}

impl SnapshotStream {
    /// Creates a snapshot of the state in `read`: its applied-state metadata, its records, and `extra`, which is the
    /// caller's own metadata (such as the snapshot id).
    pub fn new(read: ReadTxn, extra: Vec<(String, Vec<u8>)>) -> Self {
        let hasher = blake3::Hasher::new();
        let tables = file_tables().into_iter().map(|(_, tables)| tables).collect();
        let limit_ms = MAX_READ_AGE_MS;
        Self { read, extra, stage: ExportStage::Head, hasher, records: 0, limit_ms, tables }
    }

    /// Sets the export's time limit to `times` times the normal maximum age of a read transaction.
    #[must_use]
    pub fn with_time_limit_factor(mut self, times: u64) -> Self {
        self.limit_ms = MAX_READ_AGE_MS.saturating_mul(times);
        self
    }

    fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, SnapshotError> {
        if self.read.age_ms() > self.limit_ms {
            return Err(SnapshotError::TooSlow { limit_ms: self.limit_ms });
        }
        let mut chunk = Vec::new();
        while chunk.len() < SNAPSHOT_CHUNK_BYTES {
            match std::mem::replace(&mut self.stage, ExportStage::End) {
                ExportStage::Head => self.put_head(&mut chunk)?,
                ExportStage::Records(position, after) => {
                    self.put_records(&mut chunk, position, after)?
                }
                ExportStage::Trailer => {
                    self.put_trailer(&mut chunk);
                    return Ok(Some(chunk));
                }
                ExportStage::End => return Ok(None),
            }
        }
        self.hasher.update(&chunk);
        Ok(Some(chunk))
    }

    fn put_head(&mut self, chunk: &mut Vec<u8>) -> Result<(), SnapshotError> {
        chunk.extend_from_slice(&format::header());
        for (name, value) in self.read.all_meta() {
            put_item(chunk, &SnapshotItem::Applied { name, value })?;
        }
        for (name, value) in std::mem::take(&mut self.extra) {
            put_item(chunk, &SnapshotItem::Extra { name, value })?;
        }
        self.stage = ExportStage::Records(0, None);
        Ok(())
    }

    fn put_records(
        &mut self,
        chunk: &mut Vec<u8>,
        position: usize,
        after: Option<Vec<u8>>,
    ) -> Result<(), SnapshotError> {
        let Some(tables) = self.tables.get(position) else {
            self.stage = ExportStage::Trailer;
            return Ok(());
        };
        let is_memory =
            |table| matches!(table, Table::Requests | Table::RequestOrder | Table::OrderedRequests);
        for (place, table, key, value) in self.read.together(tables, after.as_deref()) {
            if is_memory(table) && Mutant::MemoryLostInSnapshot.active() {
                continue;
            }
            put_item(chunk, &SnapshotItem::Record { table, key, value })?;
            self.records += 1;
            if chunk.len() >= SNAPSHOT_CHUNK_BYTES {
                self.stage = ExportStage::Records(position, Some(place));
                return Ok(());
            }
        }
        self.stage = ExportStage::Records(position + 1, None);
        Ok(())
    }

    fn put_trailer(&mut self, chunk: &mut Vec<u8>) {
        let digest = self.hasher.update(chunk).finalize();
        format::put_frame(chunk, &format::trailer_payload(self.records, digest.as_bytes()));
    }
}

impl Iterator for SnapshotStream {
    type Item = Result<Vec<u8>, SnapshotError>;

    fn next(&mut self) -> Option<Self::Item> {
        if matches!(self.stage, ExportStage::End) {
            return None;
        }
        self.next_chunk().inspect_err(|_| self.stage = ExportStage::End).transpose()
    }
}

fn put_item(chunk: &mut Vec<u8>, item: &SnapshotItem) -> Result<(), SnapshotError> {
    let payload = format::item_payload(item);
    if payload.len() > MAX_FRAME_BYTES {
        let table = match item {
            SnapshotItem::Record { table, .. } => table.name(),
            SnapshotItem::Applied { .. } | SnapshotItem::Extra { .. } => "applied",
        };
        return Err(SnapshotError::RecordTooLong { table, limit: MAX_FRAME_BYTES });
    }
    format::put_frame(chunk, &payload);
    Ok(())
}
