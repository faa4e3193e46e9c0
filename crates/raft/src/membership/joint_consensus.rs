//! Writes a membership change to the log, always through joint consensus if it changes the voters.
//!
//! openraft's own `change_membership` adds or removes a single voter in one entry. Followers of every release reject such
//! an entry, because they allow a leader only the steps of joint consensus (see `validate::membership_change`).

use crate::adapter::types::{Metrics, TypeConfig};
use crate::apply::Raft;
use conclave_core::membership::MembersRecord;
use conclave_core::ports::replica::Member;
use openraft::membership::RaftMembershipEdit;
use openraft::raft::Precondition;
use openraft::{ChangeMembers, EntryPayload};
use std::collections::BTreeMap;
use std::error::Error;

type Membership = openraft::Membership<u64, Member>;
type ChangeResult<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// Applies `change` to the membership in `seen`. Fails if the leader or the membership has changed since then.
pub(super) async fn change_membership(
    raft: &Raft,
    seen: &Metrics,
    change: ChangeMembers<u64, Member>,
    desired: &MembersRecord,
) -> ChangeResult<()> {
    let current = seen.membership_config.membership();
    let index = seen.last_log_index.unwrap_or(0);
    // Keeping a voter that is being removed does no harm, because the next step removes the learner.
    let keeps_learners = current.voter_ids().any(|voter| desired.allows_demotion_at(index, voter));
    let committed_leader_id = seen.vote.leader_id.term.into();
    let mut last_membership_log_id = *seen.membership_config.log_id();
    for membership in steps(current, change, keeps_learners)? {
        let unchanged: [Precondition<TypeConfig>; 2] = [
            Precondition::CommittedLeaderId { committed_leader_id },
            Precondition::LastMembershipLogId { last_membership_log_id },
        ];
        let written = raft.append_membership(membership, EntryPayload::Blank, unchanged).await?;
        last_membership_log_id = Some(written.log_id);
    }
    Ok(())
}

/// Returns the memberships that lead from `current` to the result of `change`. Voters that lose their vote are removed,
/// unless `keeps_learners` is set.
fn steps(
    current: &Membership,
    change: ChangeMembers<u64, Member>,
    keeps_learners: bool,
) -> ChangeResult<Vec<Membership>> {
    let target = change.apply(current, keeps_learners)?;
    Ok(match (&current.get_joint_config()[..], &target.get_joint_config()[..]) {
        ([before], [after]) if before != after => {
            let nodes = current.nodes().map(|(id, member)| (*id, member.clone()));
            let nodes: BTreeMap<_, _> = nodes.collect();
            vec![Membership::new(vec![before.clone(), after.clone()], nodes)?, target]
        }
        _ => vec![target],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn membership(voters: &[&[u64]], members: &[u64]) -> Membership {
        let nodes: BTreeMap<_, _> = members.iter().map(|id| (*id, Member::default())).collect();
        let voters = voters.iter().map(|set| set.iter().copied().collect()).collect();
        Membership::new(voters, nodes).unwrap()
    }

    #[test]
    fn a_change_of_one_voter_passes_through_joint_consensus() {
        let (three, four): (&[u64], &[u64]) = (&[1, 2, 3], &[1, 2, 3, 4]);
        let to = |current: &Membership, voters: &[u64]| {
            steps(current, ChangeMembers::ReplaceAllVoters(voters.iter().copied().collect()), false)
                .unwrap()
        };
        let (with_learner, promoted) = (membership(&[three], four), membership(&[four], four));
        assert_eq!(to(&with_learner, four), [membership(&[three, four], four), promoted.clone()]);

        let (leaving, removed) = (membership(&[four, three], four), membership(&[three], three));
        assert_eq!(to(&promoted, three), [leaving.clone(), removed.clone()]);
        // A new leader finishes the change, and a learner is removed in one step.
        let single = [removed];
        assert_eq!(to(&leaving, three), single);
        assert_eq!(
            steps(&with_learner, ChangeMembers::RemoveNodes([4].into()), false).unwrap(),
            single
        );
    }
}
