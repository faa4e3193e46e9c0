//! The removal of a purged key's audit records.
//!
//! A removed record becomes a placeholder that keeps its hashes, so the chain continues across it. A placeholder's own
//! hash cannot be recomputed, which would let anyone remove a record, or alter those before a placeholder. A change
//! record therefore lists each run of placeholders in advance, with the hash that precedes the run.

use super::attributes::AuditFacts;
use super::model::JournalId;
use crate::machine::command_name::CommandName;
use minicbor::{Decode, Encode};

/// The action name of the change record that documents a removal.
pub const DROP_HISTORY: &str = CommandName::DropHistory.as_str();

/// The name of the attribute that lists the runs. It is too long to show to people.
pub const RUNS_FACT: &str = "runs";
pub(super) const LOG_FACT: &str = "log";
const COUNT_FACT: &str = "records";
/// The value of [`LOG_FACT`] for the control-plane log. A journal is written as `NODE/THREAD`.
pub(super) const CHANGES_LOG: &str = "changes";

/// Consecutive records of one audit log that are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RemovedRun {
    /// The sequence number of the first record.
    #[n(0)]
    pub first: u64,
    /// The number of records. Always 1 in the control-plane log, whose files end at different records on each node.
    #[n(1)]
    pub count: u64,
    /// The start of the hash of the record before the run. Matching 96 bits would take a second preimage.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub prev: [u8; 12],
}

impl RemovedRun {
    /// Creates the run of the single record `seq`, whose predecessor has the hash `prev`.
    pub fn at(seq: u64, prev: &[u8; 32]) -> Self {
        Self { first: seq, count: 1, prev: std::array::from_fn(|at| prev[at]) }
    }

    /// The sequence number after the run.
    pub fn end(&self) -> u64 {
        self.first.saturating_add(self.count)
    }

    fn text(&self) -> String {
        let prev = self.prev.iter().fold(0_u128, |number, byte| number << 8 | u128::from(*byte));
        format!("{}+{}:{prev:024x}", self.first, self.count)
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let (first, rest) = text.split_once('+')?;
        let (count, prev) = rest.split_once(':')?;
        let prev = *u128::from_str_radix(prev, 16).ok()?.to_be_bytes().last_chunk()?;
        Some(Self { first: first.parse().ok()?, count: count.parse().ok()?, prev })
    }
}

/// The records that a member removes from one audit log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RemovedRecords {
    /// The data-plane log; `None` for the control-plane log.
    #[n(0)]
    pub journal: Option<JournalId>,
    /// The runs, ascending.
    #[n(1)]
    pub runs: Vec<RemovedRun>,
}

impl RemovedRecords {
    pub(crate) fn facts(&self) -> AuditFacts {
        let Self { journal, runs } = self;

        let log = journal.map(|JournalId { node, worker }| format!("{node}/{worker}"));
        let count = runs.iter().map(|run| run.count).fold(0, u64::saturating_add);
        let runs: Vec<_> = runs.iter().map(RemovedRun::text).collect();
        AuditFacts::one(LOG_FACT, log.as_deref().unwrap_or(CHANGES_LOG))
            .and(COUNT_FACT, count)
            .and(RUNS_FACT, runs.join(","))
    }
}
