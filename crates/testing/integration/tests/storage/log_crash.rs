//! Crash tests of the Raft log: a power cut at every disk call, with unsynced writes lost, torn or kept. The recovered
//! log must equal the result of a prefix of the submitted operations, and that prefix must include every acknowledged
//! one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::storage::common::{entry, open_log, run};
use conclave_storage::{Disk, LOG_DIRECTORY, LogFailure, LogFile, MetaKey};
use conclave_testkit::{FatalErrorRecorder, SeededRng, SimDisk, scale};

const VOTE: MetaKey = MetaKey::new("vote");
const PURGED_ID: MetaKey = MetaKey::new("purged-id");
const NOTE: MetaKey = MetaKey::new("note");

/// One operation submitted to the log.
#[derive(Clone, Debug)]
enum LogTestStep {
    Append(Vec<(u64, Arc<[u8]>)>),
    Vote(Vec<u8>),
    Note(Vec<u8>),
    Truncate(Option<u64>),
    Purge(u64),
}

/// Reference model of the log's contents after a sequence of steps.
#[derive(Clone, Debug, Default, PartialEq)]
struct LogModel {
    entries: BTreeMap<u64, Arc<[u8]>>,
    purged: Option<u64>,
    meta: BTreeMap<&'static str, Vec<u8>>,
}

impl LogModel {
    fn perform(&mut self, step: &LogTestStep) {
        match step {
            LogTestStep::Append(entries) => self.entries.extend(entries.iter().cloned()),
            LogTestStep::Vote(value) => drop(self.meta.insert(VOTE.name(), value.clone())),
            LogTestStep::Note(value) => drop(self.meta.insert(NOTE.name(), value.clone())),
            LogTestStep::Truncate(last) => self.entries.retain(|index, _| Some(*index) <= *last),
            LogTestStep::Purge(last) => {
                self.entries.retain(|index, _| index > last);
                self.purged = Some(*last);
                self.meta.insert(PURGED_ID.name(), last.to_be_bytes().to_vec());
            }
        }
    }

    fn after(steps: &[LogTestStep]) -> LogModel {
        let mut model = LogModel::default();
        steps.iter().for_each(|step| model.perform(step));
        model
    }

    fn of(log: &LogFile) -> LogModel {
        let meta = [VOTE, PURGED_ID, NOTE].map(|key| (key.name(), log.meta(key)));
        LogModel {
            entries: log.entries(.., usize::MAX).into_iter().collect(),
            purged: log.purged_index(),
            meta: meta.into_iter().filter_map(|(name, value)| Some((name, value?))).collect(),
        }
    }

    fn next_step(&self, dice: &mut SeededRng) -> LogTestStep {
        let last = self.entries.keys().next_back().copied().or(self.purged);
        let next = last.map_or(0, |last| last + 1);
        match dice.below(20) {
            0 => {
                let behind = dice.below(self.entries.len() as u64 + 1);
                LogTestStep::Truncate(last.and_then(|last| last.checked_sub(behind)))
            }
            1 if next > 0 => {
                let behind = dice.below(self.entries.len() as u64 + 1);
                LogTestStep::Purge(next - 1 + dice.below(3) - behind.min(next - 1))
            }
            2 | 3 => LogTestStep::Vote(dice.bytes(20)),
            4..8 => LogTestStep::Note(dice.bytes(8)),
            _ => {
                let indexes = next..next + 1 + dice.below(5);
                let bytes = |dice: &mut SeededRng| {
                    let length = if dice.chance(5) { 9_000 } else { dice.below(300) };
                    dice.bytes(length as usize)
                };
                LogTestStep::Append(indexes.map(|index| (index, bytes(dice).into())).collect())
            }
        }
    }
}

/// Generates a valid pseudo-random sequence of `count` steps.
fn steps(seed: u64, count: usize) -> Vec<LogTestStep> {
    let (mut dice, mut model) = (SeededRng::new(seed), LogModel::default());
    let mut steps = Vec::new();
    while steps.len() < count {
        let step = model.next_step(&mut dice);
        if matches!(step, LogTestStep::Purge(last) if Some(last) <= model.purged) {
            continue;
        }
        model.perform(&step);
        steps.push(step);
    }
    steps
}

/// Runs the steps until one fails. Returns how many were submitted and how many were acknowledged.
async fn perform(log: &LogFile, steps: &[LogTestStep], first: usize) -> (usize, usize) {
    let acknowledged = Arc::new(AtomicUsize::new(first));
    for (at, step) in steps.iter().enumerate().skip(first) {
        let result = match step.clone() {
            LogTestStep::Append(entries) => {
                let acknowledged = acknowledged.clone();
                let done = move |result: Result<(), LogFailure>| {
                    if result.is_ok() {
                        acknowledged.fetch_max(at + 1, Ordering::SeqCst);
                    }
                };
                log.append(entries, Box::new(done))
            }
            LogTestStep::Note(value) => log.note_meta(NOTE, value),
            LogTestStep::Vote(value) => log.write_meta(vec![(VOTE, Some(value))]).await,
            LogTestStep::Truncate(last) => log.truncate_after(last).await,
            LogTestStep::Purge(last) => {
                let id = last.to_be_bytes().to_vec();
                log.purge_to(last, vec![(PURGED_ID, Some(id))]).await
            }
        };
        if at % 3 == 0 {
            // Yield occasionally so that the writer commits, which varies the size of group commits.
            tokio::task::yield_now().await;
        }
        let durable = !matches!(step, LogTestStep::Append(_) | LogTestStep::Note(_));
        match result {
            Ok(()) if durable => drop(acknowledged.fetch_max(at + 1, Ordering::SeqCst)),
            Ok(()) => {}
            Err(_) => return (at + 1, acknowledged.load(Ordering::SeqCst)),
        }
    }
    (steps.len(), acknowledged.load(Ordering::SeqCst))
}

/// Returns the length of the step prefix that the log matches: at least `acknowledged`, at most `asked`.
fn found(
    log: &LogFile,
    steps: &[LogTestStep],
    asked: usize,
    acknowledged: usize,
    context: &str,
) -> usize {
    let found = LogModel::of(log);
    let mut model = LogModel::after(&steps[..acknowledged]);
    for at in acknowledged..=asked {
        if at > acknowledged {
            model.perform(&steps[at - 1]);
        }
        if model == found {
            return at;
        }
    }
    panic!("{context}: not a state between step {acknowledged} and {asked}: {found:?}");
}

#[test]
fn a_crash_leaves_a_prefix_with_every_acknowledged_entry() {
    let (seed, count) = (2026, 450);
    let steps = steps(seed, count);
    let whole = run(async {
        let disk = SimDisk::default();
        let log = open_log(&disk, &FatalErrorRecorder::default()).unwrap();
        assert_eq!(perform(&log, &steps, 0).await.0, count);
        log.close().await.unwrap();
        disk.calls()
    });
    assert!(whole > 300, "only {whole} calls: the sweep would be short");
    let mut partial = 0;
    for stop in 1..=whole {
        for variant in 0..scale::pick(1, 8) {
            let context = format!("seed {seed}, stop at call {stop}, variant {variant}");
            run(async {
                let (disk, fatal) = (SimDisk::default(), FatalErrorRecorder::default());
                disk.stop_at_call(stop);
                let (asked, acknowledged) = match open_log(&disk, &fatal) {
                    Ok(log) => perform(&log, &steps, 0).await,
                    Err(_) => (0, 0),
                };
                let disk = disk.crash(stop * 1_000 + variant);
                let log = open_log(&disk, &FatalErrorRecorder::default())
                    .unwrap_or_else(|error| panic!("{context}: {error}"));
                let kept = found(&log, &steps, asked, acknowledged, &context);
                partial += usize::from(kept < asked);
                // The reopened log must accept the remaining steps.
                assert_eq!(perform(&log, &steps, kept).await.0, count, "{context}");
                log.close().await.unwrap();
                let log = open_log(&disk, &FatalErrorRecorder::default()).unwrap();
                assert_eq!(LogModel::of(&log), LogModel::after(&steps), "{context}");
            });
        }
    }
    assert!(partial > 10, "the sweep lost next to nothing: {partial}");
}

/// Cuts the power at the moment of an acknowledgement, and returns what the log holds after recovery.
async fn crash_at_an_acknowledgement(commit_delay: Duration) -> (Option<u64>, Option<Vec<u8>>) {
    let disk = SimDisk::default();
    disk.set_commit_delay(commit_delay);
    let log = open_log(&disk, &FatalErrorRecorder::default()).unwrap();
    log.append_synced(vec![(1, entry("one"))]).await.unwrap();
    assert_eq!(log.synced_index(), Some(1));
    log.write_meta(vec![(VOTE, Some(vec![9]))]).await.unwrap();
    assert_eq!(log.meta(VOTE), Some(vec![9]));
    let log = open_log(&disk.crash(1), &FatalErrorRecorder::default()).unwrap();
    (log.last_index(), log.meta(VOTE))
}

const DELAYS: [Duration; 2] = [Duration::ZERO, Duration::from_millis(5)];

#[test]
fn an_acknowledgement_comes_after_the_commit() {
    for delay in DELAYS {
        let found = run(crash_at_an_acknowledgement(delay));
        assert_eq!(found, (Some(1), Some(vec![9])), "{delay:?}");
    }
}

#[cfg(debug_assertions)]
#[test]
fn the_mutant_that_acknowledges_before_the_commit_is_caught() {
    use conclave_core::mutants::{Mutant, with};
    for delay in DELAYS {
        let found = with(Mutant::AckBeforeSync, || run(crash_at_an_acknowledgement(delay)));
        assert_eq!(found, (Some(1), None), "{delay:?}: the first commit came, the second did not");
    }
}

/// Cuts the power during a multi-block write, and returns whether recovery always yields intact entries.
fn a_torn_write_is_seen() -> bool {
    let large: Arc<[u8]> = vec![7; 40_000].into();
    (0..30).all(|seed| {
        run(async {
            let disk = SimDisk::default();
            let log = open_log(&disk, &FatalErrorRecorder::default()).unwrap();
            log.append_synced(vec![(1, entry("one"))]).await.unwrap();
            disk.stop_at_call(disk.calls() + 1);
            log.append_synced(vec![(2, large.clone())]).await.unwrap_err();
            let found = open_log(&disk.crash(seed), &FatalErrorRecorder::default()).unwrap();
            found.entry(1) == Some(entry("one"))
                && found.entry(2).is_none_or(|found| found == large)
        })
    })
}

#[test]
fn a_write_that_was_cut_off_is_no_entry() {
    assert!(a_torn_write_is_seen());
}

#[cfg(debug_assertions)]
#[test]
fn the_mutant_that_takes_a_torn_frame_for_a_whole_one_is_caught() {
    use conclave_core::mutants::{Mutant, with};
    assert!(!with(Mutant::TornFrame, a_torn_write_is_seen));
}

#[test]
fn a_second_crash_while_recovering_loses_nothing_either() {
    for seed in 0..scale::pick(30, 300) {
        run(async {
            let steps = steps(seed, 80);
            let mut dice = SeededRng::new(seed);
            let mut disk = SimDisk::default();
            let (mut asked, mut acknowledged) = (0, 0);
            for round in 0..6 {
                disk.stop_at_call(1 + dice.below(120));
                if let Ok(log) = open_log(&disk, &FatalErrorRecorder::default()) {
                    let context = format!("seed {seed}, round {round}");
                    let kept = found(&log, &steps, asked, acknowledged, &context);
                    (asked, acknowledged) = perform(&log, &steps, kept).await;
                }
                disk = disk.crash(dice.roll());
            }
            let log = open_log(&disk, &FatalErrorRecorder::default()).unwrap();
            found(&log, &steps, asked, acknowledged, &format!("seed {seed}, end"));
        });
    }
}

#[test]
fn a_failed_sync_stops_the_node_and_acknowledges_nothing_it_should_not() {
    let steps = steps(7, 250);
    let syncs = run(async {
        let disk = SimDisk::default();
        let log = open_log(&disk, &FatalErrorRecorder::default()).unwrap();
        perform(&log, &steps, 0).await;
        disk.syncs()
    });
    assert!(syncs > 50, "{syncs}");
    for first in 0..syncs {
        run(async {
            let context = format!("sync {first} fails");
            let (disk, fatal) = (SimDisk::default(), FatalErrorRecorder::default());
            disk.fail_syncs_from(first);
            let Ok(log) = open_log(&disk, &fatal) else {
                assert!(first < 10, "{context}: only the creation syncs before the writer runs");
                return;
            };
            let (asked, acknowledged) = perform(&log, &steps, 0).await;
            let later = log.write_meta(vec![(VOTE, Some(vec![1]))]).await;
            assert!(matches!(later, Err(LogFailure::Failed(_))), "{context}: {later:?}");
            let reason = fatal.reason().unwrap_or_else(|| panic!("{context}: nobody was told"));
            assert!(reason.contains("simulated I/O error in sync"), "{context}: {reason}");
            let log = open_log(&disk.crash(first), &FatalErrorRecorder::default()).unwrap();
            found(&log, &steps, asked, acknowledged, &context);
        });
    }
}

#[test]
fn the_same_seed_gives_the_same_bytes() {
    let bytes = || {
        run(async {
            let disk = SimDisk::default();
            let log = open_log(&disk, &FatalErrorRecorder::default()).unwrap();
            perform(&log, &steps(3, 60), 0).await;
            let disk = disk.crash(3);
            let names = disk.list(LOG_DIRECTORY).unwrap();
            let read = |name| disk.content(&format!("{LOG_DIRECTORY}/{name}")).unwrap();
            names.into_iter().map(read).collect::<Vec<_>>()
        })
    };
    assert!(bytes() == bytes(), "the log and the simulated disk are deterministic");
}
