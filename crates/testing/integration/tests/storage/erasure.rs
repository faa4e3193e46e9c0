//! Tests that a crash at any point of a rewrite loses nothing.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use conclave_core::audit::AuditRecord;
use conclave_core::audit::journal::{DataPlaneLog, DataPlaneRecord, Operation};
use conclave_core::audit::removal::{RemovedRecords, RemovedRun};
use conclave_core::state::record_store::{Records, Table};
use conclave_storage::audit::removal::AuditFileId;
use conclave_storage::erasure::DoomedFiles;
use conclave_storage::{AuditLogFiles, JournalConfig, STATE_FILE, StateFile};
use conclave_testkit::{FatalErrorRecorder, ManualClock, SimDisk, scale};

use crate::storage::common::{applied, commit_batch, dump, model, open_state};
use crate::storage::control_audit::chain;

const SECRET: &[u8] = b"a secret that was deleted";
const BATCHES_BEFORE: u64 = 20;

/// Returns a state whose file has `SECRET` in a free page.
fn with_deleted_secret(disk: &SimDisk) -> StateFile {
    let state = open_state(disk, &FatalErrorRecorder::default()).unwrap();
    (1..=BATCHES_BEFORE).for_each(|batch| commit_batch(&state, batch));
    let mut transaction = state.begin();
    transaction.put(Table::Versions, b"secret", SECRET.repeat(2_000));
    transaction.commit(&[]);
    state.sync();
    let mut transaction = state.begin();
    transaction.delete(Table::Versions, b"secret");
    transaction.commit(&[]);
    state.sync();
    state
}

fn has_secret(disk: &SimDisk) -> bool {
    disk.content(STATE_FILE).unwrap().windows(SECRET.len()).any(|bytes| bytes == SECRET)
}

/// Rewrites the state while batches are committed and synced. `synced` is the last batch that a sync has acknowledged.
fn rewrite(state: &StateFile, synced: &mut u64) -> std::io::Result<()> {
    let (mut rewrite, mut batch) = (state.begin_rewrite()?, applied(state));
    while rewrite.copy_batch()? {
        batch += 1;
        commit_batch(state, batch);
        if batch.is_multiple_of(5) {
            state.sync();
            *synced = batch;
        }
    }
    let replaced = rewrite.try_switch()?.unwrap();
    replaced.try_close().ok().unwrap().overwrite()?;
    commit_batch(state, batch + 1);
    state.sync();
    *synced = batch + 1;
    Ok(())
}

#[cfg(debug_assertions)]
#[test]
fn a_copy_that_misses_concurrent_changes_is_noticed() {
    use conclave_core::mutants::{self, Mutant};
    let is_whole = || {
        let state = with_deleted_secret(&SimDisk::default());
        rewrite(&state, &mut 0).unwrap();
        dump(&state.read()) == dump(&model(applied(&state)))
    };
    assert!(is_whole());
    assert!(!mutants::with(Mutant::RewriteMissesChanges, is_whole));
}

#[test]
fn a_crash_at_any_call_of_a_rewrite_loses_nothing() {
    let disk = SimDisk::default();
    let state = with_deleted_secret(&disk);
    let first = disk.calls();
    assert!(has_secret(&disk));
    rewrite(&state, &mut 0).unwrap();
    assert!(!has_secret(&disk) && disk.calls() > first + 100);
    for stop in first + 1..=disk.calls() + 1 {
        for variant in 0..scale::pick(1, 8) {
            let (disk, mut synced) = (SimDisk::default(), BATCHES_BEFORE);
            let state = with_deleted_secret(&disk);
            disk.stop_at_call(stop);
            let result = catch_unwind(AssertUnwindSafe(|| rewrite(&state, &mut synced)));
            let disk = disk.crash(stop * 10 + variant);
            let state = open_state(&disk, &FatalErrorRecorder::default()).unwrap();
            assert!(applied(&state) >= synced, "call {stop}");
            assert_eq!(dump(&state.read()), dump(&model(applied(&state))), "call {stop}");
            assert_eq!(disk.names(), [STATE_FILE], "call {stop}");
            assert!(!(matches!(result, Ok(Ok(()))) && has_secret(&disk)), "call {stop}");
        }
    }
}

#[test]
fn a_full_disk_fails_the_rewrite_but_not_the_state() {
    let disk = SimDisk::default();
    let state = with_deleted_secret(&disk);
    let mut copy = state.begin_rewrite().unwrap();
    disk.set_full(true);
    assert!((0..1_000).any(|_| copy.copy_batch().is_err()));
    drop(copy);
    assert_eq!(disk.names(), [STATE_FILE]);
    disk.set_full(false);
    rewrite(&state, &mut 0).unwrap();
    assert_eq!(dump(&state.read()), dump(&model(applied(&state))));
}

#[test]
fn the_progress_of_a_copy_and_of_an_overwrite_ends_at_its_total() {
    let disk = SimDisk::default();
    let state = with_deleted_secret(&disk);
    let mut copy = state.begin_rewrite().unwrap();
    let records = dump(&state.read()).len() as u64;
    assert_eq!(copy.progress(), (0, records));
    while copy.copy_batch().unwrap() {}
    assert_eq!(copy.progress(), (records, records));

    let old = copy.try_switch().unwrap().unwrap().try_close().ok().unwrap();
    let (mut files, mut reports) = (DoomedFiles::new(vec![old]).unwrap(), Vec::new());
    while !files.is_done() {
        reports.push(files.overwrite_part().unwrap());
    }
    let &(done, total) = reports.last().unwrap();
    assert!(done == total && total > 0 && reports.is_sorted_by(|a, b| a.0 < b.0), "{reports:?}");
}

fn open_audit(disk: &SimDisk) -> AuditLogFiles {
    let config = JournalConfig {
        cluster: "test".to_owned(),
        node: 1,
        member: 1,
        workers: 1..=1,
        records_copies: false,
        keep_bytes: 1 << 30,
        answers_wait: false,
    };
    let (clock, fatal) = (Arc::new(ManualClock::default()), FatalErrorRecorder::default());
    AuditLogFiles::open(Arc::new(disk.clone()), clock, config, fatal.hook()).unwrap()
}

#[test]
fn a_crash_while_audit_records_are_removed_loses_no_other_record() {
    let records = chain(20);
    let changes = RemovedRecords { journal: None, runs: vec![RemovedRun::at(7, &records[7].prev)] };
    let uses = RemovedRecords {
        journal: None,
        runs: vec![RemovedRun { count: 3, ..RemovedRun::at(2, &[0; 32]) }],
    };
    let mut is_done = false;
    for calls in 1.. {
        let disk = SimDisk::default();
        let files = open_audit(&disk);
        files.changes.append(&records).unwrap();
        files.uses.all()[0]
            .append(&vec![DataPlaneRecord::of_copy(Operation::Call, 1, 1, 1); 10])
            .unwrap();
        files.uses.sync();
        let files = open_audit(&disk);
        let segment = files.all_files()[1];
        disk.stop_at_call(disk.calls() + calls);
        let remove = || {
            files
                .remove_records(AuditFileId::Changes(0), &changes)
                .and_then(|_| files.remove_records(segment, &uses))
        };
        let result = catch_unwind(AssertUnwindSafe(remove));
        let files = open_audit(&disk.crash(calls));
        let found = files.changes.read(0).unwrap();
        let hashes =
            |records: &[AuditRecord]| records.iter().map(AuditRecord::hash).collect::<Vec<_>>();
        assert_eq!(hashes(&found), hashes(&records), "call {calls}");
        assert_eq!(files.uses.ends()[0].records, 10, "call {calls}");
        if is_done {
            return assert!(found[7].is_removed() && calls > 8);
        }
        is_done = matches!(result, Ok(Ok(_)));
    }
}
