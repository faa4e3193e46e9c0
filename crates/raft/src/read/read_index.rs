//! The leader's side of ReadIndex: returns the commit index once a majority has confirmed the leadership.
//!
//! The leader reads its term, commit index and membership atomically from its [`LeaderState`], then asks the other voters to
//! confirm that they have granted no vote that supersedes its leadership.
//!
//! *Why this is safe.* A new leader needs votes from a majority, which overlaps the confirming majority in at least one
//! voter. That voter had not yet voted when it confirmed, which was after the round began: [`crate::replication::last_vote::LastVote`]
//! is updated before a vote is persisted, and so before it is granted. Any write that a new leader acknowledges
//! therefore comes after the round began, and the round's reads need not see it. Writes acknowledged by this leader and
//! its predecessors lie at or below its commit index once an entry of its own term is committed, and until then at or
//! below its last log index. The leader returns that index only after applying it, because entries that only it holds
//! may still be truncated, and readers would then wait forever.
//!
//! *Why not openraft's ReadIndex.* That sends each follower a heartbeat on a separate stream, through the Raft task on
//! both sides; see `docs/design/consensus.md#confirming-the-leader`.

use super::{ROUND_TIMEOUT, ReadBarrier};
use crate::replication::leader_state::LeaderState;
use crate::transport::messages::{LeaderTerm, PeerRequest, PeerResponse, ProposalOutcome};
use crate::transport::target_of;
use conclave_core::machine::command::{Command, Tick};
use conclave_core::machine::entry::EntryTime;
use conclave_core::mutants::Mutant;
use conclave_core::ports::replica::Barrier;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// If the first voters have not confirmed the leadership within this time, all other voters are contacted too.
const CONFIRM_FANOUT_DELAY: Duration = Duration::from_millis(10);

/// How long a read barrier waits for a `Tick` command (which fires due key timers) to be applied.
const TICK_TIMEOUT: Duration = Duration::from_millis(200);

/// The latest vote that a voter had granted when it sent its ReadIndex request. It serves as that voter's confirmation
/// of the leadership.
pub(crate) struct PiggybackedVote {
    pub(crate) voter: u64,
    pub(crate) newest: Option<LeaderTerm>,
}

impl ReadBarrier {
    /// On the leader, returns a fresh read index, or `None` if a majority does not confirm the leadership. `confirmation` is
    /// the requesting voter's latest vote, which saves a confirmation request to that voter.
    pub(crate) async fn read_index_here(
        &self,
        confirmation: Option<PiggybackedVote>,
    ) -> Option<Barrier> {
        let leader = self.leader_state().await?;
        let mut confirmed = BTreeSet::from([leader.leadership.leader]);
        let valid = confirmation.filter(|it| is_still_valid(leader.leadership, it.newest));
        confirmed.extend(valid.map(|it| it.voter));
        if !leader.is_majority(&confirmed) && !self.confirm(&leader, confirmed).await {
            return None;
        }
        // Apply first, so that due timers are evaluated on all of the state that the reader will see.
        if !self.local.wait_applied(leader.index).await {
            return None;
        }
        self.read_point(leader.index).await
    }

    async fn leader_state(&self) -> Option<LeaderState> {
        let raft = self.local.consensus()?;
        if let Some(leader) = self.replication.leader_cache.get() {
            return Some(leader);
        }
        let (cache, own) = (self.replication.leader_cache.clone(), self.local.id());
        raft.with_raft_state(move |state| cache.renew(state, own)).await.ok()?
    }

    /// Returns a read point at or above `index`. Due key timers are committed before a reader can observe their effect,
    /// so that the effect also holds under the next leader, whose clock may differ.
    async fn read_point(&self, index: u64) -> Option<Barrier> {
        let (time, newest) = (self.clock.now()?, self.local.applier.newest());
        if Mutant::ToldAhead.active() || !newest.has_deadline(time.at_ms) {
            return Some(Barrier { index, time });
        }
        // Boxed: few rounds get here, and this large future would otherwise enlarge every round's future.
        let ticked = Box::pin(self.proposer.propose_internal(Command::Tick(Tick)));
        match tokio::time::timeout(TICK_TIMEOUT, ticked).await {
            Ok(ProposalOutcome::Applied(ticked)) => Some(Barrier { index: ticked.index, time }),
            // The tick failed (a full disk, say): use the last entry's time, so the timers have not fired yet.
            _ => Some(Barrier { index, time: EntryTime { at_ms: newest.time().at_ms, ..time } }),
        }
    }

    /// Requests confirmations until they form a majority with `confirmed`. Starts with only as many voters as needed,
    /// preferring those that confirmed last time, and adds the rest if these are slow or refuse.
    async fn confirm(&self, leader: &LeaderState, mut confirmed: BTreeSet<u64>) -> bool {
        let mut left = self.in_turn(leader, &confirmed);
        let mut hopes = confirmed.clone();
        let mut asked = FuturesUnordered::new();
        let mut patience = std::pin::pin!(tokio::time::sleep(CONFIRM_FANOUT_DELAY));
        let mut is_patient = true;
        loop {
            while !(is_patient && leader.is_majority(&hopes))
                && let Some(voter) = left.pop_front()
            {
                hopes.insert(voter);
                asked.push(self.ask_to_confirm(leader, voter));
            }
            tokio::select! {
                biased;
                answered = asked.next() => match answered {
                    Some((voter, true)) => {
                        confirmed.insert(voter);
                        if leader.is_majority(&confirmed) {
                            *self.confirmers.lock() = confirmed;
                            return true;
                        }
                    }
                    Some((voter, false)) => {
                        hopes.remove(&voter);
                    }
                    None => return false,
                },
                () = &mut patience, if is_patient => is_patient = false,
            }
        }
    }

    /// Returns the voters that have not confirmed yet, starting with those that confirmed in the last round.
    fn in_turn(&self, leader: &LeaderState, confirmed: &BTreeSet<u64>) -> VecDeque<u64> {
        let last = self.confirmers.lock().clone();
        let voters: BTreeSet<u64> = leader.membership.membership().voter_ids().collect();
        let (first, others): (Vec<u64>, Vec<u64>) =
            voters.difference(confirmed).partition(|voter| last.contains(voter));
        first.into_iter().chain(others).collect()
    }

    async fn ask_to_confirm(&self, leader: &LeaderState, voter: u64) -> (u64, bool) {
        let node = leader.membership.membership().get_node(&voter);
        let (Some(node), Some(transport)) = (node, self.local.transport()) else {
            return (voter, false);
        };
        let request = PeerRequest::Confirm(leader.leadership);
        let answer = transport.call(target_of(voter, node), request, ROUND_TIMEOUT).await;
        (voter, matches!(answer, Ok(PeerResponse::Confirmed(true))))
    }

    /// Returns whether this member can confirm `leadership`: it has granted no vote that supersedes it.
    pub(crate) fn confirms(&self, leadership: LeaderTerm) -> bool {
        is_still_valid(leadership, self.replication.last_vote.newest())
    }
}

/// Returns whether `leadership` is still valid for a voter whose latest vote is `newest`.
fn is_still_valid(leadership: LeaderTerm, newest: Option<LeaderTerm>) -> bool {
    Mutant::ConfirmBlindly.active() || !leadership.is_surpassed(newest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_vote_for_another_in_the_same_term_or_later_surpasses() {
        let leader = LeaderTerm { term: 5, leader: 1 };
        for (newest, surpassed) in [
            (None, false),
            (Some((4, 1)), false),
            (Some((4, 2)), false),
            (Some((5, 1)), false),
            (Some((5, 2)), true),
            (Some((6, 1)), true),
            (Some((6, 2)), true),
        ] {
            let newest = newest.map(|(term, leader)| LeaderTerm { term, leader });
            assert_eq!(leader.is_surpassed(newest), surpassed, "{newest:?}");
        }
    }
}
