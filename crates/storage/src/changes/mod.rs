//! The chain of changes on disk. The state has the newest records, files in `audit/` have all.
//!
//! A file is named by the number of its first record. Records come from the state, in order; what was written before this
//! node had its files comes from other members, the newest first, and must end where the next file begins.
//!
//! Reading order: [`ChangeFiles`]; `frame.rs` has the bytes, `check.rs` what a copy proves.

mod check;
mod frame;

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use conclave_core::audit::AuditRecord;
use conclave_core::journal::search::{Newest, Search};
use redb::StorageBackend;

use crate::audit_files::Length;
use crate::database::unfinished;
use crate::fatal::FatalHook;
use crate::journal::AUDIT_DIRECTORY;
use crate::limits::CHANGES_FILE_BYTES;
use crate::seams::{Disk, OpenMode};

pub(crate) use check::check;

/// The files of a node.
pub struct ChangeFiles {
    disk: Arc<dyn Disk>,
    fatal: FatalHook,
    /// Held by whoever changes files, which takes as long as the disk takes.
    writes: Mutex<()>,
    /// Never held while the disk does something: the consensus thread asks how far the files go.
    files: Mutex<Files>,
}

#[derive(Default)]
struct Files {
    /// By the number of their first record.
    all: BTreeMap<u64, File>,
    /// The last one, if it can go on.
    open: Option<Arc<dyn StorageBackend>>,
    /// What is missing before this number will not come.
    given_up: u64,
}

/// What is known of a file without reading it.
#[derive(Clone, Copy, Debug)]
struct File {
    /// Hash of the record before the first one.
    prev: [u8; 32],
    first_ms: u64,
    /// Number after that of the last record.
    end: u64,
    /// Hash of the last record.
    head: [u8; 32],
    last_ms: u64,
    bytes: u64,
}

/// Records that no file has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// Their numbers.
    pub records: Range<u64>,
    /// Hash of the last one.
    pub head: [u8; 32],
}

impl Gap {
    /// What is left of it when the records from this one on are there.
    pub fn before(&self, first: &AuditRecord) -> Gap {
        Gap { records: self.records.start..first.seq, head: first.prev }
    }

    /// Whether these are the last records that are missing, or all. Nobody can make up others: their hashes are known.
    pub fn ends_with(&self, records: &[AuditRecord]) -> bool {
        let is_chain =
            |two: &[AuditRecord]| two[0].seq + 1 == two[1].seq && two[0].hash() == two[1].prev;
        let (Some(first), Some(last)) = (records.first(), records.last()) else { return false };
        first.seq >= self.records.start
            && last.seq + 1 == self.records.end
            && last.hash() == self.head
            && records.windows(2).all(is_chain)
    }
}

impl ChangeFiles {
    /// Opens what is there. A file that cannot be read is set aside; what a crash has left at the end of the last one is cut
    /// off. The state or other members have what is missing then.
    ///
    /// # Errors
    /// Whatever the disk answers.
    pub fn open(disk: Arc<dyn Disk>, fatal: FatalHook) -> io::Result<ChangeFiles> {
        disk.make_directory(AUDIT_DIRECTORY)?;
        let mut files = Files::default();
        let names = disk.list(AUDIT_DIRECTORY)?;
        let mut numbers: Vec<u64> = names.iter().filter_map(|name| parse(name)).collect();
        numbers.sort_unstable();
        for first in &numbers {
            let found = match numbers.last() == Some(first) {
                true => go_on(&*disk, *first)?.map(|(file, open)| (file, Some(open))),
                false => look(&*disk, *first)?.map(|file| (file, None)),
            };
            match found {
                Some((file, open)) => {
                    files.all.insert(*first, file);
                    files.open = open;
                }
                None => set_aside(&*disk, *first, "it is damaged")?,
            }
        }
        Ok(ChangeFiles { disk, fatal, writes: Mutex::default(), files: Mutex::new(files) })
    }

    /// Number of the next record to append. All before it are durable, or in a [`Gap`].
    pub fn next(&self) -> u64 {
        self.files().next()
    }

    /// Appends records, which must be in order and without a gap. Durable on return.
    ///
    /// # Errors
    /// Whatever the disk answers. Then nothing was appended.
    pub fn append(&self, records: &[AuditRecord]) -> io::Result<()> {
        let (Some(first), Some(last)) = (records.first(), records.last()) else { return Ok(()) };
        let _turn = self.turn();
        let open = {
            let files = self.files();
            let current = files.all.last_key_value().map(|(first, file)| (*first, *file));
            let goes_on =
                |(_, file): &(u64, File)| file.end == first.seq && file.bytes < CHANGES_FILE_BYTES;
            files.open.clone().zip(current.filter(goes_on))
        };
        let Some((file, (number, current))) = open else {
            let file = self.create(records)?;
            self.files().open = Some(file);
            return Ok(());
        };
        let bytes = frame::all(records);
        if let Err(error) = file.write(current.bytes, &bytes) {
            // What cannot be cut off now is written over by the next attempt.
            let _ = file.set_len(current.bytes);
            return Err(error.into());
        }
        self.synced(file.sync_data())?;
        let bytes = current.bytes + bytes.len() as u64;
        let (end, head, last_ms) = (last.seq + 1, last.hash(), last.at_ms);
        self.files().all.insert(number, File { end, head, last_ms, bytes, ..current });
        Ok(())
    }

    /// Whether what is written goes on with this record. If not, the newest file is set aside: the cluster has gone on from
    /// an earlier time.
    ///
    /// # Errors
    /// Whatever the disk answers.
    pub fn goes_on_with(&self, record: &AuditRecord) -> io::Result<bool> {
        let _turn = self.turn();
        let last = self.files().all.last_key_value().map(|(first, file)| (*first, *file));
        match last {
            Some((first, last)) if record.seq == last.end && record.prev != last.head => {
                self.lose_file(first, "the cluster has another past")?;
                Ok(false)
            }
            _ => Ok(true),
        }
    }

    /// Sets files aside that have records from this number on: the cluster does not have so many.
    ///
    /// # Errors
    /// Whatever the disk answers.
    pub fn end_before(&self, number: u64) -> io::Result<()> {
        let _turn = self.turn();
        loop {
            let last = self.files().all.last_key_value().map(|(first, file)| (*first, file.end));
            match last {
                Some((first, end)) if end > number => {
                    self.lose_file(first, "the cluster does not have so many records")?;
                }
                _ => return Ok(()),
            }
        }
    }

    /// The newest records that are missing, those before the first file included. Those that are older than this are given up.
    pub fn gap(&self, since_ms: u64) -> Option<Gap> {
        let mut files = self.files();
        let gap = files.gap(since_ms);
        if gap.is_none() {
            files.given_up = files.all.keys().next_back().copied().unwrap_or_default();
        }
        gap
    }

    /// Fills the end of a gap with records of another member.
    ///
    /// # Errors
    /// Whatever the disk answers, or these are not the records that are missing.
    pub fn fill(&self, gap: &Gap, records: &[AuditRecord]) -> io::Result<()> {
        if !gap.ends_with(records) {
            let wrong = "these are not the records that are missing";
            return Err(io::Error::new(io::ErrorKind::InvalidData, wrong));
        }
        let _turn = self.turn();
        let is_open = self.files().all.range(gap.records.clone()).next().is_none();
        if is_open { self.create(records).map(drop) } else { Ok(()) }
    }

    /// What is missing before this number will not come: readers go on behind it.
    pub fn give_up(&self, before: u64) {
        self.files().given_up = before;
    }

    /// Removes files whose records are all older.
    pub fn forget_before(&self, at_ms: u64) {
        let _turn = self.turn();
        loop {
            let mut files = self.files();
            if files.all.len() < 2 {
                return;
            }
            let oldest = files.all.first_entry().filter(|oldest| oldest.get().last_ms < at_ms);
            let Some(name) = oldest.map(|oldest| name(oldest.remove_entry().0)) else { return };
            let first = files.all.keys().next().copied();
            files.given_up = files.given_up.max(first.unwrap_or_default());
            drop(files);
            match self.disk.remove(&name) {
                Ok(()) => tracing::info!(file = name, "old audit records are removed"),
                Err(error) => {
                    tracing::warn!(file = name, %error, "old audit records cannot be removed");
                }
            }
        }
    }

    /// The files, with their lengths.
    pub(crate) fn lengths(&self) -> Vec<(String, Length)> {
        let files = self.files();
        let last = files.all.last_key_value().filter(|_| files.open.is_some());
        let open = last.map(|(first, _)| *first);
        let length = |(first, file): (&u64, &File)| match Some(*first) == open {
            true => (name(*first), Length::AtLeast(file.bytes)),
            false => (name(*first), Length::Exactly(file.bytes)),
        };
        files.all.iter().map(length).collect()
    }

    /// A file is not what it was: from now on its records are missing.
    pub(crate) fn lose(&self, name: &str) -> io::Result<()> {
        let name = name.strip_prefix(AUDIT_DIRECTORY).and_then(|name| name.strip_prefix('/'));
        let _turn = self.turn();
        name.and_then(parse).map_or(Ok(()), |first| self.lose_file(first, "it has changed"))
    }

    fn lose_file(&self, first: u64, why: &str) -> io::Result<()> {
        {
            let mut files = self.files();
            files.all.remove(&first);
            if files.all.range(first..).next().is_none() {
                files.open = None;
            }
        }
        set_aside(&*self.disk, first, why)
    }

    /// Records from a number on, in order, about a megabyte of them. If some will not come any more, those behind them.
    ///
    /// # Errors
    /// Whatever the disk answers; [`io::ErrorKind::WouldBlock`]: these records are missing, and may come.
    pub fn read(&self, from: u64) -> io::Result<Vec<AuditRecord>> {
        let (first, file) = {
            let files = self.files();
            let at = files.all.range(..=from).next_back().filter(|(_, file)| from < file.end);
            let Some((first, file)) = at.or_else(|| files.all.range(from..).next()) else {
                return Ok(Vec::new());
            };
            if *first > from && *first > files.given_up {
                return Err(io::Error::new(io::ErrorKind::WouldBlock, "records are still missing"));
            }
            (*first, *file)
        };
        match self.read_file(first, file, from) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                // Other members have what was in it.
                tracing::error!(%error, "a file of audit records is damaged");
                self.lose(&name(first))?;
                Err(io::Error::new(io::ErrorKind::WouldBlock, error))
            }
            read => read,
        }
    }

    fn read_file(&self, first: u64, file: File, from: u64) -> io::Result<Vec<AuditRecord>> {
        let bytes = self.bytes(first, frame::HEADER_BYTES as u64..file.bytes)?;
        let damaged = |what| {
            let what = format!("{}: {what}", name(first));
            io::Error::new(io::ErrorKind::InvalidData, what)
        };
        let mut at = 0;
        for _ in first..from {
            at += frame::bytes_of(&bytes[at..]).ok_or_else(|| damaged(frame::SHORT))?;
        }
        let (mut records, end) = (Vec::new(), (at + frame::READ_BYTES).min(bytes.len()));
        while at < end {
            let (record, length) = frame::read_checked(&bytes[at..]).map_err(damaged)?;
            records.push(record);
            at += length;
        }
        Ok(records)
    }

    /// Number of the first record that can be of this time or later.
    pub fn first_since(&self, from_ms: u64) -> u64 {
        let files = self.files();
        let first = files.all.iter().find(|(_, file)| file.last_ms >= from_ms);
        first.map_or_else(|| files.next(), |(first, _)| *first)
    }

    /// Gives what is looked for in records before this number.
    ///
    /// # Errors
    /// Whatever the disk answers.
    pub fn search(&self, before: u64, search: &Search, newest: &mut Newest) -> io::Result<()> {
        let files = self.files().all.clone();
        if let Some((_, oldest)) = files.first_key_value().filter(|(first, _)| **first > 0) {
            newest.kept_since(oldest.first_ms);
        }
        for (first, file) in files.range(..before).rev() {
            if file.last_ms < newest.back_to_ms() {
                break;
            }
            if file.first_ms >= search.before_ms {
                continue;
            }
            let bytes = self.bytes(*first, frame::HEADER_BYTES as u64..file.bytes)?;
            let mut at = 0;
            while at < bytes.len() {
                let Ok((record, length, _)) = frame::read(&bytes[at..]) else {
                    self.lose(&name(*first))?;
                    break;
                };
                at += length;
                let AuditRecord { seq, at_ms, principal, key, .. } = record;
                if seq < before && search.wants(at_ms, principal, key, &record.action) {
                    newest.add(record.into());
                }
            }
        }
        Ok(())
    }

    fn bytes(&self, first: u64, range: Range<u64>) -> io::Result<Vec<u8>> {
        let file = self.disk.open(&name(first), OpenMode::Existing)?;
        let length = range.end.saturating_sub(range.start);
        let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
        file.read(range.start, &mut bytes)?;
        Ok(bytes)
    }

    /// Makes a file of records, durably.
    fn create(&self, records: &[AuditRecord]) -> io::Result<Arc<dyn StorageBackend>> {
        let (first, last) = (&records[0], &records[records.len() - 1]);
        let (name, unfinished) = (name(first.seq), unfinished(&name(first.seq)));
        if self.disk.exists(&unfinished)? {
            self.disk.remove(&unfinished)?;
        }
        let bytes = [frame::header(), frame::all(records)].concat();
        let file = self.disk.open(&unfinished, OpenMode::New)?;
        file.write(0, &bytes)?;
        self.synced(file.sync_data())?;
        self.disk.rename(&unfinished, &name)?;
        self.synced(self.disk.sync_dir(AUDIT_DIRECTORY))?;
        self.files().all.insert(first.seq, File::of(first, last, bytes.len() as u64));
        Ok(file.into())
    }

    fn turn(&self) -> MutexGuard<'_, ()> {
        self.writes.lock()
    }

    /// As for the journals of uses: what a sync that failed has lost cannot be told.
    fn synced(&self, result: Result<(), impl Into<io::Error>>) -> io::Result<()> {
        let result = result.map_err(Into::into);
        if let Err(error) = &result {
            self.fatal.raise(&format!("{AUDIT_DIRECTORY}: a sync failed: {error}"));
        }
        result
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.files.lock()
    }
}

impl Files {
    fn gap(&self, since_ms: u64) -> Option<Gap> {
        let mut all = self.all.iter().rev().peekable();
        while let Some((first, file)) = all.next() {
            let from = all.peek().map_or(0, |(_, before)| before.end);
            if file.first_ms < since_ms {
                return None;
            }
            if from < *first {
                return Some(Gap { records: from..*first, head: file.prev });
            }
        }
        None
    }

    fn next(&self) -> u64 {
        self.all.last_key_value().map_or(0, |(_, last)| last.end)
    }
}

impl File {
    fn of(first: &AuditRecord, last: &AuditRecord, bytes: u64) -> File {
        File {
            prev: first.prev,
            first_ms: first.at_ms,
            end: last.seq + 1,
            head: last.hash(),
            last_ms: last.at_ms,
            bytes,
        }
    }
}

/// Looks at the first and the last record of a file; `None`: they cannot be read.
fn look(disk: &dyn Disk, first: u64) -> io::Result<Option<File>> {
    let file = disk.open(&name(first), OpenMode::Existing)?;
    let length = file.len()?;
    let start = length.min(frame::READ_BYTES as u64);
    let mut bytes = vec![0; usize::try_from(start).map_err(io::Error::other)?];
    file.read(0, &mut bytes)?;
    let first_one = frame::check_header(&bytes).ok().and_then(|()| {
        frame::read_checked(&bytes[frame::HEADER_BYTES..]).ok().map(|(record, _)| record)
    });
    let last_one = frame::read_last(&*file, length)?;
    let both = first_one.zip(last_one).filter(|(one, last)| one.seq == first && last.seq >= first);
    Ok(both.map(|(one, last)| File::of(&one, &last, length)))
}

/// Reads the whole file, and cuts off what is no record of its chain.
fn go_on(disk: &dyn Disk, first: u64) -> io::Result<Option<(File, Arc<dyn StorageBackend>)>> {
    let file = disk.open(&name(first), OpenMode::Existing)?;
    let mut bytes = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
    file.read(0, &mut bytes)?;
    let (mut chain, mut ends) = (frame::Chain::new(&bytes, first, None), None);
    while let Ok(Some(record)) = chain.next() {
        let one = ends.map_or_else(|| record.clone(), |(one, _)| one);
        ends = Some((one, record));
    }
    let (Some((one, last)), whole) = (ends, chain.whole) else { return Ok(None) };
    if whole < bytes.len() {
        tracing::warn!(
            file = name(first),
            whole,
            cut_off = bytes.len() - whole,
            "the end of a file of audit records is cut off: the state has what was there"
        );
        file.set_len(whole as u64)?;
        file.sync_data()?;
    }
    Ok(Some((File::of(&one, &last, whole as u64), file.into())))
}

/// Gives a file a name that nobody reads, for whoever wants to know what has happened.
fn set_aside(disk: &dyn Disk, first: u64, why: &str) -> io::Result<()> {
    let name = name(first);
    if disk.exists(&name)? {
        tracing::error!(
            file = name,
            why,
            "a file of audit records now has a name that ends with .aside"
        );
        disk.rename(&name, &format!("{name}.aside"))?;
    }
    disk.sync_dir(AUDIT_DIRECTORY)
}

/// The file whose first record has this number.
fn name(first: u64) -> String {
    format!("{AUDIT_DIRECTORY}/changes-{first:012}")
}

fn parse(name: &str) -> Option<u64> {
    let first = name.strip_prefix("changes-")?.parse().ok()?;
    (self::name(first).strip_prefix(AUDIT_DIRECTORY)?.strip_prefix('/')? == name).then_some(first)
}
