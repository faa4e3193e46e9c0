//! The Raft log's files: `log/` holds numbered segments, and only the last one is appended to.
//!
//! After a crash, a torn write cannot be distinguished from corruption of only the newest durable frame. In both cases
//! the frame is dropped. If a member loses acknowledged entries this way, its peers detect the rollback, because they
//! remember the state that it reported.

use super::record::LogMetadata;
use super::retained_entries::{EntryLocation, after};
use super::segment_format::{self, BLOCK, LogHeaderError, LogSegmentTail, SegmentChecksumKey};
use super::shared_state::{LogOperation, RecoveredLog};
use super::{LOG_DIRECTORY, LogOptions};
use crate::disk::{Disk, OpenMode, retry_while_disk_full};
use crate::error::{DataLossKind, OpenError};
use std::sync::Arc;

use redb::StorageBackend;

/// A segment is preallocated with zeros in this many steps.
const PREALLOCATION_STEPS: u64 = 16;

/// The log's segment files and the write position of the next frame.
pub(super) struct LogSegments {
    disk: Arc<dyn Disk>,
    options: LogOptions,
    /// Closed segments, oldest first.
    full: Vec<ClosedLogSegment>,
    active: ActiveLogSegment,
    standing: LogMetadata,
    /// Reusable buffer for the frame being written.
    buffer: Vec<u8>,
    /// Disk locations of the entries in the most recently written frame.
    places: Vec<EntryLocation>,
}

/// A log segment that is no longer appended to.
struct ClosedLogSegment {
    number: u64,
    /// An upper bound on the indexes of the segment's entries that were not truncated; `None` if there are none.
    last: Option<u64>,
}

/// The log segment that is currently appended to.
struct ActiveLogSegment {
    number: u64,
    last: Option<u64>,
    file: Box<dyn StorageBackend>,
    key: SegmentChecksumKey,
    /// Offset of the next frame.
    end: u64,
    /// Length up to which the file is preallocated with zeros. A sync is twice as fast when it does not have to
    /// allocate blocks or extend the file.
    filled: u64,
}

impl LogSegments {
    /// Opens and replays all segments, creating the first one if none exists.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        options: LogOptions,
    ) -> Result<(Self, RecoveredLog), OpenError> {
        disk.make_directory(LOG_DIRECTORY)
            .map_err(OpenError::directory(LOG_DIRECTORY, "create it"))?;
        let mut numbers = numbers(&*disk)?;
        let (mut loaded, mut full, mut active) = (RecoveredLog::default(), Vec::new(), None);
        if let Some(last) = numbers.pop() {
            for number in numbers {
                let read = read(&*disk, number, &mut loaded, false)?;
                loaded.entries.evict_old_entries(options.in_memory);
                full.extend(read.map(|active| ClosedLogSegment { number, last: active.last }));
            }
            active = read(&*disk, last, &mut loaded, true)?;
            if active.is_none() {
                discard(&*disk, last)?;
            }
        }
        loaded.entries.evict_old_entries(options.in_memory);
        check_contiguous(&loaded)?;
        // Truncated entries must not keep a segment from being deleted.
        let last = loaded.entries.indexes().next_back().or(loaded.purged);
        full.iter_mut().for_each(|full: &mut ClosedLogSegment| full.last = full.last.min(last));
        let active = match active {
            Some(active) => ActiveLogSegment { last: active.last.min(last), ..active },
            None => {
                let number = full.last().map_or(1, |full: &ClosedLogSegment| full.number + 1);
                begin(&*disk, number, options)
                    .map_err(OpenError::file(&name(number), "initialize it"))?
            }
        };
        let standing = LogMetadata { marks: loaded.meta.clone(), purged: loaded.purged };
        let segments =
            Self { disk, options, full, active, standing, buffer: Vec::new(), places: Vec::new() };
        Ok((segments, loaded))
    }

    /// Writes the operations as one frame, syncs it, and returns the entries' disk locations in order. A batch of empty
    /// operations needs no I/O, because all earlier batches are already durable.
    pub(super) fn commit(&mut self, batch: &[LogOperation]) -> std::io::Result<&[EntryLocation]> {
        self.places.clear();
        if batch.iter().all(LogOperation::is_empty) {
            return Ok(&[]);
        }
        let rotates =
            batch.iter().any(|operation| matches!(operation, LogOperation::Rotate { .. }));
        if rotates || self.active.end >= self.options.segment_bytes {
            let next = begin(&*self.disk, self.active.number + 1, self.options)?;
            let ActiveLogSegment { number, last, .. } = std::mem::replace(&mut self.active, next);
            self.full.push(ClosedLogSegment { number, last });
        }
        segment_format::begin(&mut self.buffer);
        if self.active.end == BLOCK as u64 {
            self.standing.put(&mut self.buffer);
        }
        let ActiveLogSegment { number, end, .. } = self.active;
        for operation in batch {
            self.standing.put_operation(&mut self.buffer, operation, |bytes, at| {
                self.places.push(EntryLocation::of(bytes, number, end + at as u64));
            });
            match operation {
                LogOperation::Append { entries, .. } => {
                    self.active.last =
                        self.active.last.max(entries.last().map(|(index, _)| *index));
                }
                LogOperation::Truncate { kept, .. } => {
                    self.active.last = self.active.last.min(*kept);
                    self.full.iter_mut().for_each(|full| full.last = full.last.min(*kept));
                }
                _ => {}
            }
        }
        self.active.write(&*self.disk, &mut self.buffer, self.options.segment_bytes)?;
        if batch.iter().any(|operation| matches!(operation, LogOperation::Purge { .. })) {
            self.delete_purged();
        }
        Ok(&self.places)
    }

    /// Deletes the oldest segments whose entries have all been purged. Segments are deleted rather than recycled
    /// because they contain wrapped keys.
    fn delete_purged(&mut self) {
        let is_purged = |segment: &ClosedLogSegment| segment.last <= self.standing.purged;
        let count = self.full.iter().take_while(|segment| is_purged(segment)).count();
        for _ in 0..count {
            let number = self.full[0].number;
            if let Err(error) = self.disk.remove(&name(number)) {
                // This only wastes space. Keep the later segments too, or the next startup would find a gap.
                return tracing::warn!(%error, number, "cannot remove a purged Raft log segment");
            }
            self.full.remove(0);
        }
    }
}

impl ActiveLogSegment {
    /// Appends a frame and syncs it. When preallocated space runs out, also writes zeros after the frame, so that most
    /// frames land in blocks that are already allocated.
    fn write(
        &mut self,
        disk: &dyn Disk,
        buffer: &mut Vec<u8>,
        segment_bytes: u64,
    ) -> std::io::Result<()> {
        segment_format::finish(buffer, self.end, self.key);
        let end = self.end + buffer.len() as u64;
        if end > self.filled {
            let ahead = (segment_bytes / PREALLOCATION_STEPS).next_multiple_of(BLOCK as u64);
            buffer.resize(buffer.len() + ahead as usize, 0);
            self.filled = end + ahead;
        }
        retry_while_disk_full(disk, || self.file.write(self.end, buffer))?;
        self.file.sync_data()?;
        self.end = end;
        Ok(())
    }
}

pub(super) fn name(number: u64) -> String {
    format!("{LOG_DIRECTORY}/{number:016}")
}

/// Lists the segment numbers in ascending order. Fails on a gap or an unexpected file.
fn numbers(disk: &dyn Disk) -> Result<Vec<u64>, OpenError> {
    let names = disk.list(LOG_DIRECTORY).map_err(OpenError::directory(LOG_DIRECTORY, "list it"))?;
    let numbers: Option<Vec<u64>> = names
        .iter()
        .map(|name| name.parse().ok().filter(|it| conclave_core::codec::is_counter(*it)))
        .collect();
    let is_row = |numbers: &Vec<u64>| numbers.windows(2).all(|pair| pair[1] == pair[0] + 1);
    numbers.filter(is_row).ok_or_else(|| {
        let found = names.join(", ");
        let what = format!(
            "{LOG_DIRECTORY}: a log segment is missing, or the directory contains an unexpected file; found: {found}"
        );
        OpenError::Damaged { what, lost: DataLossKind::Word }
    })
}

/// Replays a segment into `loaded`. Returns `None` if a crash interrupted the segment's creation. A torn write is
/// tolerated only in the last segment.
fn read(
    disk: &dyn Disk,
    number: u64,
    loaded: &mut RecoveredLog,
    is_last: bool,
) -> Result<Option<ActiveLogSegment>, OpenError> {
    let name = name(number);
    let failed = |action| OpenError::file(&name, action);
    let file = disk.open(&name, OpenMode::Existing).map_err(OpenError::file(&name, "open it"))?;
    let length = file.len().map_err(failed("read its length"))?;
    let mut bytes = vec![0; usize::try_from(length).unwrap_or(usize::MAX)];
    file.read(0, &mut bytes).map_err(failed("read it"))?;
    let damaged = |what: String| {
        let what = format!("{name}: {what}");
        OpenError::Damaged { what, lost: DataLossKind::Word }
    };
    let key = match segment_format::read_header(&bytes, number) {
        Ok(key) => key,
        Err(LogHeaderError::Format(found)) => {
            return Err(OpenError::NewerFormat {
                file: name,
                found,
                known: segment_format::FORMAT,
            });
        }
        // Frames are only written after the header is durable, so this segment has never held any.
        Err(LogHeaderError::Broken) if is_last && bytes.len() <= BLOCK => return Ok(None),
        Err(LogHeaderError::Broken) => return Err(damaged("its header is damaged".to_owned())),
    };
    let frames = segment_format::frames(&bytes, key);
    match frames.rest {
        LogSegmentTail::Blank => {}
        LogSegmentTail::Torn if is_last => {
            tracing::warn!(
                segment = name,
                at = frames.end,
                "discarded an incomplete last write to the Raft log"
            );
            file.set_len(frames.end as u64).map_err(failed("truncate it"))?;
            file.sync_data().map_err(failed("sync it"))?;
        }
        LogSegmentTail::Torn | LogSegmentTail::Damaged(_) => {
            return Err(damaged(format!("the entries from byte {} on are damaged", frames.end)));
        }
    }
    if let Some(newest) = frames.payloads.last().filter(|_| is_last) {
        // A kill before the sync, or a failed sync, can leave the last frame readable but not durable. Write it again,
        // because nothing else is guaranteed to make the kernel flush it.
        let start = newest.start / BLOCK * BLOCK;
        file.write(start as u64, &bytes[start..frames.end]).map_err(failed("write it"))?;
        file.sync_data().map_err(failed("sync it"))?;
    }
    let mut last = None;
    for payload in frames.payloads {
        let at = payload.start;
        let newest = loaded.replay(&bytes[payload], number, at);
        last =
            last.max(newest.ok_or_else(|| {
                damaged(format!("the records from byte {at} on cannot be decoded"))
            })?);
    }
    let end = frames.end as u64;
    let filled = if frames.rest == LogSegmentTail::Blank { length } else { end };
    Ok(Some(ActiveLogSegment { number, last, file, key, end, filled }))
}

/// Durably creates an empty segment. A crash during creation leaves at most the header.
fn begin(disk: &dyn Disk, number: u64, options: LogOptions) -> std::io::Result<ActiveLogSegment> {
    let file = retry_while_disk_full(disk, || disk.open(&name(number), OpenMode::New))?;
    let salt = u128::from(options.salt) << 64 | u128::from(number);
    let (header, key) = segment_format::header(number, salt);
    retry_while_disk_full(disk, || file.write(0, &header))?;
    file.sync_data()?;
    disk.sync_dir(LOG_DIRECTORY)?;
    let end = BLOCK as u64;
    Ok(ActiveLogSegment { number, last: None, file, key, end, filled: end })
}

fn discard(disk: &dyn Disk, number: u64) -> Result<(), OpenError> {
    let name = name(number);
    disk.remove(&name).map_err(OpenError::file(&name, "remove it"))
}

/// Rejects a log with a missing index, which would otherwise be read as a different, shorter log.
fn check_contiguous(loaded: &RecoveredLog) -> Result<(), OpenError> {
    let mut last = loaded.purged;
    for index in loaded.entries.indexes() {
        let expected = last.map_or(index, |last| after(Some(last)));
        if index != expected {
            let what = format!(
                "{LOG_DIRECTORY}: entry {expected} is missing, the next one is {index}: the log cannot be used"
            );
            return Err(OpenError::Damaged { what, lost: DataLossKind::Word });
        }
        last = Some(index);
    }
    Ok(())
}
