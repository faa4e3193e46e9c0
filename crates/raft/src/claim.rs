//! What a leader says of itself in a barrier round, before the voters confirm it.
//!
//! Only the task of consensus knows it, and asking that task takes two switches between threads. So the claim is cached. It is
//! updated or cleared *before* any client or member can see a change:
//!
//! - A commit raises the index before it is applied here, and before any member is told of it.
//! - A vote ends the claim before the vote is given.
//! - A change of the membership ends it before the entry is sent to anybody.

use crate::types::{LogId, Membership, TypeConfig};
use crate::wire::Leadership;
use conclave_core::mutants::Mutant;
use openraft::{RaftState, ServerState};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::sync::Arc;

/// That a member leads, how far the cluster has committed, and who votes.
#[derive(Clone)]
pub(crate) struct Claim {
    pub(crate) leadership: Leadership,
    /// Everything acknowledged so far lies at or below this.
    pub(crate) index: u64,
    pub(crate) membership: Arc<Membership>,
}

impl Claim {
    /// Whether these voters are a majority, in both memberships while it changes.
    pub(crate) fn is_majority(&self, confirmed: &BTreeSet<u64>) -> bool {
        let configs = self.membership.membership().get_joint_config();
        configs.iter().all(|voters| voters.intersection(confirmed).count() * 2 > voters.len())
    }
}

/// The claim of this member, for any thread to read.
#[derive(Clone, Default)]
pub struct KeptClaim(Arc<Mutex<Option<Claim>>>);

impl KeptClaim {
    /// `None`: consensus has to be asked.
    pub(crate) fn get(&self) -> Option<Claim> {
        self.lock().clone()
    }

    /// Reads the claim from the state of consensus; `None`: this member does not lead. It must run in the task of consensus,
    /// so that no vote, commit or change of the membership comes between reading and keeping.
    pub(crate) fn renew(&self, state: &RaftState<TypeConfig>, own: u64) -> Option<Claim> {
        let leadership = Leadership::of(state.vote_ref());
        // A member that led, was killed and has come back still has its vote. It must not lead on: what it
        // had acknowledged may be missing from its own log. The library takes the commitment off that
        // vote, because `enable_leader_restore` is off.
        let leads = state.server_state == ServerState::Leader && state.vote_ref().committed;
        if !leads || leadership.leader != own {
            return None;
        }
        let committed = state.cluster_committed().max(state.local_committed());
        let own = committed.filter(|id| id.committed_leader_id().term == leadership.term);
        // Until a leader has committed an entry of its own term, its commit index may be too low. It gives the end of its
        // log instead, and does not cache that.
        let index = own.or_else(|| state.log_ids.last())?.index;
        let membership = state.membership_state.effective().clone();
        let claim = Claim { leadership, index, membership };
        *self.lock() = own.map(|_| claim.clone());
        Some(claim)
    }

    /// The log is committed up to here, and somebody is about to learn of it.
    pub(crate) fn committed(&self, committed: Option<LogId>) {
        if let (Some(claim), Some(id)) = (&mut *self.lock(), committed)
            && !Mutant::ClaimLagsBehind.active()
        {
            claim.index = claim.index.max(id.index);
        }
    }

    /// This member is about to give a vote, or to store another membership.
    pub(crate) fn end(&self) {
        if !Mutant::ClaimNeverEnds.active() {
            *self.lock() = None;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Claim>> {
        self.0.lock()
    }
}
