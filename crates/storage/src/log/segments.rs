//! The files of the log: `log/` holds numbered segments, of which the last is written.
//!
//! What cannot be told apart after a crash: a frame that was being written, and the newest durable frame
//! if the disk has damaged just that one. Both are dropped with what they said. A member that has lost
//! what it had acknowledged is noticed by its peers, who remember what it has shown them.

use std::sync::Arc;

use redb::StorageBackend;

use super::frame::{self, BLOCK, BadHeader, Rest, SegmentKey};
use super::kept::{Place, after};
use super::memory::{Loaded, Op};
use super::record::Standing;
use super::{LOG_DIRECTORY, LogOptions};
use crate::error::{Lost, OpenError};
use crate::seams::{Disk, OpenMode, patiently};

/// In so many portions a segment is filled with zeros.
const PORTIONS: u64 = 16;

/// The segments of a log and the place of the next frame.
pub(super) struct Segments {
    disk: Arc<dyn Disk>,
    options: LogOptions,
    /// Those that are full, oldest first.
    full: Vec<Full>,
    active: Active,
    standing: Standing,
    /// The bytes of a frame, kept for the next one …
    buffer: Vec<u8>,
    /// … and where the entries in it lie.
    places: Vec<Place>,
}

/// A segment that is not written any more.
struct Full {
    number: u64,
    /// The last index of the entries in it; `None`: it has none.
    last: Option<u64>,
}

/// The segment that is written.
struct Active {
    number: u64,
    last: Option<u64>,
    file: Box<dyn StorageBackend>,
    key: SegmentKey,
    /// Where the next frame begins.
    end: u64,
    /// Up to where the file was filled with zeros. A sync is twice as fast where the file has its blocks
    /// and its length already.
    filled: u64,
}

impl Segments {
    /// Opens the segments, beginning the first if there is none, and reads what they hold.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        options: LogOptions,
    ) -> Result<(Segments, Loaded), OpenError> {
        disk.make_directory(LOG_DIRECTORY)
            .map_err(OpenError::directory(LOG_DIRECTORY, "create it"))?;
        let mut numbers = numbers(&*disk)?;
        let (mut loaded, mut full, mut active) = (Loaded::default(), Vec::new(), None);
        if let Some(last) = numbers.pop() {
            for number in numbers {
                let read = read(&*disk, number, &mut loaded, false)?;
                loaded.entries.let_go(options.in_memory);
                full.extend(read.map(|active| Full { number, last: active.last }));
            }
            active = read(&*disk, last, &mut loaded, true)?;
            if active.is_none() {
                discard(&*disk, last)?;
            }
        }
        loaded.entries.let_go(options.in_memory);
        without_holes(&loaded)?;
        let active = match active {
            Some(active) => active,
            None => {
                let number = full.last().map_or(1, |full: &Full| full.number + 1);
                begin(&*disk, number, options)
                    .map_err(OpenError::file(&name(number), "begin it"))?
            }
        };
        let standing = Standing { marks: loaded.meta.clone(), purged: loaded.purged };
        let segments = Segments {
            disk,
            options,
            full,
            active,
            standing,
            buffer: Vec::new(),
            places: Vec::new(),
        };
        Ok((segments, loaded))
    }

    /// Writes the operations in order as one frame and syncs it. Those before it are durable, so a batch that
    /// says nothing needs neither. Gives where its entries lie, in order.
    pub(super) fn commit(&mut self, batch: &[Op]) -> std::io::Result<&[Place]> {
        self.places.clear();
        if batch.iter().all(Op::is_empty) {
            return Ok(&[]);
        }
        if self.active.end >= self.options.segment_bytes {
            let next = begin(&*self.disk, self.active.number + 1, self.options)?;
            let Active { number, last, .. } = std::mem::replace(&mut self.active, next);
            self.full.push(Full { number, last });
        }
        frame::begin(&mut self.buffer);
        if self.active.end == BLOCK as u64 {
            self.standing.put(&mut self.buffer);
        }
        let Active { number, end, .. } = self.active;
        for operation in batch {
            self.standing.put_operation(&mut self.buffer, operation, |bytes, at| {
                self.places.push(Place::of(bytes, number, end + at as u64));
            });
            if let Op::Append { entries, .. } = operation {
                self.active.last = self.active.last.max(entries.last().map(|(index, _)| *index));
            }
        }
        self.active.write(&*self.disk, &mut self.buffer, self.options.segment_bytes)?;
        if batch.iter().any(|operation| matches!(operation, Op::Purge { .. })) {
            self.delete_purged();
        }
        Ok(&self.places)
    }

    /// Deletes the oldest segments if everything in them was purged. They are not written again: they hold
    /// wrapped keys.
    fn delete_purged(&mut self) {
        let is_purged = |segment: &Full| segment.last <= self.standing.purged;
        let count = self.full.iter().take_while(|segment| is_purged(segment)).count();
        for _ in 0..count {
            let number = self.full[0].number;
            if let Err(error) = self.disk.remove(&name(number)) {
                // Only space is lost. Those after it stay too, or one would be missing at the next start.
                return tracing::warn!(%error, number, "a segment of the log stays");
            }
            self.full.remove(0);
        }
    }
}

impl Active {
    /// Writes a frame at the end, and syncs it. Every now and then zeros behind it, so that most frames find
    /// their blocks there.
    fn write(
        &mut self,
        disk: &dyn Disk,
        buffer: &mut Vec<u8>,
        segment_bytes: u64,
    ) -> std::io::Result<()> {
        frame::finish(buffer, self.end, self.key);
        let end = self.end + buffer.len() as u64;
        if end > self.filled {
            let ahead = (segment_bytes / PORTIONS).next_multiple_of(BLOCK as u64);
            buffer.resize(buffer.len() + ahead as usize, 0);
            self.filled = end + ahead;
        }
        patiently(disk, || self.file.write(self.end, buffer))?;
        self.file.sync_data()?;
        self.end = end;
        Ok(())
    }
}

pub(super) fn name(number: u64) -> String {
    format!("{LOG_DIRECTORY}/{number:016}")
}

/// The numbers of the segments, ascending and without a hole.
fn numbers(disk: &dyn Disk) -> Result<Vec<u64>, OpenError> {
    let names = disk.list(LOG_DIRECTORY).map_err(OpenError::directory(LOG_DIRECTORY, "list it"))?;
    let numbers: Option<Vec<u64>> = names.iter().map(|name| name.parse().ok()).collect();
    let is_row = |numbers: &Vec<u64>| numbers.windows(2).all(|pair| pair[1] == pair[0] + 1);
    numbers.filter(is_row).ok_or_else(|| {
        let found = names.join(", ");
        let what = format!(
            "{LOG_DIRECTORY}: a segment of the log is missing, or something else lies there; found: {found}"
        );
        OpenError::Damaged { what, lost: Lost::Word }
    })
}

/// Reads a segment into what is loaded; `None`: it was never begun as a whole. Only in the last one may a
/// write have been cut off.
fn read(
    disk: &dyn Disk,
    number: u64,
    loaded: &mut Loaded,
    is_last: bool,
) -> Result<Option<Active>, OpenError> {
    let name = name(number);
    let failed = |action| OpenError::file(&name, action);
    let file = disk.open(&name, OpenMode::Existing).map_err(OpenError::file(&name, "open it"))?;
    let length = file.len().map_err(failed("read its length"))?;
    let mut bytes = vec![0; usize::try_from(length).unwrap_or(usize::MAX)];
    file.read(0, &mut bytes).map_err(failed("read it"))?;
    let damaged = |what: String| {
        let what = format!("{name}: {what}");
        OpenError::Damaged { what, lost: Lost::Word }
    };
    let key = match frame::read_header(&bytes, number) {
        Ok(key) => key,
        Err(BadHeader::Format(found)) => {
            return Err(OpenError::NewerFormat { file: name, found, known: frame::FORMAT });
        }
        // Frames are written once the header is durable.
        Err(BadHeader::Broken) if is_last && bytes.len() <= BLOCK => return Ok(None),
        Err(BadHeader::Broken) => return Err(damaged("its header is damaged".to_owned())),
    };
    let frames = frame::frames(&bytes, key);
    match frames.rest {
        Rest::Blank => {}
        Rest::Torn if is_last => {
            tracing::warn!(
                segment = name,
                at = frames.end,
                "the last write of the log was cut off"
            );
            file.set_len(frames.end as u64).map_err(failed("cut its end off"))?;
            file.sync_data().map_err(failed("sync it"))?;
        }
        Rest::Torn | Rest::Damaged(_) => {
            return Err(damaged(format!("the entries from byte {} on are damaged", frames.end)));
        }
    }
    if let Some(newest) = frames.payloads.last().filter(|_| is_last) {
        // A process that was killed before its sync, or whose sync failed, has left a frame that can be read
        // and is not durable: it is written again, for nothing else makes the system write it.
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
    let filled = if frames.rest == Rest::Blank { length } else { end };
    Ok(Some(Active { number, last, file, key, end, filled }))
}

/// Makes an empty segment, durably. What a crash leaves of it is at most its header.
fn begin(disk: &dyn Disk, number: u64, options: LogOptions) -> std::io::Result<Active> {
    let file = patiently(disk, || disk.open(&name(number), OpenMode::New))?;
    let salt = u128::from(options.salt) << 64 | u128::from(number);
    let (header, key) = frame::header(number, salt);
    patiently(disk, || file.write(0, &header))?;
    file.sync_data()?;
    disk.sync_dir(LOG_DIRECTORY)?;
    let end = BLOCK as u64;
    Ok(Active { number, last: None, file, key, end, filled: end })
}

fn discard(disk: &dyn Disk, number: u64) -> Result<(), OpenError> {
    let name = name(number);
    disk.remove(&name).map_err(OpenError::file(&name, "remove it"))
}

/// Refuses a log in which an index is missing: it would be read as a shorter, other log.
fn without_holes(loaded: &Loaded) -> Result<(), OpenError> {
    let mut last = loaded.purged;
    for index in loaded.entries.indexes() {
        let expected = last.map_or(index, |last| after(Some(last)));
        if index != expected {
            let what = format!(
                "{LOG_DIRECTORY}: entry {expected} is missing, the next one is {index}: the log cannot be used"
            );
            return Err(OpenError::Damaged { what, lost: Lost::Word });
        }
        last = Some(index);
    }
    Ok(())
}
