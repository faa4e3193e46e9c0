//! Tests the data-plane audit log on real nodes: `kill -9` under load loses no record of a completed request, and the
//! hash chain continues after the restart.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use conclave_core::audit::journal::{
    AuditOutcome, DataPlaneRecord, JournalFrameError, LINK_BYTES, Operation, read_frame,
};
use conclave_harness::sdk::{ClusterConnector, NodeSession};
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Failure, Result, Scale, ensure, wait_until};

use crate::common::binary;

/// The size of a segment header in bytes; see docs/design/formats-audit.md.
const HEADER: usize = 180;
/// The number of connections: more than a node has workers, so that every worker's journal is written.
const CLIENTS: usize = 16;
/// The maximum plaintext size. The test identifies each request by the size of its plaintext.
const LONGEST: u64 = 60_000;

#[test]
fn kill_9_loses_no_record_of_an_answer() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    cluster.cli().ok(&["key", "create", "used"])?;
    let victim = cluster.wait_leader(&cluster.ids())?;
    // A node first writes its change records after a second. On a fast machine, the victim never runs for that long.
    let changes = cluster.node(victim).dir().join("data/audit/changes-000000000000");
    wait_until(Duration::from_secs(60), "the first change records", || {
        let has_records = fs::metadata(&changes).is_ok_and(|file| file.len() > 0);
        has_records.then_some(()).ok_or_else(|| format!("{} is missing", changes.display()))
    })?;

    let sizes = Arc::new(AtomicU64::new(1));
    let scale = Scale::from_env().map_err(Failure::harness)?;
    let (kills, before) = (scale.pick(3, 20), scale.pick(300, 5_000));
    let mut answered = Vec::new();
    for _ in 0..kills {
        let load = SizedEncryptLoad::start(&cluster, victim, &sizes)?;
        wait_until(Duration::from_secs(60), "answers", || match load.answers() {
            few if few < before => Err(few.to_string()),
            _ => Ok(()),
        })?;
        cluster.node(victim).kill9()?;
        answered.extend(load.stop()?);
        let recorded = encrypted(&records(cluster.node(victim).dir())?);
        // Sizes repeat after 60 000 operations, so count the occurrences of each size.
        let mut wanted = BTreeMap::<u64, usize>::new();
        answered.iter().for_each(|size| *wanted.entry(*size).or_default() += 1);
        let is_lost = |(size, count): &(&u64, &usize)| recorded.get(size).is_none_or(|r| r < count);
        let lost: Vec<_> = wanted.iter().filter(is_lost).collect();
        ensure(lost.is_empty(), || format!("answered and not recorded: {lost:?}"))?;
        let last = sizes.load(Ordering::SeqCst) - 1;
        let begun = |size: u64| last / LONGEST + u64::from((1..=last % LONGEST).contains(&size));
        let twice = recorded.iter().find(|(size, count)| **count as u64 > begun(**size));
        ensure(twice.is_none(), || format!("recorded twice: {twice:?}"))?;
        cluster.node(victim).start()?;
        cluster.unseal(victim)?;
    }
    a_stranger_is_recorded(&mut cluster, victim)?;
    for id in cluster.ids() {
        let folder = cluster.node(id).dir().join("data/audit");
        cluster.cli().ok(&["audit", "verify", &folder.to_string_lossy()])?;
    }
    Ok(())
}

/// Checks that a refused unauthenticated request leaves one audit record, which survives a graceful shutdown.
fn a_stranger_is_recorded(cluster: &mut Cluster, node: u32) -> Result<()> {
    let stranger = cluster.cli_bare(&[node]);
    stranger.refused(&["encrypt", "used"], 1, "UNAUTHENTICATED")?;
    cluster.node(node).terminate()?;
    let records = records(cluster.node(node).dir())?;
    let is_refused = |record: &&DataPlaneRecord| {
        record.verdict == AuditOutcome::Refused
            && record.reason.as_deref() == Some("UNAUTHENTICATED")
    };
    let refused = records.iter().flatten().filter(is_refused).count();
    ensure(refused == 1, || format!("{refused} records of one refused call"))
}

/// Clients that encrypt continuously on one node, using a different plaintext size for each request.
struct SizedEncryptLoad {
    stop: Arc<AtomicBool>,
    answered: Arc<Mutex<Vec<u64>>>,
    thread: JoinHandle<Result<()>>,
}

impl SizedEncryptLoad {
    fn start(cluster: &Cluster, node: u32, sizes: &Arc<AtomicU64>) -> Result<SizedEncryptLoad> {
        let stop = Arc::new(AtomicBool::new(false));
        let answered = Arc::new(Mutex::new(Vec::new()));
        let access = ClusterConnector::new(cluster, &[node]);
        let (stopping, seen, sizes) = (stop.clone(), answered.clone(), sizes.clone());
        let thread = thread::spawn(move || {
            let client = |session: NodeSession| {
                let (stopping, seen, sizes) = (&stopping, &seen, &sizes);
                async move {
                    while !stopping.load(Ordering::SeqCst) {
                        let size = sizes.fetch_add(1, Ordering::SeqCst);
                        let plaintext = vec![7; (size % LONGEST) as usize];
                        if session.encrypt("used", &plaintext).await.1.is_none() {
                            return;
                        }
                        seen.lock().push(size % LONGEST);
                    }
                }
            };
            block_on(async {
                let mut sessions = Vec::new();
                for _ in 0..CLIENTS {
                    sessions.extend(access.sessions(Duration::from_secs(3))?);
                }
                futures::future::join_all(sessions.into_iter().map(client)).await;
                Ok(())
            })
        });
        Ok(SizedEncryptLoad { stop, answered, thread })
    }

    fn answers(&self) -> usize {
        self.answered.lock().len()
    }

    /// Stops the clients and returns the plaintext sizes of all successful requests.
    fn stop(self) -> Result<Vec<u64>> {
        self.stop.store(true, Ordering::SeqCst);
        let joined = self.thread.join();
        joined.unwrap_or_else(|_| Err(Failure::harness("the load's thread panicked")))?;
        Ok(std::mem::take(&mut *self.answered.lock()))
    }
}

/// Counts the audit records of successful `Encrypt` requests by plaintext size.
fn encrypted(records: &[Vec<DataPlaneRecord>]) -> BTreeMap<u64, usize> {
    let mut sizes = BTreeMap::new();
    let done = |record: &&DataPlaneRecord| {
        let under_a_key = record.key.is_some() && record.version == Some(1);
        record.operation == Operation::Encrypt && record.verdict == AuditOutcome::Ok && under_a_key
    };
    for record in records.iter().flatten().filter(done) {
        *sizes.entry(record.bytes).or_default() += 1;
    }
    sizes
}

/// Reads the records of each audit segment of a stopped node, and checks that they are consecutive.
fn records(node: &Path) -> Result<Vec<Vec<DataPlaneRecord>>> {
    let mut names: Vec<_> = fs::read_dir(node.join("data/audit"))?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<std::io::Result<_>>()?;
    names.retain(|name| {
        name.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"uses-"))
    });
    names.sort();
    ensure(!names.is_empty(), || "there is no journal".to_owned())?;
    let mut all = Vec::new();
    for name in names {
        let mode = fs::metadata(&name)?.permissions().mode() & 0o777;
        ensure(mode == 0o600, || format!("{} has mode {mode:o}", name.display()))?;
        let bytes = fs::read(&name)?;
        let (mut at, mut records) = (HEADER, Vec::new());
        while at < bytes.len() {
            let frame = match read_frame(&bytes[at - LINK_BYTES..]) {
                Ok(frame) => frame,
                // A torn last write, whose responses were never sent. The next start truncates it.
                Err(JournalFrameError::Short) => break,
                Err(error) => {
                    return Err(Failure::violation(format!("{}: {error}", name.display())));
                }
            };
            ensure(frame.seq == records.len() as u64, || format!("a gap at {}", frame.seq))?;
            at += frame.bytes;
            records.push(frame.recorded);
        }
        all.push(records);
    }
    Ok(all)
}
