//! The scrub reads every record of the state. Reading verifies each record's checksum, and recomputing the state digest
//! detects missing records.
//!
//! The scrub reads in batches, each from the latest state, because a long read transaction pins every page freed in the
//! meantime. If a record that is already in the digest changes between batches, its old value is subtracted and its new
//! value added.

use super::applied::read_applied;
use super::backlog::Backlog;
use conclave_core::digest::{StateDigest, Touched};
use conclave_core::records::{RecordsRead, Table};
use conclave_storage::{FatalHook, Lost, Priority, ReadTxn, Spawner, StateFile};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::io;
use std::ops::Bound;
use std::sync::Arc;

/// Records read per scrub batch, which takes a few milliseconds.
const PORTION: usize = 1_000;

/// Tracks the records that the applier has changed since the scrub's previous batch.
#[derive(Default)]
pub(crate) struct Changes {
    since: Mutex<Since>,
    /// Held by the running scrub. Two concurrent scrubs would each miss the changes that the other consumed.
    turn: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Default)]
pub(super) enum Since {
    /// No scrub is running, so changes are not tracked.
    #[default]
    Nothing,
    /// The tables and keys of the changed records.
    Records(BTreeSet<(Table, Vec<u8>)>),
    /// All records may have changed, because a snapshot was installed.
    Everything,
}

impl Changes {
    /// Locks the change set. The applier holds the lock while committing, so that the scrub sees a new state and its
    /// changes together or not at all.
    pub(super) fn lock(&self) -> MutexGuard<'_, Since> {
        self.since.lock()
    }

    /// Returns a view of the latest state and the changes since the previous call.
    fn take(&self, state: &StateFile) -> (ReadTxn, Since) {
        let mut since = self.lock();
        let changed = std::mem::replace(&mut *since, Since::Records(BTreeSet::new()));
        (state.read(), changed)
    }
}

impl Since {
    pub(super) fn changed(&mut self, touched: &[Touched]) {
        if let Since::Records(records) = self {
            records.extend(touched.iter().map(|touched| (touched.table, touched.key.clone())));
        }
    }

    pub(super) fn replaced(&mut self) {
        if !matches!(self, Since::Nothing) {
            *self = Since::Everything;
        }
    }
}

/// A scrub in progress: the digest computed so far and the scan position.
pub(crate) struct Scrub {
    state: StateFile,
    changes: Arc<Changes>,
    view: ReadTxn,
    sum: StateDigest,
    /// Number of tables fully scanned, in the order of `Table::ALL`.
    tables: usize,
    /// The last key scanned in the current table.
    last: Option<Vec<u8>>,
}

impl Scrub {
    pub(crate) fn begin(state: StateFile, changes: Arc<Changes>) -> Scrub {
        let (view, _) = changes.take(&state);
        Scrub { state, changes, view, sum: StateDigest::default(), tables: 0, last: None }
    }

    /// Adds the next batch of records to the digest. Returns true once all tables have been scanned.
    pub(crate) fn step(&mut self) -> bool {
        let Some(table) = Table::ALL.get(self.tables) else { return true };
        let from = self.last.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let portion = self.view.range(*table, from, Bound::Unbounded, PORTION);
        for (key, value) in &portion {
            self.sum.add(*table, key, value);
        }
        let is_whole = portion.len() < PORTION;
        self.tables += usize::from(is_whole);
        self.last = portion.into_iter().next_back().map(|(key, _)| key).filter(|_| !is_whole);
        self.follow();
        false
    }

    /// Switches to the latest state, and corrects the digest for scanned records that have changed.
    fn follow(&mut self) {
        let (view, since) = self.changes.take(&self.state);
        let before = std::mem::replace(&mut self.view, view);
        match since {
            Since::Records(records) => {
                for (table, key) in records {
                    if self.has_added(table, &key) {
                        before.get(table, &key).inspect(|old| self.sum.subtract(table, &key, old));
                        self.view.get(table, &key).inspect(|new| self.sum.add(table, &key, new));
                    }
                }
            }
            Since::Nothing | Since::Everything => {
                (self.sum, self.tables, self.last) = (StateDigest::default(), 0, None);
            }
        }
    }

    fn has_added(&self, table: Table, key: &[u8]) -> bool {
        match Table::ALL.iter().position(|other| *other == table) {
            Some(place) if place == self.tables => {
                self.last.as_deref().is_some_and(|last| key <= last)
            }
            place => place < Some(self.tables),
        }
    }

    /// After the last batch, returns a description of the damage if the computed and stored digests differ.
    pub(crate) fn difference(&self) -> io::Result<Option<String>> {
        let applied = read_applied(&self.view)?;
        let (found, expected) = (self.sum, applied.digest);
        Ok((found != expected).then(|| {
            format!(
                "STATE_DAMAGED: the records of the state add up to {found}, not to {expected}, after log \
                 index {:?}. The member stops, the others go on. Check its disk, keep its data directory \
                 for analysis and do not start it again",
                applied.index()
            )
        }))
    }
}

impl Drop for Scrub {
    fn drop(&mut self) {
        *self.changes.lock() = Since::Nothing;
    }
}

/// Runs a scrub to completion, or returns `None` if the member stops first. The scrub restarts after any period of
/// catching up, because tracking that many changes would take CPU time from applying them.
async fn add_up(state: StateFile, changes: Arc<Changes>, mut backlog: Backlog) -> Option<Scrub> {
    loop {
        let mut scrub = Scrub::begin(state.clone(), changes.clone());
        while !backlog.goes_first() {
            if scrub.step() {
                return Some(scrub);
            }
            tokio::task::yield_now().await;
        }
        drop(scrub);
        if !backlog.wait().await {
            return None;
        }
    }
}

/// Starts a scrub on a background thread, concurrently with writes. A damaged state stops the node.
pub(crate) fn scrub(
    state: StateFile,
    changes: Arc<Changes>,
    backlog: Backlog,
    spawner: &dyn Spawner,
    fatal: FatalHook,
) {
    let Ok(turn) = changes.turn.clone().try_lock_owned() else {
        return tracing::warn!("the last scrub of the state is still running; check the disk");
    };
    let work = async move {
        let _turn = turn;
        let Some(scrub) = add_up(state, changes, backlog).await else { return };
        match scrub.difference() {
            Ok(None) => tracing::debug!("the state was scrubbed"),
            Ok(Some(damage)) => fatal.raise_lost(Lost::State, &damage),
            Err(error) => fatal.raise(&format!("the state cannot be read: {error}")),
        }
    };
    let spawned = spawner.spawn("scrub", Priority::Background, Box::pin(work));
    if let Err(error) = spawned {
        tracing::warn!(%error, "the state was not scrubbed; the next turn tries again");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::backlog::{LONG, PATIENCE};
    use conclave_core::records::Records;
    use conclave_storage::LogFile;
    use conclave_testkit::{Dice, FatalLog, ManualClock, SMALL_LOG, SimDisk, TaskSpawner};
    use futures::poll;
    use std::time::Duration;

    /// Makes random changes to records and reports them to the scrub, as the applier does.
    fn change(state: &StateFile, changes: &Changes, digest: &mut StateDigest, dice: &mut Dice) {
        let (mut batch, mut touched) = (state.begin(), Vec::new());
        for _ in 0..dice.below(50) {
            let table = Table::ALL[dice.below(4) as usize];
            let key = dice.below(5_000).to_be_bytes().to_vec();
            if let Some(old) = batch.get(table, &key) {
                digest.subtract(table, &key, &old);
            }
            if dice.chance(30) {
                batch.delete(table, &key);
            } else {
                let value = dice.bytes(8);
                digest.add(table, &key, &value);
                batch.put(table, &key, value);
            }
            touched.push(Touched { table, key });
        }
        let mut since = changes.lock();
        batch.commit(&[]);
        since.changed(&touched);
    }

    #[test]
    fn a_state_that_changes_meanwhile_adds_up() {
        for seed in 0..50 {
            let (mut dice, mut digest) = (Dice::new(seed), StateDigest::default());
            let clock = Arc::new(ManualClock::default());
            let disk = Arc::new(SimDisk::default());
            let state = StateFile::open(disk, clock, FatalLog::default().hook()).unwrap();
            let changes = Arc::new(Changes::default());
            let mut work =
                |times| (0..times).for_each(|_| change(&state, &changes, &mut digest, &mut dice));
            work(300);
            let mut scrub = Scrub::begin(state.clone(), changes.clone());
            while !scrub.step() {
                work(2);
                if seed % 5 == 0 {
                    state.sync();
                }
            }
            // Pick up the changes made after the last batch, which the scrub's view does not include yet.
            scrub.follow();
            assert_eq!(scrub.sum, digest, "seed {seed}");
            assert_eq!(digest, StateDigest::of(&state.read()));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_scrub_waits_for_a_member_that_catches_up_but_not_for_ever() {
        assert_eq!(waited_by_a_scrub(LONG).await, Duration::ZERO);
        assert_eq!(waited_by_a_scrub(0).await, PATIENCE);
    }

    /// Returns how long a scrub takes if a long backlog appears and is applied up to `applied_in_the_end`.
    async fn waited_by_a_scrub(applied_in_the_end: u64) -> Duration {
        let begun = tokio::time::Instant::now();
        let (disk, fatal) = (Arc::new(SimDisk::default()), FatalLog::default());
        let clock = Arc::new(ManualClock::default());
        let state = StateFile::open(disk.clone(), clock, fatal.hook()).unwrap();
        let log = LogFile::open(disk, &TaskSpawner, fatal.hook(), SMALL_LOG).unwrap();
        let (apply, applied) = tokio::sync::watch::channel(None);
        let (changes, mut digest) = (Arc::new(Changes::default()), StateDigest::default());
        let is_following = || matches!(*changes.lock(), Since::Records(_));
        let backlog = Backlog::new(log.clone(), applied, Arc::default());
        let mut scrub = std::pin::pin!(add_up(state.clone(), changes.clone(), backlog));
        assert!(poll!(&mut scrub).is_pending() && is_following());

        log.append_synced((0..=LONG).map(|index| (index, Arc::from([7]))).collect()).await.unwrap();
        for index in [0, LONG / 2] {
            apply.send_replace(Some(index));
            assert!(poll!(&mut scrub).is_pending() && !is_following(), "at {index}");
            change(&state, &changes, &mut digest, &mut Dice::new(index));
        }
        apply.send_replace(Some(applied_in_the_end));
        let scrub = tokio::time::timeout(2 * PATIENCE, scrub).await.expect("it waits for ever");
        assert_eq!(scrub.unwrap().sum, digest);
        begun.elapsed()
    }

    /// A single read transaction for the whole scrub would pin every page overwritten in the meantime.
    #[test]
    fn the_file_does_not_grow_with_what_changes_meanwhile() {
        let (disk, clock) = (Arc::new(SimDisk::default()), Arc::new(ManualClock::default()));
        let state = StateFile::open(disk.clone(), clock, FatalLog::default().hook()).unwrap();
        let changes = Arc::new(Changes::default());
        let overwrite = || {
            let mut batch = state.begin();
            for key in 0..2_000_u32 {
                batch.put(Table::Keys, &key.to_be_bytes(), vec![0; 500]);
            }
            batch.commit(&[]);
            state.sync();
            disk.content("state.redb").unwrap().len()
        };
        let before = (0..5).map(|_| overwrite()).max().unwrap();
        let mut scrub = Scrub::begin(state.clone(), changes);
        let mut after = 0;
        while !scrub.step() {
            after = overwrite();
        }
        assert!(after <= 2 * before, "{before} bytes have become {after}");
    }
}
