//! Benchmarks for a node's state file and log file.

use std::sync::Arc;

use conclave_core::machine::apply::apply;
use conclave_core::state::record_store::{Records, Table};
use conclave_raft::adapter::types::LogPayload;
use conclave_storage::{LogFile, LogOptions, StateFile};

use super::fixture::BenchmarkFixture;
use super::state_machine::{expect_done, key_toggles};
use super::{BenchmarkEnvironment, BenchmarkMeter};
use conclave_testkit::{FatalErrorRecorder, ManualClock};

/// Measures applying a command in a state file transaction, which is committed but not synced.
pub(super) fn switch(
    subject: &BenchmarkFixture,
    world: BenchmarkEnvironment,
    meter: &mut impl BenchmarkMeter,
) {
    let state = empty_state(world);
    let mut machine = subject.machine();
    let mut fill = state.begin();
    for (table, key, value) in machine.records.iter() {
        fill.put(table, key, value.to_vec());
    }
    fill.commit(&[]);
    meter.meter(key_toggles(subject), |entry| {
        machine.index += 1;
        let mut transaction = state.begin();
        let (applied, _) = apply(&mut transaction, &mut machine.digest, machine.index, &entry);
        expect_done(&applied);
        transaction.commit(&[("applied", machine.index.to_le_bytes().to_vec())]);
    });
}

/// Measures queue-like writes to the state file and a sync, as audit records, events and idempotency keys cause.
pub(super) fn queue(world: BenchmarkEnvironment, meter: &mut impl BenchmarkMeter) {
    const LENGTH: u64 = 1_000;
    let (state, mut numbers) = (empty_state(world), LENGTH..);
    meter.meter(
        || (),
        |()| {
            for _ in 0..16 {
                let mut transaction = state.begin();
                for number in numbers.by_ref().take(16) {
                    transaction.insert(Table::Audit, &number.to_be_bytes(), vec![7; 120]);
                    transaction.replace(Table::Audit, &(number - LENGTH).to_be_bytes(), None);
                }
                transaction.commit(&[]);
            }
            state.sync();
        },
    );
}

fn empty_state(world: BenchmarkEnvironment) -> StateFile {
    let clock = Arc::new(ManualClock::default());
    StateFile::open(world.disk, clock, FatalErrorRecorder::default().hook()).expect("an empty disk")
}

/// Encodes `payload` the way `conclave_core::codec` encodes stored values.
fn bytes_of(payload: &LogPayload) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(256);
    minicbor::encode(payload, &mut bytes).expect("memory takes all");
    bytes
}

/// Measures encoding a log entry.
pub(super) fn encode(subject: &BenchmarkFixture, meter: &mut impl BenchmarkMeter) {
    let mut next_toggle = key_toggles(subject);
    let prepare = || LogPayload::command(next_toggle());
    meter.meter(prepare, |payload| bytes_of(&payload));
}

/// Measures appending one entry to the log and syncing it.
pub(super) fn append(
    subject: &BenchmarkFixture,
    world: &BenchmarkEnvironment,
    meter: &mut impl BenchmarkMeter,
) {
    let BenchmarkEnvironment { disk, spawner } = world;
    let mut next_toggle = key_toggles(subject);
    let mut next = 0;
    let mut prepare = || {
        next += 1;
        let payload = LogPayload::command(next_toggle());
        vec![(next, Arc::<[u8]>::from(bytes_of(&payload)))]
    };
    let options = LogOptions::default();
    let log = subject.runtime.block_on(async {
        LogFile::open(disk.clone(), &**spawner, FatalErrorRecorder::default().hook(), options)
    });
    let log = log.expect("an empty disk");
    meter.meter(&mut prepare, |entries| {
        subject.runtime.block_on(log.append_synced(entries)).expect("the disk is sound");
    });
    subject.runtime.block_on(log.close()).expect("the disk is sound");
}
