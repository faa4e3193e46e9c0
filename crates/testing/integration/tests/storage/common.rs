//! Helpers shared by this crate's tests.

use std::future::Future;
use std::ops::Bound::Included;
use std::sync::Arc;

use conclave_core::state::digest::StateDigest;
use conclave_core::state::record_store::{MemoryRecords, Records, RecordsRead, Table};
use conclave_storage::{LogFile, OpenError, StateFile};
use conclave_testkit::{
    FatalErrorRecorder, ManualClock, SMALL_LOG, SeededRng, SimDisk, TaskSpawner,
};

/// Runs a test on one thread, writer task included, in virtual time.
pub fn run<T>(test: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(test)
}

pub fn open_log(disk: &SimDisk, fatal: &FatalErrorRecorder) -> Result<LogFile, OpenError> {
    LogFile::open(Arc::new(disk.clone()), &TaskSpawner, fatal.hook(), SMALL_LOG)
}

pub fn open_state(disk: &SimDisk, fatal: &FatalErrorRecorder) -> Result<StateFile, OpenError> {
    open_state_at(disk, fatal, Arc::new(ManualClock::default()))
}

pub fn open_state_at(
    disk: &SimDisk,
    fatal: &FatalErrorRecorder,
    clock: Arc<ManualClock>,
) -> Result<StateFile, OpenError> {
    StateFile::open(Arc::new(disk.clone()), clock, fatal.hook())
}

pub fn entry(text: &str) -> Arc<[u8]> {
    text.as_bytes().into()
}

/// Applies the pseudo-random changes of batch `number`, which depend only on that number.
pub fn apply_batch(records: &mut impl Records, number: u64) {
    let mut dice = SeededRng::new(number);
    for _ in 0..1 + dice.below(6) {
        let table = Table::ALL[dice.below(4) as usize];
        let key = format!("key-{}", dice.below(30));
        if dice.chance(30) {
            records.delete(table, key.as_bytes());
        } else {
            let length = if dice.chance(5) { 5_000 } else { dice.below(200) as usize };
            records.put(table, key.as_bytes(), dice.bytes(length));
        }
    }
    records.put(Table::Meta, b"newest", number.to_be_bytes().to_vec());
    let queues: [(Table, &[u8]); 3] = [
        (Table::Changes, &[]),
        (Table::OrderedRequests, &[1; 16]),
        (Table::OrderedRequests, &[2; 16]),
    ];
    for (table, queue) in queues {
        let key = |number: u64| [queue, &number.to_be_bytes()].concat();
        records.append(table, &key(number), dice.bytes(20), &mut StateDigest::default());
        let held = records.range(table, Included(queue), Included(&key(number)), usize::MAX);
        if dice.chance(20) {
            let (segment, mut digest) =
                (&held[..=dice.below(held.len() as u64) as usize], StateDigest::default());
            segment.iter().for_each(|(key, value)| digest.add(table, key, value));
            let (last, _) = segment.last().unwrap();
            records.drop_segment(table, last, digest);
            assert_eq!(records.get(table, last), None);
            let left = records.range(table, Included(queue), Included(&key(number)), usize::MAX);
            assert_eq!(left, held[segment.len()..]);
        }
    }
}

/// Commits batch `number` to the state file, storing the number in the `applied` metadata record.
pub fn commit_batch(state: &StateFile, number: u64) {
    let mut transaction = state.begin();
    apply_batch(&mut transaction, number);
    transaction.commit(&[("applied", number.to_be_bytes().to_vec())]);
}

/// The state after batches 1 to `number`.
pub fn model(number: u64) -> MemoryRecords {
    let mut records = MemoryRecords::default();
    (1..=number).for_each(|batch| apply_batch(&mut records, batch));
    records
}

/// Returns the number of the last batch applied to `state`, or 0 if there is none.
pub fn applied(state: &StateFile) -> u64 {
    let bytes = state.read().meta("applied");
    bytes.map_or(0, |bytes| u64::from_be_bytes(bytes.try_into().unwrap()))
}

/// Every record, in the order of a snapshot.
pub fn dump(records: &impl RecordsRead) -> Vec<(Table, Vec<u8>, Vec<u8>)> {
    use std::ops::Bound::Unbounded;
    let of = |table| {
        let records = records.range(table, Unbounded, Unbounded, usize::MAX);
        records.into_iter().map(move |(key, value)| (table, key, value))
    };
    Table::ALL.into_iter().flat_map(of).collect()
}
