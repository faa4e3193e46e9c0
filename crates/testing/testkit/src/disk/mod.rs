//! An in-memory disk with fault injection: lost and torn unsynced writes, full disk, I/O errors and latency.

mod inode;
mod sparse;
#[cfg(test)]
mod tests;
mod tracer;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use conclave_storage::{Disk, LogOptions, OpenMode};
use redb::{BackendError, StorageBackend};

use crate::seeded_rng::SeededRng;
use crate::trace::Trace;
use inode::{FileChange, Inode};
use sparse::SparseBytes;
use tracer::{DiskTracer, TracedDiskOp};

/// Log options with small segments and a small cache, so that segments roll over often and most reads hit the disk.
pub const SMALL_LOG: LogOptions = LogOptions { segment_bytes: 64 * 1024, in_memory: 8, salt: 1 };

/// A simulated data directory. Clones share the same state.
///
/// A write becomes durable when its file is synced, and a directory entry when its directory is synced.
/// [`SimDisk::crash`] uses a seed to decide which unsynced writes survive, whole or in part, and fences the disk: every
/// later call through an old handle fails, as if the process were dead. Nothing depends on time or thread scheduling,
/// so a seed determines the outcome.
#[derive(Clone)]
pub struct SimDisk {
    state: Arc<Mutex<SimDiskState>>,
}

#[derive(Clone, Default)]
struct SimDiskState {
    files: Vec<Inode>,
    /// The current directory entries, from full path to file number.
    names: BTreeMap<String, usize>,
    /// The directory entries that have been synced and are certain to survive a crash.
    durable_names: BTreeMap<String, usize>,
    /// Changes to directory entries since the last sync of their directory, in order.
    pending_names: Vec<DirEntryChange>,
    calls: u64,
    writes: u64,
    syncs: u64,
    crash_at: Option<u64>,
    fail_writes_from: Option<u64>,
    fail_syncs_from: Option<u64>,
    full: bool,
    fenced: bool,
    commit_delay: Duration,
    watch: Option<DiskTracer>,
}

#[derive(Clone)]
struct DirEntryChange {
    name: String,
    /// The file that the name refers to after the change, or `None` if the name was removed.
    file: Option<usize>,
    /// Changes with the same group number, such as the two halves of a rename, survive a crash atomically.
    group: u64,
}

impl Default for SimDisk {
    fn default() -> Self {
        SimDisk { state: Arc::new(Mutex::new(SimDiskState::default())) }
    }
}

impl SimDisk {
    /// Simulates a crash: loses, tears or keeps each unsynced change according to `seed`, and fences this disk. Returns
    /// the disk that the next process sees, which has the same delay and trace but has free space and no injected
    /// errors.
    pub fn crash(&self, seed: u64) -> SimDisk {
        let mut old = self.state();
        old.fenced = true;
        let mut dice = SeededRng::new(seed);
        let names = old.surviving_names(&mut dice);
        let (mut files, mut kept) = (Vec::new(), 0);
        for file in &old.files {
            let (survivor, bytes) = file.survivor(&mut dice);
            files.push(survivor);
            kept += bytes;
        }
        free_nameless(&mut files, &names);
        let state = SimDiskState {
            files,
            durable_names: names.clone(),
            names,
            commit_delay: old.commit_delay,
            watch: old.watch.take(),
            ..SimDiskState::default()
        };
        state.note(None, TracedDiskOp::Crash { kept }, true);
        SimDisk { state: Arc::new(Mutex::new(state)) }
    }

    /// Simulates a process exit or `kill -9`: fences this disk, and returns the disk that the next process sees, with all data
    /// whether synced or not.
    pub fn hand_over(&self) -> SimDisk {
        let mut old = self.state();
        let next =
            SimDiskState { watch: old.watch.take(), crash_at: None, fenced: false, ..old.clone() };
        old.fenced = true;
        SimDisk { state: Arc::new(Mutex::new(next)) }
    }

    /// Returns an independent, untraced copy of this disk, including its unsynced changes.
    pub fn copy(&self) -> SimDisk {
        let state = SimDiskState { watch: None, ..self.state().clone() };
        SimDisk { state: Arc::new(Mutex::new(state)) }
    }

    /// Records every later mutating call in `trace`, including after a crash: its kind, location and data, and whether
    /// it succeeded.
    pub fn watch(&self, trace: Trace, node: u32) {
        self.state().watch = Some(DiskTracer { trace, node });
    }

    /// Returns the number of mutating calls so far: writes, resizes, syncs and directory changes.
    pub fn calls(&self) -> u64 {
        self.state().calls
    }

    /// Makes the mutating call with this number and all later calls fail, as if the machine had stopped there. Follow
    /// it with [`SimDisk::crash`].
    pub fn stop_at_call(&self, call: u64) {
        self.state().crash_at = Some(call);
    }

    /// Number of writes of bytes to files so far.
    pub fn writes(&self) -> u64 {
        self.state().writes
    }

    /// Makes file write number `write` (counting from 0) and all later writes fail with an I/O error and change
    /// nothing. Resizes, syncs and directory changes still work.
    pub fn fail_writes_from(&self, write: u64) {
        self.state().fail_writes_from = Some(write);
    }

    /// Number of syncs of files so far.
    pub fn syncs(&self) -> u64 {
        self.state().syncs
    }

    /// Makes file sync number `sync` (counting from 0) and all later syncs fail, leaving their data unsynced.
    pub fn fail_syncs_from(&self, sync: u64) {
        self.state().fail_syncs_from = Some(sync);
    }

    /// Makes the disk full, or frees its space again.
    ///
    /// As on a file system with sparse files and in-place writes (ext4, XFS), blocks are allocated when first written.
    /// On a full disk, a write succeeds for blocks that are already allocated and fails with `StorageFull` at the first
    /// that is not, leaving the earlier part written. Extending a file succeeds because a hole needs no space, so the
    /// error appears only at the write. Directory changes and syncs need no space either.
    pub fn set_full(&self, full: bool) {
        self.state().full = full;
    }

    /// Returns whether the disk is full or set to fail syncs.
    pub fn is_faulty(&self) -> bool {
        let state = self.state();
        state.full || state.fail_syncs_from.is_some()
    }

    /// Sets how long the log writer waits before a commit, in simulated time.
    pub fn set_commit_delay(&self, delay: Duration) {
        self.state().commit_delay = delay;
    }

    /// Returns the current content of a file, including unsynced writes.
    pub fn content(&self, name: &str) -> Option<Vec<u8>> {
        let state = self.state();
        state.names.get(name).map(|&file| state.files[file].current.to_vec())
    }

    /// Returns the paths of all files.
    pub fn names(&self) -> Vec<String> {
        self.state().names.keys().cloned().collect()
    }

    /// Returns the number of unsynced writes and resizes of a file, which a crash could lose, or `None` if there is no
    /// such file.
    pub fn unsynced(&self, name: &str) -> Option<usize> {
        let state = self.state();
        state.names.get(name).map(|&file| state.files[file].pending.len())
    }

    /// Durably modifies a file's bytes without going through the disk API, to simulate bit rot or truncation.
    pub fn tamper(&self, name: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let mut state = self.state();
        let file = *state.names.get(name).unwrap_or_else(|| panic!("no file {name}"));
        let mut bytes = state.files[file].current.to_vec();
        change(&mut bytes);
        state.files[file] = Inode::synced(SparseBytes::from_bytes(bytes));
    }

    fn state(&self) -> MutexGuard<'_, SimDiskState> {
        self.state.lock().unwrap()
    }
}

impl Disk for SimDisk {
    fn open(&self, name: &str, mode: OpenMode) -> io::Result<Box<dyn StorageBackend>> {
        let mut state = self.state();
        state.reading()?;
        let known = state.names.get(name).copied();
        let file = match (mode, known) {
            (OpenMode::Existing, Some(file)) => file,
            (OpenMode::Existing, None) => return Err(io::ErrorKind::NotFound.into()),
            (OpenMode::New, Some(_)) => return Err(io::ErrorKind::AlreadyExists.into()),
            (OpenMode::New, None) => {
                let file = state.files.len();
                state.calling(Some(file), TracedDiskOp::Create(name), |state| {
                    state.files.push(Inode::default());
                    state.change_names(&[(name, Some(file))]);
                    Ok(())
                })?;
                file
            }
        };
        Ok(Box::new(SimFile { disk: self.clone(), file }))
    }

    fn exists(&self, name: &str) -> io::Result<bool> {
        let state = self.state();
        state.reading()?;
        Ok(state.names.contains_key(name))
    }

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        let state = self.state();
        state.reading()?;
        let inside = state.names.keys().filter(|name| directory_of(name) == directory);
        Ok(inside.map(|name| name.rsplit('/').next().unwrap_or(name).to_owned()).collect())
    }

    fn make_directory(&self, _name: &str) -> io::Result<()> {
        self.state().reading()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.state();
        let file = state.names.get(from).copied();
        state.calling(file, TracedDiskOp::Rename { from, to }, |state| {
            let file = file.ok_or(io::ErrorKind::NotFound)?;
            state.change_names(&[(from, None), (to, Some(file))]);
            Ok(())
        })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.state();
        let file = state.names.get(name).copied();
        state.calling(file, TracedDiskOp::Remove(name), |state| {
            file.ok_or(io::ErrorKind::NotFound)?;
            state.change_names(&[(name, None)]);
            Ok(())
        })
    }

    fn sync_dir(&self, directory: &str) -> io::Result<()> {
        self.state().calling(None, TracedDiskOp::SyncDirectory(directory), |state| {
            state.sync_names(directory);
            Ok(())
        })
    }

    fn commit_delay(&self) -> Duration {
        self.state().commit_delay
    }
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimDisk").field("calls", &self.calls()).finish()
    }
}

/// An open file.
#[derive(Debug)]
struct SimFile {
    disk: SimDisk,
    file: usize,
}

impl StorageBackend for SimFile {
    fn len(&self) -> Result<u64, BackendError> {
        let state = self.disk.state();
        state.reading()?;
        Ok(state.files[self.file].current.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let state = self.disk.state();
        state.reading()?;
        let whole = state.files[self.file].current.read(offset as usize, out);
        whole.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof).into())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.disk.state().calling(Some(self.file), TracedDiskOp::Length(len), |state| {
            state.files[self.file].change(FileChange::Length(len as usize));
            Ok(())
        })?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self
            .disk
            .state()
            .calling(Some(self.file), TracedDiskOp::Sync, |state| state.sync(self.file))?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut state = self.disk.state();
        state.reading()?;
        let result = state.write(self.file, offset as usize, data);
        state.note(Some(self.file), TracedDiskOp::Write { offset, data }, result.is_ok());
        Ok(result?)
    }
}

impl SimDiskState {
    fn reading(&self) -> io::Result<()> {
        if self.fenced { Err(io::Error::other("simulated crash")) } else { Ok(()) }
    }

    /// Counts a mutating call, and fails if the simulated machine stops at this call.
    fn writing(&mut self) -> io::Result<()> {
        self.calls += 1;
        self.fenced = self.crash_at.is_some_and(|call| self.calls >= call);
        self.reading()
    }

    /// Runs and traces a mutating call other than a write. Calls on a fenced disk fail and are not traced.
    fn calling(
        &mut self,
        file: Option<usize>,
        call: TracedDiskOp<'_>,
        act: impl FnOnce(&mut SimDiskState) -> io::Result<()>,
    ) -> io::Result<()> {
        self.reading()?;
        let result = self.writing().and_then(|()| act(self));
        self.note(file, call, result.is_ok());
        result
    }

    fn note(&self, file: Option<usize>, call: TracedDiskOp<'_>, succeeded: bool) {
        if let Some(watch) = &self.watch {
            watch.note(file, call, succeeded);
        }
    }

    fn write(&mut self, file: usize, offset: usize, data: &[u8]) -> io::Result<()> {
        // A write that is in flight when the machine stops may still survive, whole or torn.
        let going_on = self.writing();
        self.writes += 1;
        if self.fail_writes_from.is_some_and(|first| self.writes > first) {
            return Err(io::Error::other("simulated I/O error in write"));
        }
        let inode = &mut self.files[file];
        let room = if self.full { inode.current.room(offset, data.len()) } else { data.len() };
        if room > 0 {
            inode.change(FileChange::Write { offset, data: data[..room].into() });
        }
        going_on?;
        if room < data.len() { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    fn sync(&mut self, file: usize) -> io::Result<()> {
        self.syncs += 1;
        if self.fail_syncs_from.is_some_and(|first| self.syncs > first) {
            return Err(io::Error::other("simulated I/O error in sync"));
        }
        self.files[file].sync();
        Ok(())
    }

    fn sync_names(&mut self, directory: &str) {
        for change in std::mem::take(&mut self.pending_names) {
            if directory_of(&change.name) == directory {
                apply(&mut self.durable_names, &change);
            } else {
                self.pending_names.push(change);
            }
        }
    }

    fn change_names(&mut self, changes: &[(&str, Option<usize>)]) {
        for (name, file) in changes {
            let change =
                DirEntryChange { name: (*name).to_owned(), file: *file, group: self.calls };
            apply(&mut self.names, &change);
            self.pending_names.push(change);
        }
    }

    /// Returns the directory entries after a crash. As in a journaling file system, a prefix of the changes survives.
    fn surviving_names(&self, dice: &mut SeededRng) -> BTreeMap<String, usize> {
        let mut names = self.durable_names.clone();
        let kept = dice.below(self.pending_names.len() as u64 + 1) as usize;
        let last_group = self.pending_names[..kept].last().map(|change| change.group);
        let whole = self.pending_names.iter().enumerate();
        whole
            .filter(|(at, change)| *at < kept || Some(change.group) == last_group)
            .for_each(|(_, change)| apply(&mut names, change));
        names
    }
}

/// Frees the content of files that have no directory entry. File numbers stay unchanged.
fn free_nameless(files: &mut [Inode], names: &BTreeMap<String, usize>) {
    for (number, file) in files.iter_mut().enumerate() {
        if !names.values().any(|&named| named == number) {
            *file = Inode::default();
        }
    }
}

fn apply(names: &mut BTreeMap<String, usize>, change: &DirEntryChange) {
    match change.file {
        Some(file) => names.insert(change.name.clone(), file),
        None => names.remove(&change.name),
    };
}

fn directory_of(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(directory, _)| directory)
}
