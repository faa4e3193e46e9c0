//! The history of a phase: a file with one JSON record per line.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use conclave_checker::history::{Action, KeyNo, Micros, Outcome, ShortLivedKeyAction};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::plan::{Control, Nemesis};
use crate::failure::{Failure, Result};

/// The reasons with which a node may turn a call away under faults, without having done anything.
const UNAVAILABLE: [&str; 7] = [
    "UNREACHABLE",
    "SEALED",
    "NO_QUORUM",
    "AUDIT_BLOCKED",
    "NOT_INITIALIZED",
    "DEADLINE_EXCEEDED",
    CLOCK_SKEW,
];
/// Stands for AWS's error for a signature whose date is far from the node's clock.
pub(super) const CLOCK_SKEW: &str = "CLOCK_SKEW";

/// One line of a history. Times are microseconds since its start, on one monotonic clock.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Record {
    Start {
        seed: u64,
        control: Option<Control>,
        is_upgrade: bool,
    },
    Call(Call),
    Fault(Fault),
    /// A rekey or a rotation of the wrapping key has completed, and the shares now have this epoch.
    Renewal {
        is_rekey: bool,
        epoch: u32,
    },
    /// The last fault has ended. Later calls are the final reads.
    Healed(Micros),
    /// The epochs of the sets of shares that unsealed the cluster after its final restart.
    Unsealing(Vec<u32>),
    Digest {
        node: u32,
        index: u64,
        digest: String,
    },
    /// The short-lived keys whose labels are in a node's files after it has attested all purges.
    Scan {
        node: u32,
        found: Vec<KeyNo>,
    },
    /// The result of `conclave audit verify` for a node's files.
    Audit {
        node: u32,
        problem: Option<String>,
    },
    /// A violation that was seen at once, such as a wrong plaintext or a node that stopped by itself.
    Finding(String),
    HarnessFailure(String),
    End,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Protocol {
    Grpc,
    Transit,
    Aws,
}

/// A client's call, with all its retries.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Call {
    pub(super) client: u32,
    /// 0 if the client fails over between all nodes.
    pub(super) node: u32,
    pub(super) protocol: Protocol,
    pub(super) invoked: Micros,
    pub(super) returned: Micros,
    pub(super) action: Action,
    /// One principal tries what needs two, so the call must have no effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) unapproved: bool,
    pub(super) outcome: Outcome,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Fault {
    pub(super) nemesis: Nemesis,
    pub(super) nodes: Vec<u32>,
    pub(super) detail: String,
    pub(super) begun: Micros,
    pub(super) ended: Micros,
}

/// Whether the cluster has served a call, be it with a refusal.
pub(super) fn is_answered(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Done(_) => true,
        Outcome::Refused(reason) => !UNAVAILABLE.contains(&reason.as_str()),
        Outcome::Unknown => false,
    }
}

/// A kind of successful call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Success {
    Change,
    Purge,
    UseAt(u32),
    UseOver(Protocol),
}

impl Call {
    pub(super) fn successes(&self) -> impl Iterator<Item = Success> {
        let kinds = match (&self.outcome, self.action) {
            (Outcome::Done(_), Action::Short(_, ShortLivedKeyAction::Purge)) => {
                [Some(Success::Purge), None]
            }
            (Outcome::Done(_), action) if action.is_mutation() => [Some(Success::Change), None],
            (Outcome::Done(_), action) if action.is_use() => {
                [Success::UseAt(self.node), Success::UseOver(self.protocol)].map(Some)
            }
            _ => [None; 2],
        };
        kinds.into_iter().flatten()
    }
}

/// Appends the records of all threads to a file.
pub(super) struct Recorder {
    start: Instant,
    answered: AtomicU64,
    /// When the latest successful call of each kind was invoked.
    successes: Mutex<BTreeMap<Success, Micros>>,
    /// Set if calls may be missing.
    is_incomplete: AtomicBool,
    file: Mutex<io::Result<BufWriter<File>>>,
}

impl Recorder {
    pub(super) fn create(path: &Path) -> Result<Self> {
        let file = Mutex::new(Ok(BufWriter::new(File::create(path)?)));
        Ok(Self {
            start: Instant::now(),
            answered: AtomicU64::new(0),
            successes: Mutex::default(),
            is_incomplete: AtomicBool::new(false),
            file,
        })
    }

    pub(super) fn now(&self) -> Micros {
        self.start.elapsed().as_micros() as Micros
    }

    pub(super) fn answered(&self) -> u64 {
        self.answered.load(Ordering::Relaxed)
    }

    pub(super) fn has_succeeded(&self, kind: Success, since: Micros) -> bool {
        self.successes.lock().get(&kind).is_some_and(|invoked| *invoked >= since)
    }

    /// Leaves the history without its end, so that it is not judged as if it were complete.
    pub(super) fn abandon(&self) {
        self.is_incomplete.store(true, Ordering::Relaxed);
    }

    pub(super) fn add(&self, record: &Record) {
        if let Record::Call(call) = record {
            self.answered.fetch_add(is_answered(&call.outcome).into(), Ordering::Relaxed);
            self.successes.lock().extend(call.successes().map(|kind| (kind, call.invoked)));
        }
        let mut file = self.file.lock();
        if let Ok(writer) = &mut *file
            && let Err(error) = serde_json::to_string(record)
                .map_err(io::Error::from)
                .and_then(|line| writeln!(writer, "{line}"))
        {
            *file = Err(error);
        }
    }

    pub(super) fn add_failure(&self, failure: Failure) {
        self.add(&match failure {
            Failure::Violation(text) => Record::Finding(text),
            Failure::Harness(text) => Record::HarnessFailure(text),
        });
    }

    /// Completes the file. Fails if any write has failed.
    pub(super) fn finish(self) -> Result<()> {
        if !self.is_incomplete.load(Ordering::Relaxed) {
            self.add(&Record::End);
        }
        Ok(self.file.into_inner()?.flush()?)
    }
}

/// Reads a history. A line that is no record ends it with a harness failure.
pub(super) fn read(path: &Path) -> Result<Vec<Record>> {
    let mut records = Vec::new();
    for (number, line) in (1..).zip(BufReader::new(File::open(path)?).split(b'\n')) {
        let line = line?;
        let problem = match serde_json::from_slice(&line) {
            _ if line.trim_ascii().is_empty() => continue,
            Ok(Record::Call(call)) if call.returned < call.invoked => {
                "the call returns before it is invoked".to_owned()
            }
            Ok(record)
                if records.is_empty() != matches!(record, Record::Start { .. })
                    || records.last() == Some(&Record::End) =>
            {
                "a history has one `start` at its beginning, and nothing after its `end`".to_owned()
            }
            Ok(record) => {
                records.push(record);
                continue;
            }
            Err(error) => error.to_string(),
        };
        records
            .push(Record::HarnessFailure(format!("line {number} is no valid record: {problem}")));
        break;
    }
    Ok(records)
}
