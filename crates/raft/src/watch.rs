//! Watching over a running member: syncs the state at intervals, compares the replicas' states,
//! remembers what the leader learns of the others, and ends the process when consensus has stopped by
//! itself.

use crate::machine::{self, Arrived, Raft, mismatch};
use crate::node::Inner;
use crate::types::{Metrics, Payload};
use crate::upgrade::raise_feature_level;
use conclave_core::digest::StateDigest;
use conclave_core::mutants::Mutant;
use conclave_core::replica::NodeReport;
use conclave_storage::Lost;
use futures::future::join_all;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::MissedTickBehavior;

/// The state is synced this often while entries are applied.
const STATE_SYNC_INTERVAL: Duration = Duration::from_secs(3);
/// Files of the log that are kept, 256 MiB: commands that come one by one take up a block each.
const LOG_SEGMENTS: u64 = 16;
/// The leader looks this often whether the feature level can be raised …
const LEVEL_INTERVAL: Duration = Duration::from_secs(1);
/// … and at first after this, then twice that, and so on: a new cluster has all features at once.
const FIRST_LEVEL_PAUSE: Duration = Duration::from_millis(50);
/// The leader has the states compared this often while entries are applied …
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// … and at the latest after this many entries.
const CHECK_AFTER_ENTRIES: u64 = 1_000;

/// How long a voter has to tell its digest.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The whole state is read this often, and at the start: rot is found before it is needed.
const SCRUB_INTERVAL: Duration = Duration::from_secs(6 * 3_600);

/// Watches until the member stops.
pub(crate) async fn watch_over(inner: Arc<Inner>, raft: Raft) {
    // What consensus reports of its work. The whole is reported after every message, news or not.
    let mut news = raft.data_metrics();
    let mut sync = tokio::time::interval(STATE_SYNC_INTERVAL);
    sync.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut check = tokio::time::interval(CHECK_INTERVAL);
    check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut level = tokio::time::interval(LEVEL_INTERVAL);
    level.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut scrub = tokio::time::interval(SCRUB_INTERVAL);
    scrub.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut checked = 0;
    let mut led = false;
    let mut pause = LEVEL_INTERVAL;
    let mut doubted = inner.digests.doubted();
    loop {
        tokio::select! {
            Ok(()) = doubted.changed() => {
                let index = *doubted.borrow_and_update();
                tokio::spawn(settle_doubt(inner.clone(), index.unwrap_or_default()));
            }
            _ = sync.tick() => {
                inner.applier.sync_soon();
                if let Some(last) = inner.log.beyond(LOG_SEGMENTS).filter(|_| !inner.machine.snapshots().are_sent()) {
                    // Consensus has ended when it does not take this.
                    let _ = raft.trigger().purge_log(last).await;
                }
            }
            _ = scrub.tick() => {
                let (fatal, changes) = (inner.seams.fatal.clone(), inner.applier.changes());
                machine::scrub(inner.state.clone(), changes, inner.backlog(), &*inner.seams.spawner, fatal);
            },
            _ = check.tick() => check_digest(&inner, &raft, &mut checked, 1),
            _ = level.tick() => {
                inner.forget_suspicion();
                tokio::spawn(raise_feature_level(inner.clone()));
                level.reset_after(pause);
                pause = LEVEL_INTERVAL.min(pause * 2);
            }
            changed = news.changed() => {
                let now = raft.metrics().borrow_watched().clone();
                if has_stopped(&inner, &now, changed.is_err()) {
                    return;
                }
                inner.witness.saw_metrics(&now);
                let leads = now.state == ServerState::Leader;
                if !std::mem::replace(&mut led, leads) && leads {
                    pause = FIRST_LEVEL_PAUSE;
                    level.reset_immediately();
                }
                check_digest(&inner, &raft, &mut checked, CHECK_AFTER_ENTRIES);
            }
        }
    }
}

/// As the leader: has the states compared if at least `after` entries were applied since the last time.
fn check_digest(inner: &Arc<Inner>, raft: &Raft, checked: &mut u64, after: u64) {
    let applied = inner.applied.borrow().unwrap_or(0);
    let leads = inner.server(|now| now.state == ServerState::Leader) == Some(true);
    if !leads || applied < checked.saturating_add(after) {
        return;
    }
    // The check is an entry itself, and no reason for another one.
    *checked = applied + 1;
    tokio::spawn(compare_states(inner.clone(), raft.clone(), applied));
}

/// Asks the voters for their digest after `index`. Only what a majority agrees on is proposed for all
/// to compare with, so that one replica that differs stops alone, also when it leads.
async fn compare_states(inner: Arc<Inner>, raft: Raft, index: u64) {
    let Some(digest) = inner.digests.at(index) else { return };
    if inner.ask_voters(index, digest).await == Comparison::Agreed {
        let proposed = raft.client_write_ff(Payload::DigestCheck { index, digest }, None);
        if let Err(error) = proposed.await {
            tracing::debug!(%error, "a digest check was not proposed");
        }
    }
}

/// The leader says that the state of this member differs from that of the others. It alone can say anything, so this
/// member asks until a majority has answered.
async fn settle_doubt(inner: Arc<Inner>, index: u64) {
    if Mutant::DigestsBelieved.active() {
        return inner.seams.fatal.raise_lost(Lost::State, "the leader says so");
    }
    let Some(digest) = inner.digests.at(index) else { return };
    while !inner.is_stopping() {
        match inner.ask_voters(index, digest).await {
            Comparison::TooFew => tokio::time::sleep(DIGEST_TIMEOUT).await,
            Comparison::Differs(_) => return,
            Comparison::Agreed => {
                let Some((_, leader)) = inner.leader() else { return };
                let what = "leads, and calls a state wrong that most nodes have";
                return inner.suspects(leader.node_id, what);
            }
        }
    }
}

impl Inner {
    /// Whether the state that has come from a node can be that of the cluster: it could have made it up. No other voter
    /// has another one after that entry, a majority can have the entry, and if others answer, one of them knows that it is
    /// committed. As the leader the node could have had them append it, and not tell them what comes of it.
    pub(crate) async fn is_known(&self, arrived: &Arrived, sender: u32) -> bool {
        let Some(index) = arrived.meta.last_log_id.map(|id| id.index) else { return true };
        let own = self.member_id().0;
        let voters: Vec<_> = self.members().into_iter().filter(|member| member.voter).collect();
        let others = voters.iter().filter(|other| other.member != own && other.node_id != sender);
        let asked = others.map(|other| self.report_of(other, Some(index), DIGEST_TIMEOUT));
        let mut reports: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        // Who waits has no word in it; what it says of itself may be old.
        reports.retain(|report| !report.has_old_data());
        let digest = arrived.digest.to_string();
        let differs =
            |report: &NodeReport| report.state_digest.as_ref().is_some_and(|it| *it != digest);
        let lacks = |report: &&NodeReport| report.last_log_index.max(report.commit_index) < index;
        // Without a membership the voters are those that the configuration names, among them this new member.
        let has_membership =
            self.membership().is_ok_and(|it| it.membership().nodes().next().is_some());
        let is_voter = has_membership && voters.iter().any(|member| member.member == own);
        let lacks_itself = is_voter && self.log.last_index() < Some(index);
        let lacking = reports.iter().filter(lacks).count() + usize::from(lacks_itself);
        let is_possible = lacking * 2 < voters.len().max(1);
        // Those who have lost their own state know nothing.
        let mut commits = reports.iter().map(|it| it.commit_index).filter(|it| *it > 0).peekable();
        let is_committed = commits.peek().is_none() || commits.any(|commit| commit >= index);
        let is_known = is_possible && is_committed && !reports.iter().any(differs);
        let has_members = arrived.has_its_membership || Mutant::AnyMembershipCounts.active();
        is_known && has_members || Mutant::AnyStateCounts.active()
    }

    /// What the voters say of the state after `index`, of which this member has this digest. If a majority has another one,
    /// this member ends.
    async fn ask_voters(&self, index: u64, digest: StateDigest) -> Comparison {
        let voters: Vec<_> = self.members().into_iter().filter(|member| member.voter).collect();
        let asked = voters.iter().map(|member| self.report_of(member, Some(index), DIGEST_TIMEOUT));
        let answers: Vec<String> =
            join_all(asked).await.into_iter().flatten().filter_map(|r| r.state_digest).collect();
        let found = compare(&digest.to_string(), &answers, voters.len());
        if let Comparison::Differs(agreed) = &found {
            let what = mismatch(index, &digest.to_string(), agreed);
            self.seams.fatal.raise_lost(Lost::State, &what);
        }
        found
    }
}

/// What the digests of the voters say about this member's own.
#[derive(Debug, PartialEq, Eq)]
enum Comparison {
    /// A majority has the same.
    Agreed,
    /// A majority agrees on another one.
    Differs(String),
    /// No majority agrees on anything: too few have answered.
    TooFew,
}

/// Judges by the answers of the voters, this member's own among them.
fn compare(own: &str, answers: &[String], voters: usize) -> Comparison {
    let count = |digest: &str| answers.iter().filter(|answer| *answer == digest).count();
    match answers.iter().find(|answer| count(answer) * 2 > voters) {
        Some(agreed) if agreed == own => Comparison::Agreed,
        Some(agreed) => Comparison::Differs(agreed.clone()),
        None => Comparison::TooFew,
    }
}

/// Whether consensus has ended; unless the member is stopping, that ends the process.
fn has_stopped(inner: &Inner, now: &Metrics, gone: bool) -> bool {
    let why = match &now.running_state {
        Err(error) => format!("consensus has stopped: {error}"),
        Ok(()) if gone => "the consensus task has ended".to_owned(),
        Ok(()) => return false,
    };
    if !inner.is_stopping() {
        inner.seams.fatal.raise(&why);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_says_what_is_right() {
        let differs = Comparison::Differs("b".to_owned());
        for (answers, voters, expected) in [
            ("a", 1, Comparison::Agreed),
            ("aaa", 3, Comparison::Agreed),
            ("aab", 3, Comparison::Agreed),
            ("abb", 3, differs),
            ("ab", 3, Comparison::TooFew),
            ("a", 3, Comparison::TooFew),
            ("abc", 3, Comparison::TooFew),
            ("aabb", 5, Comparison::TooFew),
            ("aabbb", 5, Comparison::Differs("b".to_owned())),
        ] {
            let digests: Vec<String> = answers.chars().map(String::from).collect();
            assert_eq!(compare("a", &digests, voters), expected, "{answers} of {voters}");
        }
    }
}
