//! The segments of all workers in `audit/`: their names, making one, and the bound over all of them.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use conclave_core::journal::Position;
use conclave_core::seams::Clock;
use redb::StorageBackend;

use super::JournalConfig;
use super::segment::{FORMAT, HEADER_BYTES, Header, HeaderError};
use crate::audit_files::Length;
use crate::database::unfinished;
use crate::error::OpenError;
use crate::fatal::FatalHook;
use crate::limits::{AUDIT_SEGMENT_BYTES, AUDIT_SEGMENTS_PER_WORKER};
use crate::seams::{Disk, OpenMode};

/// Where the segments are.
pub const AUDIT_DIRECTORY: &str = "audit";

/// The journal of copies of the state. It is separate so that no flood of calls can push these records out.
pub(super) const COPIES: u32 = 99;

/// The journal of refused calls.
pub const REFUSED: u32 = 0;
/// Its segments may take one part in so many.
const REFUSED_PART: u64 = 4;

/// A worker, and the number of a segment among its own.
pub(super) type SegmentId = (u32, u64);

/// What all journals of a node share.
pub(super) struct Directory {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) config: JournalConfig,
    pub(super) fatal: FatalHook,
    clock: Arc<dyn Clock>,
    /// Other audit records cannot be written.
    pub(super) is_held_up: AtomicBool,
    /// Segments that nobody writes any more.
    closed: Mutex<BTreeMap<SegmentId, Closed>>,
}

/// A segment that nobody writes any more.
#[derive(Clone, Copy, Debug)]
pub(super) struct Closed {
    pub(super) begun_ms: u64,
    pub(super) bytes: u64,
}

/// A segment that is written.
pub(super) struct Open {
    pub(super) file: Arc<dyn StorageBackend>,
    pub(super) begun_ms: u64,
}

impl Directory {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        config: JournalConfig,
        fatal: FatalHook,
    ) -> Directory {
        Directory { disk, config, fatal, clock, is_held_up: false.into(), closed: Mutex::default() }
    }

    /// Makes the directory if it is not there, removes what was never finished, and lists the segments.
    pub(super) fn list(&self) -> io::Result<Vec<SegmentId>> {
        self.disk.make_directory(AUDIT_DIRECTORY)?;
        let mut found = Vec::new();
        for name in self.disk.list(AUDIT_DIRECTORY)? {
            if name.ends_with(&unfinished("")) {
                self.disk.remove(&format!("{AUDIT_DIRECTORY}/{name}"))?;
            }
            found.extend(parse(&name));
        }
        found.sort_unstable();
        Ok(found)
    }

    /// A segment.
    pub(super) fn open(&self, id: SegmentId) -> io::Result<Box<dyn StorageBackend>> {
        self.disk.open(&name(id), OpenMode::Existing)
    }

    /// All bytes of a segment.
    pub(super) fn read(
        &self,
        id: SegmentId,
    ) -> Result<(Box<dyn StorageBackend>, Vec<u8>), OpenError> {
        let name = name(id);
        let read = || -> io::Result<_> {
            let file = self.open(id)?;
            let mut bytes = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
            file.read(0, &mut bytes)?;
            Ok((file, bytes))
        };
        read().map_err(OpenError::file(&name, "read it"))
    }

    /// Notes a segment that nobody writes. One whose header cannot be read counts as the oldest.
    pub(super) fn note_closed(&self, id: SegmentId) -> Result<(), OpenError> {
        let name = name(id);
        let look = || -> io::Result<_> {
            let file = self.open(id)?;
            let bytes = file.len()?;
            let mut header =
                vec![0; HEADER_BYTES.min(usize::try_from(bytes).unwrap_or(usize::MAX))];
            file.read(0, &mut header)?;
            Ok((header, bytes))
        };
        let (header, bytes) = look().map_err(OpenError::file(&name, "read it"))?;
        let begun_ms = match Header::decode(&header) {
            Ok(header) => header.begun_ms,
            Err(HeaderError::Newer(found)) => return Err(newer(id, found)),
            Err(HeaderError::Damaged(_)) => 0,
        };
        self.closed().insert(id, Closed { begun_ms, bytes });
        Ok(())
    }

    /// Makes a segment, durably, so that a file with a segment's name is never without a header.
    /// `left` are the bytes of the one that it follows, if that is to be closed then.
    pub(super) fn create(&self, id: SegmentId, position: Position, left: u64) -> io::Result<Open> {
        self.make_room(left);
        let (worker, number) = id;
        let begun_ms = self.clock.wall_ms();
        let JournalConfig { node, member, cluster, .. } = &self.config;
        let (node, member, cluster) = (*node, *member, cluster.clone());
        let header = Header {
            format: FORMAT,
            node,
            member,
            cluster,
            worker,
            number,
            begun_ms,
            position,
            own_link: None,
        };
        Ok(Open { file: self.replace(id, &header.encode())?, begun_ms })
    }

    /// Makes the file of a segment, durably, or another one in its place.
    pub(super) fn replace(
        &self,
        id: SegmentId,
        bytes: &[u8],
    ) -> io::Result<Arc<dyn StorageBackend>> {
        let (name, unfinished) = (name(id), unfinished(&name(id)));
        if self.disk.exists(&unfinished)? {
            self.disk.remove(&unfinished)?;
        }
        let file = self.disk.open(&unfinished, OpenMode::New)?;
        file.write(0, bytes)?;
        self.synced(file.sync_data())?;
        self.disk.rename(&unfinished, &name)?;
        self.synced(self.disk.sync_dir(AUDIT_DIRECTORY))?;
        Ok(file.into())
    }

    /// A sync that fails ends the node: what was written before may be lost, a second sync would not say
    /// so, and nothing could be said of it any more.
    pub(super) fn synced(&self, result: Result<(), impl Into<io::Error>>) -> io::Result<()> {
        let result = result.map_err(Into::into);
        if let Err(error) = &result {
            self.fatal.raise(&format!("{AUDIT_DIRECTORY}: a sync failed: {error}"));
        }
        result
    }

    /// When each segment was begun that nobody writes any more.
    pub(super) fn begun(&self) -> Vec<(SegmentId, u64)> {
        self.closed().iter().map(|(id, closed)| (*id, closed.begun_ms)).collect()
    }

    /// The files of the segments that nobody writes any more.
    pub(super) fn lengths(&self) -> Vec<(String, Length)> {
        let closed = self.closed();
        closed.iter().map(|(id, segment)| (name(*id), Length::Exactly(segment.bytes))).collect()
    }

    /// Somebody has removed or changed a segment that nobody writes: from now on it is taken as it is.
    pub(super) fn has_changed(&self, changed: &str) -> io::Result<()> {
        let id = self.closed().keys().copied().find(|id| name(*id) == changed);
        let Some(id) = id else { return Ok(()) };
        let length = match self.open(id) {
            Ok(file) => Some(file.len()?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        let mut closed = self.closed();
        match (length, closed.get_mut(&id)) {
            (Some(bytes), Some(segment)) => segment.bytes = bytes,
            _ => drop(closed.remove(&id)),
        }
        Ok(())
    }

    /// A segment is full.
    pub(super) fn close(&self, id: SegmentId, closed: Closed) {
        self.closed().insert(id, closed);
    }

    /// Bytes from which a segment is full: less than usual if the bound is tight, so that all the
    /// workers' open segments together take a quarter of it.
    pub(super) fn segment_bytes(&self) -> u64 {
        let share = self.config.keep_bytes / (AUDIT_SEGMENTS_PER_WORKER * self.workers());
        AUDIT_SEGMENT_BYTES.min(share)
    }

    fn workers(&self) -> u64 {
        self.config.workers.clone().count().max(1) as u64 + u64::from(self.config.records_copies)
    }

    /// Removes the oldest segments until the closed ones and all open ones, full, fit the bound.
    pub(super) fn make_room(&self, left: u64) {
        let open = left + self.segment_bytes() * self.workers();
        let mut closed = self.closed();
        while closed.values().map(|segment| segment.bytes).sum::<u64>() + open
            > self.config.keep_bytes
        {
            let Some(id) = oldest(&closed, self.config.keep_bytes / REFUSED_PART) else { return };
            closed.remove(&id);
            match self.disk.remove(&name(id)) {
                Ok(()) => tracing::info!(
                    segment = name(id),
                    keep_bytes = self.config.keep_bytes,
                    "the oldest segment of the journal of uses is removed: audit.keep_mib is reached"
                ),
                Err(error) => tracing::warn!(
                    segment = name(id), %error,
                    "the oldest segment of the journal of uses cannot be removed"
                ),
            }
        }
    }

    fn closed(&self) -> MutexGuard<'_, BTreeMap<SegmentId, Closed>> {
        self.closed.lock()
    }
}

/// The first that is left of each worker is that worker's oldest; among those it is the one that was
/// begun first. So a wall clock that was wrong never lets a chain lose its middle. Refused calls, which anybody can make, have
/// a part of their own: they neither push out uses of keys, nor are they pushed out by them.
fn oldest(closed: &BTreeMap<SegmentId, Closed>, for_refused: u64) -> Option<SegmentId> {
    let of_refused = closed.range(..(REFUSED + 1, 0)).map(|(_, segment)| segment.bytes);
    let is_too_much = of_refused.sum::<u64>() > for_refused;
    let mut before = None;
    let firsts = closed.iter().filter(|((worker, _), _)| before.replace(*worker) != Some(*worker));
    // One without records says where a chain has ended.
    let firsts = firsts.filter(|(_, segment)| segment.bytes > HEADER_BYTES as u64);
    let all = firsts.filter(|((worker, _), _)| (*worker == REFUSED) == is_too_much);
    all.min_by_key(|(_, segment)| segment.begun_ms).map(|(id, _)| *id)
}

/// The file of a segment.
pub(super) fn name((worker, number): SegmentId) -> String {
    format!("{AUDIT_DIRECTORY}/uses-{worker:02}-{number:010}")
}

pub(super) fn parse(name: &str) -> Option<SegmentId> {
    let (worker, number) = name.strip_prefix("uses-")?.split_once('-')?;
    let id = (worker.parse().ok()?, number.parse().ok()?);
    (self::name(id).strip_prefix(AUDIT_DIRECTORY)?.strip_prefix('/')? == name).then_some(id)
}

/// A segment of a newer release.
pub(super) fn newer(id: SegmentId, found: u32) -> OpenError {
    OpenError::NewerFormat { file: name(id), found, known: super::segment::FORMAT }
}
