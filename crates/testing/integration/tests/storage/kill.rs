//! A real process on a real directory, killed with SIGKILL at random moments and started again.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::storage::common::{applied, commit_batch, dump, model, run};
use conclave_storage::{
    DirectoryLock, FsDisk, LogFile, MetaKey, StateFile, ThreadSpawner, write_small_file_atomically,
};
use conclave_testkit::{FatalErrorRecorder, ManualClock, SMALL_LOG, SeededRng, TaskSpawner, scale};

/// Environment variable that passes the data directory to the child process.
const DIRECTORY: &str = "CONCLAVE_STORAGE_KILL_DIRECTORY";

/// Environment variable that passes the RNG seed to the child process.
const CHILD_SEED: &str = "CONCLAVE_STORAGE_KILL_SEED";

const VOTE: MetaKey = MetaKey::new("vote");

fn bytes_of(index: u64) -> Arc<[u8]> {
    let mut dice = SeededRng::new(index);
    let length = if dice.chance(2) { 20_000 } else { dice.below(500) };
    dice.bytes(length as usize).into()
}

// The vote and the small file have counters of their own, because a kill or a truncation can lower the log's last index.
fn stored_vote(log: &LogFile) -> Option<u64> {
    log.meta(VOTE).map(|bytes| u64::from_be_bytes(bytes.try_into().unwrap()))
}

fn stored_file_version(disk: &FsDisk) -> Option<u64> {
    let file = conclave_storage::read_small_file(disk, "node.json").unwrap();
    file.map(|bytes| String::from_utf8(bytes).unwrap().parse().unwrap())
}

fn acknowledge(what: &str, number: u64) {
    // Use a single write, so that the line reaches the pipe whole or not at all.
    let line = format!("\nack {what} {number}\n");
    std::io::stdout().write_all(line.as_bytes()).unwrap();
}

/// The child's workload until it is killed: pipelined appends, votes, purges, rewrites of the log's tail, state commits
/// and syncs, and replacements of a small file.
#[test]
fn child() {
    let Ok(directory) = std::env::var(DIRECTORY) else { return };
    let _lock = DirectoryLock::acquire(Path::new(&directory)).unwrap();
    let disk = Arc::new(FsDisk::open(&directory).unwrap());
    let fatal = FatalErrorRecorder::default();
    let log = LogFile::open(disk.clone(), &ThreadSpawner, fatal.hook(), SMALL_LOG).unwrap();
    let clock = Arc::new(ManualClock::default());
    let state = StateFile::open(disk.clone(), clock, fatal.hook()).unwrap();
    let mut dice = SeededRng::new(std::env::var(CHILD_SEED).unwrap().parse().unwrap());
    run(async {
        loop {
            let next = log.last_index().or(log.purged_index()).map_or(0, |last| last + 1);
            let last = next + dice.below(4);
            let entries = (next..=last).map(|index| (index, bytes_of(index))).collect();
            let done = move |result: Result<(), _>| {
                result.unwrap();
                acknowledge("entry", last);
            };
            log.append(entries, Box::new(done)).unwrap();
            match dice.below(40) {
                0 => {
                    let vote = stored_vote(&log).unwrap_or(0) + 1;
                    log.write_meta(vec![(VOTE, Some(vote.to_be_bytes().to_vec()))]).await.unwrap();
                    acknowledge("vote", vote);
                }
                1 => log.purge_to(last.saturating_sub(500), Vec::new()).await.unwrap(),
                2 => {
                    // Wait for all in-flight appends, so that none is acknowledged after the truncation.
                    log.write_meta(Vec::new()).await.unwrap();
                    let kept = last.saturating_sub(dice.below(3));
                    acknowledge("truncation", kept);
                    log.truncate_after(Some(kept)).await.unwrap();
                }
                3..6 => commit_batch(&state, applied(&state) + 1),
                6 => {
                    let committed = applied(&state);
                    state.sync();
                    acknowledge("state", committed);
                }
                7 => {
                    let version = stored_file_version(&disk).unwrap_or(0) + 1;
                    let text = format!("{version:020}");
                    write_small_file_atomically(&*disk, "node.json", text.as_bytes()).unwrap();
                    acknowledge("file", version);
                }
                _ => {}
            }
        }
    });
}

/// The highest numbers that the killed processes acknowledged.
#[derive(Debug, Default)]
struct AcknowledgedWrites {
    entry: Option<u64>,
    vote: Option<u64>,
    state: Option<u64>,
    file: Option<u64>,
}

impl AcknowledgedWrites {
    fn note(&mut self, line: &str) -> bool {
        let Some((what, number)) = line.strip_prefix("ack ").and_then(|rest| rest.split_once(' '))
        else {
            return false;
        };
        let number: u64 = number.parse().unwrap();
        let slot = match what {
            "truncation" => {
                self.entry = self.entry.min(Some(number));
                return true;
            }
            "entry" => &mut self.entry,
            "vote" => &mut self.vote,
            "state" => &mut self.state,
            "file" => &mut self.file,
            other => panic!("unknown acknowledgement {other}"),
        };
        *slot = (*slot).max(Some(number));
        true
    }

    /// Runs a child process, kills it after `lines` acknowledgements, and records everything it acknowledged.
    fn run_and_kill(&mut self, directory: &Path, lines: u64, seed: u64) {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["storage::kill::child", "--exact", "--nocapture", "--test-threads=1"])
            .env(DIRECTORY, directory)
            .env(CHILD_SEED, seed.to_string())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut left = lines;
        for line in BufReader::new(child.stdout.take().unwrap()).lines() {
            left = left.saturating_sub(u64::from(self.note(&line.unwrap())));
            if left == 0 {
                // SIGKILL; what is in the pipe already is still read below.
                child.kill().unwrap();
            }
        }
        assert!(!child.wait().unwrap().success());
        assert_eq!(left, 0, "the child ended by itself");
    }
}

fn verify(directory: &Path, acknowledged: &AcknowledgedWrites, context: &str) {
    let disk = Arc::new(FsDisk::open(directory).unwrap());
    let fatal = FatalErrorRecorder::default();
    let clock = Arc::new(ManualClock::default());
    run(async {
        let log = LogFile::open(disk.clone(), &TaskSpawner, fatal.hook(), SMALL_LOG).unwrap();
        assert!(log.last_index() >= acknowledged.entry, "{context}: {:?}", log.last_index());
        let first = log.first_index().unwrap_or_default();
        for (at, (index, entry)) in (first..).zip(log.entries(.., usize::MAX)) {
            assert_eq!(index, at, "{context}: a hole");
            assert!(entry == bytes_of(index), "{context}: entry {index}");
        }
        let vote = stored_vote(&log);
        assert!(vote >= acknowledged.vote, "{context}: {vote:?}");
        log.close().await.unwrap();
    });
    let state = StateFile::open(disk.clone(), clock, fatal.hook()).unwrap();
    let found = applied(&state);
    assert!(Some(found) >= acknowledged.state, "{context}: {found}");
    assert!(
        dump(&state.read()) == dump(&model(found)),
        "{context}: not the state of batch {found}"
    );
    let file = stored_file_version(&disk);
    assert!(file >= acknowledged.file, "{context}: {file:?}");
    assert_eq!(fatal.reason(), None);
}

#[test]
fn nothing_acknowledged_is_lost_by_sigkill() {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let seed = std::env::var("CONCLAVE_TEST_SEED")
        .map_or(now.as_nanos() as u64, |seed| seed.parse().unwrap());
    // Bypass the test runner's output capture, so that the seed is always printed.
    writeln!(std::io::stderr(), "CONCLAVE_TEST_SEED={seed}").unwrap();
    let mut dice = SeededRng::new(seed);
    for directory_number in 0..scale::pick(3, 25) {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("data");
        FsDisk::open(&directory).unwrap();
        let mut acknowledged = AcknowledgedWrites::default();
        for kill in 0..scale::pick(8, 20) {
            let lines = 1 + dice.below(800);
            acknowledged.run_and_kill(&directory, lines, dice.roll());
            let context =
                format!("seed {seed}, directory {directory_number}, kill {kill}: {acknowledged:?}");
            verify(&directory, &acknowledged, &context);
        }
        assert!(acknowledged.vote.is_some() && acknowledged.state.is_some(), "{acknowledged:?}");
    }
}
