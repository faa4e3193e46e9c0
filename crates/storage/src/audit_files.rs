//! All files of audit records of a node.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use conclave_core::audit::{AuditFiles, AuditRecord};
use conclave_core::journal::files::AuditStore;
use conclave_core::journal::search::{Found, Newest, Portion, Reading, Search};
use conclave_core::seams::Clock;

use crate::changes::ChangeFiles;
use crate::error::OpenError;
use crate::fatal::FatalHook;
use crate::journal::{
    AUDIT_DIRECTORY, Anchors, Broken, Folder, JournalConfig, Journals, verify_in,
};
use crate::seams::{Disk, OpenMode};

/// The chain of changes, and the journals of uses.
#[derive(Clone)]
pub struct AllAuditFiles {
    /// Where they lie.
    pub disk: Arc<dyn Disk>,
    /// The chain of changes.
    pub changes: Arc<ChangeFiles>,
    /// The journals of uses.
    pub uses: Arc<Journals>,
}

impl AllAuditFiles {
    /// Opens what is there.
    ///
    /// # Errors
    /// Whatever the disk answers, or a file of a newer release.
    pub fn open(
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        config: JournalConfig,
        fatal: FatalHook,
    ) -> Result<AllAuditFiles, OpenError> {
        let uses = Journals::open(disk.clone(), clock, config, fatal.clone())?;
        let changes = ChangeFiles::open(disk.clone(), fatal)
            .map_err(OpenError::directory(AUDIT_DIRECTORY, "use it"))?;
        Ok(AllAuditFiles { disk, changes: Arc::new(changes), uses: Arc::new(uses) })
    }

    /// How far they are durable.
    pub fn ends(&self) -> AuditFiles {
        AuditFiles { changes: self.changes.next(), journals: self.uses.ends() }
    }
}

/// How a file must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Length {
    /// It is written: so long, or longer.
    AtLeast(u64),
    /// Nobody writes it any more.
    Exactly(u64),
}

/// What was found in files the last time: so many bytes from the beginning, and their hash.
#[derive(Debug, Default)]
pub struct Seen {
    hashes: BTreeMap<String, (u64, blake3::Hash)>,
    last: String,
}

/// Bytes of files that are looked at in one turn: few enough to be no load, and all that a small cluster has.
const LOOKED_AT: u64 = 64 * 1024 * 1024;
/// They are read in parts of this size: an idle node would keep the memory that a whole file took.
const READ_AT_ONCE: usize = 64 * 1024;

impl AllAuditFiles {
    /// Checks all files, as `audit verify` does: somebody may have changed them while the node was off.
    ///
    /// # Errors
    /// The first break.
    pub fn verify(&self) -> Result<(), Broken> {
        let read = |name: &str| {
            let file = self.disk.open(&format!("{AUDIT_DIRECTORY}/{name}"), OpenMode::Existing)?;
            let mut bytes = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
            file.read(0, &mut bytes)?;
            Ok(bytes)
        };
        let folder = Folder { names: self.disk.list(AUDIT_DIRECTORY)?, read: &read };
        verify_in(&folder, &Anchors::new()).map(drop)
    }

    /// Looks whether files are gone or have changed since they were seen: all of them by their length, and one after the other by
    /// what is in them. Gives those that are not as they were. What was being written is put back.
    ///
    /// # Errors
    /// Whatever the disk answers.
    pub fn look(&self, seen: &mut Seen) -> io::Result<Vec<String>> {
        let (all, mut wrong) = (self.lengths(), Vec::new());
        seen.hashes.retain(|name, _| all.contains_key(name));
        for (name, expected) in &all {
            let length = match self.disk.open(name, OpenMode::Existing) {
                Ok(file) => Some(file.len()?),
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                Err(error) => return Err(error),
            };
            let is_as_before = match expected {
                Length::AtLeast(least) => length.is_some_and(|length| length >= *least),
                Length::Exactly(bytes) => length == Some(*bytes),
            };
            if !is_as_before {
                wrong.push(name.clone());
            }
        }
        let (mut bytes, mut turn) = (0, Vec::new());
        let after = all.range::<str, _>((Bound::Excluded(&seen.last[..]), Bound::Unbounded));
        for (name, expected) in after.chain(&all) {
            let (Length::AtLeast(length) | Length::Exactly(length)) = expected;
            if turn.contains(name) || bytes > 0 && bytes + length > LOOKED_AT {
                break;
            }
            bytes += length;
            turn.push(name.clone());
            if !wrong.contains(name) && !self.is_as_seen(seen, name, *length)? {
                wrong.push(name.clone());
            }
        }
        seen.last = turn.pop().unwrap_or_default();
        // One that has had to make room meanwhile is not missed.
        let now = self.lengths();
        wrong.retain(|name| now.contains_key(name));
        for name in &wrong {
            seen.hashes.remove(name);
            self.changes.lose(name)?;
            self.uses.put_back(name)?;
        }
        Ok(wrong)
    }

    /// Whether the bytes that were there the last time are there, and notes those that are there now.
    fn is_as_seen(&self, seen: &mut Seen, name: &str, length: u64) -> io::Result<bool> {
        let Ok(file) = self.disk.open(name, OpenMode::Existing) else { return Ok(true) };
        let (mut hasher, mut buffer, mut at) = (blake3::Hasher::new(), vec![0; READ_AT_ONCE], 0);
        let mut hash_to = |end: u64| -> io::Result<blake3::Hash> {
            while at < end {
                let part = &mut buffer[..(end - at).min(READ_AT_ONCE as u64) as usize];
                file.read(at, part)?;
                hasher.update(part);
                at += part.len() as u64;
            }
            Ok(hasher.finalize())
        };
        let is_as_seen = match seen.hashes.get(name) {
            Some(&(before, hash)) => before <= length && hash_to(before)? == hash,
            None => true,
        };
        seen.hashes.insert(name.to_owned(), (length, hash_to(length)?));
        Ok(is_as_seen)
    }

    fn lengths(&self) -> BTreeMap<String, Length> {
        self.changes.lengths().into_iter().chain(self.uses.lengths()).collect()
    }
}

impl AuditStore for AllAuditFiles {
    fn uses(&self, search: &Search) -> io::Result<Found> {
        self.uses.search(search)
    }

    fn read_uses(&self, reading: &Reading) -> io::Result<Portion> {
        self.uses.read_on(reading)
    }

    fn changes(&self, before: u64, search: &Search) -> io::Result<Found> {
        let mut newest = Newest::of(search);
        self.changes.search(before, search, &mut newest)?;
        Ok(newest.found())
    }

    fn read_changes(&self, from: u64) -> io::Result<Vec<AuditRecord>> {
        self.changes.read(from)
    }

    fn is_blocked(&self) -> bool {
        self.uses.is_blocked() || self.uses.is_held_up()
    }

    fn first_change(&self, from_ms: u64) -> u64 {
        self.changes.first_since(from_ms)
    }
}
