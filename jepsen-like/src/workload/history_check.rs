//! Checks a recovered cluster against a history: every acknowledged change was applied exactly once.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};

use super::expected_state::{AcknowledgedKeyChanges, ExpectedKeyState, expectations};
use crate::failure::{Failure, Result, ensure};
use crate::history::{History, ObservedKey, Outcome};
use crate::sdk::{ClusterConnector, NodeSession};
use crate::wait::wait_until_async;

/// Time allowed for a recovered cluster to respond.
const ANSWERS_WITHIN: Duration = Duration::from_secs(30);
/// Number of keys checked concurrently. Keys are independent, and the cluster batches concurrent retries.
const KEYS_AT_ONCE: usize = 32;

/// Counts from checking a history against the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryCheckCounts {
    /// Number of keys checked.
    pub keys: usize,
    /// Number of acknowledged changes, all of which were found.
    pub acknowledged: usize,
    /// Number of changes with an unknown outcome that had taken effect.
    pub unknown_happened: usize,
    /// Number of changes with an unknown outcome that had not taken effect.
    pub unknown_not_happened: usize,
}

impl HistoryCheckCounts {
    /// All changes whose outcome was unknown when the load ended.
    pub fn unknown(&self) -> usize {
        self.unknown_happened + self.unknown_not_happened
    }

    /// Returns the sum of both sets of counts.
    pub fn plus(self, other: HistoryCheckCounts) -> HistoryCheckCounts {
        HistoryCheckCounts {
            keys: self.keys + other.keys,
            acknowledged: self.acknowledged + other.acknowledged,
            unknown_happened: self.unknown_happened + other.unknown_happened,
            unknown_not_happened: self.unknown_not_happened + other.unknown_not_happened,
        }
    }
}

/// Compares every key in `history` with the cluster, retries every change with its original request id, and compares
/// again. `prefix` is the alias prefix of all of the workload's keys.
pub async fn settle(
    access: &ClusterConnector,
    history: &History,
    prefix: &str,
) -> Result<HistoryCheckCounts> {
    let sessions = access.sessions(Duration::from_secs(20))?;
    let expected = expectations(&history.events())?;
    let checks =
        expected.iter().zip(sessions.iter().cycle()).map(|((alias, key), session)| async move {
            let checked = check_key(session, alias, key).await;
            checked.map_err(|failure| failure.context(format!("key {alias}, {key:?}")))
        });
    let tallies: Vec<HistoryCheckCounts> =
        stream::iter(checks).buffered(KEYS_AT_ONCE).try_collect().await?;
    let tally = tallies.into_iter().fold(HistoryCheckCounts::default(), HistoryCheckCounts::plus);
    no_other_keys(&sessions[0], &expected, prefix).await?;
    Ok(tally)
}

async fn check_key(
    session: &NodeSession,
    alias: &str,
    expected: &AcknowledgedKeyChanges,
) -> Result<HistoryCheckCounts> {
    let found = read(session, alias).await?;
    let happened = compare(found.as_ref(), expected)?;
    let mut tally = HistoryCheckCounts {
        keys: 1,
        acknowledged: expected.acknowledged.len(),
        ..HistoryCheckCounts::default()
    };
    if let Some((op, request_id)) = expected.pending {
        if happened {
            tally.unknown_happened += 1;
        } else {
            tally.unknown_not_happened += 1;
        }
        let outcome = session.change(op, alias, request_id).await;
        match &outcome {
            Outcome::Changed(key) if key.replayed == happened => {}
            _ => {
                return Err(Failure::violation(format!(
                    "the repeat of an unknown change that had{} happened: {outcome:?}",
                    if happened { "" } else { " not" }
                )));
            }
        }
    }
    for (op, request_id, index) in &expected.acknowledged {
        let outcome = session.change(*op, alias, *request_id).await;
        match &outcome {
            Outcome::Changed(key) if key.replayed && key.log_index == *index => {}
            _ => {
                return Err(Failure::violation(format!(
                    "the repeat of {op:?} acknowledged at {index} is no replay: {outcome:?}"
                )));
            }
        }
    }
    let after = read(session, alias).await?;
    check_shape(after.as_ref(), expected.with_pending(), expected)
        .map_err(|failure| failure.context("after all repeats"))?;
    Ok(tally)
}

/// Returns whether the pending change took effect, or a violation if the key matches neither possibility.
fn compare(found: Option<&ObservedKey>, expected: &AcknowledgedKeyChanges) -> Result<bool> {
    let without = check_shape(found, expected.certain(), expected);
    if expected.pending.is_none() {
        return without.map(|()| true);
    }
    match (without, check_shape(found, expected.with_pending(), expected)) {
        (Ok(()), _) => Ok(false),
        (_, Ok(())) => Ok(true),
        (Err(one), Err(other)) => Err(Failure::violation(format!("neither {one} nor {other}"))),
    }
}

fn check_shape(
    found: Option<&ObservedKey>,
    shape: Option<ExpectedKeyState>,
    expected: &AcknowledgedKeyChanges,
) -> Result<()> {
    let (key, shape) = match (found, shape) {
        (None, None) => return Ok(()),
        (Some(key), Some(shape)) => (key, shape),
        (found, shape) => {
            return Err(Failure::violation(format!("expected {shape:?}, found {found:?}")));
        }
    };
    // The latest response gives the revision after all acknowledged changes; add one for a pending change.
    let revision = expected
        .newest
        .as_ref()
        .map(|newest| newest.revision + shape.changes - expected.acknowledged.len() as u64);
    let versions: Vec<u32> = (1..=shape.primary_version).collect();
    let same = key.enabled == shape.enabled
        && key.primary_version == shape.primary_version
        && key.versions == versions
        && revision.is_none_or(|revision| key.revision == revision);
    ensure(same, || format!("expected {shape:?} at revision {revision:?}, found {key:?}"))
}

/// Checks that each of the workload's keys exists exactly once, and that no other key has its prefix.
async fn no_other_keys(
    session: &NodeSession,
    expected: &BTreeMap<String, AcknowledgedKeyChanges>,
    prefix: &str,
) -> Result<()> {
    let aliases = session.aliases().await.map_err(Failure::violation)?;
    let stem = format!("{prefix}-");
    let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
    for alias in aliases.iter().filter(|alias| alias.starts_with(&stem)) {
        *seen.entry(alias).or_default() += 1;
    }
    for (alias, times) in &seen {
        ensure(*times == 1, || format!("alias {alias} belongs to {times} keys"))?;
    }
    // After the retries, every pending change has taken effect.
    let asked: Vec<&str> = expected
        .iter()
        .filter(|(_, expectation)| expectation.with_pending().is_some())
        .map(|(alias, _)| alias.as_str())
        .collect();
    let there: Vec<&str> = seen.into_keys().collect();
    ensure(asked == there, || format!("keys asked for: {asked:?}; keys there: {there:?}"))
}

async fn read(session: &NodeSession, alias: &str) -> Result<Option<ObservedKey>> {
    wait_until_async(ANSWERS_WITHIN, &format!("key {alias} readable"), || session.key(alias)).await
}
