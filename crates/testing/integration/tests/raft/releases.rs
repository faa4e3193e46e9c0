//! Applying the log of an earlier release gives the state that this release computed from it. During a
//! rolling upgrade both builds apply the same entries, and their digests must agree.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use conclave_core::machine::apply::{apply, note_membership};
use conclave_core::membership::actual;
use conclave_core::state::digest::StateDigest;
use conclave_core::state::record_store::{MemoryRecords, RecordsRead, Table};
use conclave_core::state::{MEMBERSHIP, State};
use conclave_raft::adapter::codec;
use conclave_raft::adapter::types::{LogEntry, LogPayload};
use conclave_storage::{FsDisk, LOG_DIRECTORY, LogFile, LogOptions, StateFile, ThreadSpawner};
use conclave_testkit::{FatalErrorRecorder, ManualClock};
use openraft::EntryPayload;

use crate::raft::archive::unpack;

const RELEASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/releases");
/// Where each archive may have a log from its first entry, with the matching state. Erasure passes purge the log, so the
/// releases that have them keep a copy in `whole-log`. A killed node's state lags behind its log.
const WHOLE_LOGS: [(&str, &[&str]); 2] =
    [("clean.tar.gz", &["whole-log", "node-1/data"]), ("killed.tar.gz", &["whole-log"])];

#[tokio::test]
async fn the_log_of_a_release_replays_to_its_state() {
    let mut replayed = 0;
    let releases = fs::read_dir(RELEASES).unwrap().map(|entry| entry.unwrap().path());
    for release in releases.filter(|path| path.is_dir()) {
        for (archive, folders) in WHOLE_LOGS {
            let unpacked = tempfile::tempdir().unwrap();
            unpack(&release.join(archive), unpacked.path()).unwrap();
            let mut folders = folders.iter().map(|folder| unpacked.path().join(folder));
            // Data format 1 uses a different log format, which only the migration reads.
            if let Some(data) = folders.find(|folder| folder.join(LOG_DIRECTORY).exists()) {
                let (stored, computed) = digests(&data).await;
                assert_eq!(stored, computed, "{}/{archive}", release.display());
                replayed += 1;
            }
        }
    }
    // One log of 54ea8e5, and two of each later release.
    assert!(replayed >= 3, "only {replayed} logs were replayed");
}

/// The digest of the state file, and that of the whole log applied to an empty state.
async fn digests(data: &Path) -> (StateDigest, StateDigest) {
    let (disk, fatal) = (Arc::new(FsDisk::open(data).unwrap()), FatalErrorRecorder::default());
    let options = LogOptions::default();
    let log = LogFile::open(disk.clone(), &ThreadSpawner, fatal.hook(), options).unwrap();
    let clock = Arc::new(ManualClock::default());
    let state = StateFile::open(disk, clock, fatal.hook()).unwrap().read();

    let (mut records, mut digest) = (MemoryRecords::default(), StateDigest::default());
    for (index, bytes) in log.read(.., usize::MAX).await {
        let entry: LogEntry = codec::decode(&bytes).unwrap();
        if let EntryPayload::Normal(LogPayload::Command(entry)) = entry.payload {
            apply(&mut records, &mut digest, index, &entry);
            // Commands read the members, which never change in these logs.
            actual::record(
                &mut records,
                &mut digest,
                State(&state).actual_members().unwrap_or_default(),
            );
        }
    }
    // The applier writes Raft's membership and its hash outside of `apply`.
    let membership = state.get(Table::Meta, MEMBERSHIP).unwrap();
    note_membership(&mut records, &mut digest, membership[..].try_into().unwrap());
    log.close().await.unwrap();
    assert_eq!(fatal.reason(), None);
    (StateDigest::of(&state), digest)
}
