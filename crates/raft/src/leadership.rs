//! The read index: how far the cluster has committed, from a leader that a majority confirms.
//!
//! The leader notes in one look at its [`Claim`] that it leads, how far the cluster has committed, and who
//! votes. Then it asks the other voters whether they have given a vote that surpasses its leadership.
//!
//! *Why that is enough.* Another member leads only after a majority has given it their votes. That
//! majority shares a member with those that confirm. This member had not given the vote yet when it
//! confirmed, which was after the round began: [`crate::promise::Promise`] is raised before a vote becomes durable, and
//! so before it is given. So whatever another leader acknowledges, it acknowledges after the round
//! began, and no request of the round has to see it. What this leader and those before it have
//! acknowledged lies at or below its commit index, once an entry of its own term is committed; until then, at or below
//! the end of its log. Then it gives the index when it has applied it itself: what it holds and nobody else has may
//! still be cut off, and who waited for that would wait for ever.
//!
//! *Why not the library's way.* It sends each follower a heartbeat on a stream of its own, through the
//! consensus of both sides, see `docs/adr/0019-barrier-rounds.md`.

use crate::claim::Claim;
use crate::network::target_of;
use crate::node::Inner;
use crate::propose::ROUND_TIMEOUT;
use crate::wire::{Answer, Leadership, Proposed, Request};
use conclave_core::command::{Command, Tick};
use conclave_core::entry::Stamp;
use conclave_core::mutants::Mutant;
use conclave_core::replica::Barrier;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// A voter that has not confirmed after this is not waited for alone.
const PATIENCE: Duration = Duration::from_millis(10);

/// How long a tick may take on which readers wait.
const TICKED_WITHIN: Duration = Duration::from_millis(200);

/// A voter's word for a leadership, given with its question for the read index: the newest vote it had
/// given when it asked.
pub(crate) struct Word {
    pub(crate) voter: u64,
    pub(crate) newest: Option<Leadership>,
}

impl Inner {
    /// A fresh read index, as the leader; `None` if this member cannot prove that it leads. `word`: who
    /// asks may be a voter itself, and need not be asked back.
    pub(crate) async fn read_index_here(&self, word: Option<Word>) -> Option<Barrier> {
        let claim = self.claim().await?;
        let mut confirmed = BTreeSet::from([claim.leadership.leader]);
        confirmed
            .extend(word.filter(|word| stands(claim.leadership, word.newest)).map(|w| w.voter));
        if !claim.is_majority(&confirmed) && !self.confirm(&claim, confirmed).await {
            return None;
        }
        // Also for the time: what comes due is judged by all that whoever is told will see.
        if !self.wait_applied(claim.index).await {
            return None;
        }
        self.told(claim.index).await
    }

    async fn claim(&self) -> Option<Claim> {
        let raft = self.consensus()?;
        if let Some(claim) = self.claim.get() {
            return Some(claim);
        }
        let (kept, own) = (self.claim.clone(), self.member_id().0);
        raft.with_raft_state(move |state| kept.renew(state, own)).await.ok()?
    }

    /// A read point at or above `index`. What time does to a key is in the log before anybody is told of it: for the next
    /// leader, whose clock is another one, it has happened too.
    async fn told(&self, index: u64) -> Option<Barrier> {
        let (time, newest) = (self.now()?, self.applier.newest());
        if Mutant::ToldAhead.active() || !newest.has_deadline(time.at_ms) {
            return Some(Barrier { index, time });
        }
        // Boxed: few rounds come here, and the future of every round would be as large as this one.
        let ticked = Box::pin(self.propose_own(Command::Tick(Tick)));
        match tokio::time::timeout(TICKED_WITHIN, ticked).await {
            Ok(Proposed::Applied(ticked)) => Some(Barrier { index: ticked.index, time }),
            // A full disk, for one: then it has not happened yet.
            _ => Some(Barrier { index, time: Stamp { at_ms: newest.time().at_ms, ..time } }),
        }
    }

    /// Asks other voters until a majority has confirmed, with those that have: at first only as many as
    /// are needed, those that confirmed the last time; the others when these take long or say no.
    async fn confirm(&self, claim: &Claim, mut confirmed: BTreeSet<u64>) -> bool {
        let mut left = self.in_turn(claim, &confirmed);
        let mut hopes = confirmed.clone();
        let mut asked = FuturesUnordered::new();
        let mut patience = std::pin::pin!(tokio::time::sleep(PATIENCE));
        let mut is_patient = true;
        loop {
            while !(is_patient && claim.is_majority(&hopes))
                && let Some(voter) = left.pop_front()
            {
                hopes.insert(voter);
                asked.push(self.ask_to_confirm(claim, voter));
            }
            tokio::select! {
                biased;
                answered = asked.next() => match answered {
                    Some((voter, true)) => {
                        confirmed.insert(voter);
                        if claim.is_majority(&confirmed) {
                            *lock(&self.confirmers) = confirmed;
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

    /// The voters that have not confirmed, those first that did the last time.
    fn in_turn(&self, claim: &Claim, confirmed: &BTreeSet<u64>) -> VecDeque<u64> {
        let last = lock(&self.confirmers).clone();
        let voters: BTreeSet<u64> = claim.membership.membership().voter_ids().collect();
        let (first, others): (Vec<u64>, Vec<u64>) =
            voters.difference(confirmed).partition(|voter| last.contains(voter));
        first.into_iter().chain(others).collect()
    }

    async fn ask_to_confirm(&self, claim: &Claim, voter: u64) -> (u64, bool) {
        let node = claim.membership.membership().get_node(&voter);
        let (Some(node), Some(transport)) = (node, self.transport()) else {
            return (voter, false);
        };
        let request = Request::Confirm(claim.leadership);
        let answer = transport.call(target_of(voter, node), request, ROUND_TIMEOUT).await;
        (voter, matches!(answer, Ok(Answer::Confirmed(true))))
    }

    /// Whether this member has given no vote that surpasses a leadership.
    pub(crate) fn confirms(&self, leadership: Leadership) -> bool {
        stands(leadership, self.promise.newest())
    }
}

/// Whether a member whose newest vote this is has not helped another one to lead.
fn stands(leadership: Leadership, newest: Option<Leadership>) -> bool {
    Mutant::ConfirmBlindly.active() || !leadership.is_surpassed(newest)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_vote_for_another_in_the_same_term_or_later_surpasses() {
        let claim = Leadership { term: 5, leader: 1 };
        for (newest, surpassed) in [
            (None, false),
            (Some((4, 1)), false),
            (Some((4, 2)), false),
            (Some((5, 1)), false),
            (Some((5, 2)), true),
            (Some((6, 1)), true),
            (Some((6, 2)), true),
        ] {
            let newest = newest.map(|(term, leader)| Leadership { term, leader });
            assert_eq!(claim.is_surpassed(newest), surpassed, "{newest:?}");
        }
    }
}
