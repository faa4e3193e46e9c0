//! Membership change validation: a follower accepts a change only if it matches the desired membership in the
//! replicated state. The leader merely carries out what operators requested; see [`crate::membership::reconciler`].

use super::PeerValidator;
use crate::adapter::types::{AppendRequest, LogEntry, LogId, changes_members, last_of};
use crate::apply::Raft;
use crate::transport::{PeerRejection, rejection};
use conclave_core::membership::MembersRecord;
use conclave_core::mutants::Mutant;
use conclave_core::ports::replica::Member;
use openraft::EntryPayload;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long to wait for the committed entries before a membership change to be applied. After that the request fails
/// and the leader retries.
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);

type Membership = openraft::Membership<u64, Member>;

impl PeerValidator {
    /// Appends the entries before each membership change and validates the change against the resulting state (a leader
    /// changes the membership only after applying the request for it). Returns the entries still to be appended or, if
    /// appending those before a change fails, that prefix.
    pub(crate) async fn validate_membership_changes(
        &self,
        raft: &Raft,
        leader: u32,
        mut append: AppendRequest,
    ) -> Result<AppendRequest, PeerRejection> {
        let mut judged = 0;
        while let Some(at) = append.entries.iter().skip(judged).position(changes_members) {
            if Mutant::AnyMembershipCounts.active() {
                break;
            }
            let prefix = take_prefix(&mut append, judged + at);
            let prefix = self.log_consistency.check(raft, prefix).await?;
            let answer = raft.append_entries(prefix.clone()).await;
            if !matches!(answer, Ok(Ok(_))) {
                return Ok(prefix);
            }
            self.check_change(raft, leader, &append).await?;
            judged = 1;
        }
        Ok(append)
    }

    /// Validates the membership change that is the request's first entry. All earlier entries are in the log.
    async fn check_change(
        &self,
        raft: &Raft,
        leader: u32,
        append: &AppendRequest,
    ) -> Result<(), PeerRejection> {
        let Some(LogEntry { log_id, payload: EntryPayload::Membership(after) }) =
            append.entries.first()
        else {
            return Ok(());
        };
        let Some(before) = membership_before(raft, *log_id).await? else { return Ok(()) };
        let change = ProposedMembershipChange { before: &before, after, index: log_id.index };
        if change.is_explained(&self.local.desired_members()) {
            return Ok(());
        }
        let committed = append.leader_commit.min(append.prev_log_id).map_or(0, |id| id.index);
        let applied = tokio::time::timeout(APPLY_TIMEOUT, self.local.wait_applied(committed)).await;
        if applied != Ok(true) {
            return Err(rejection("this node has not yet applied the desired membership"));
        }
        if change.is_explained(&self.local.desired_members()) {
            return Ok(());
        }
        self.report_suspect(
            leader,
            "is the leader and attempted a membership change that was not requested",
        );
        Err(rejection("this membership change was not requested"))
    }
}

/// Moves the first `count` entries of `append` into a request of their own.
fn take_prefix(append: &mut AppendRequest, count: usize) -> AppendRequest {
    let entries = append.entries.drain(..count).collect();
    let prefix = AppendRequest { entries, ..*append };
    append.prev_log_id = last_of(&prefix);
    prefix
}

/// Returns the membership in effect before entry `change`, or `None` if the log already has that entry.
async fn membership_before(
    raft: &Raft,
    change: LogId,
) -> Result<Option<Membership>, PeerRejection> {
    let look = move |state: &openraft::RaftState<crate::adapter::types::TypeConfig>| {
        let (committed, newest) =
            (state.membership_state.committed(), state.membership_state.effective());
        let is_it = |id: &Option<LogId>| *id == Some(change);
        if state.local_committed().is_some_and(|id| id.index >= change.index)
            || is_it(committed.log_id())
            || is_it(newest.log_id())
        {
            return None;
        }
        // A later membership is another leader's, is uncommitted, and will be truncated by this entry.
        let is_before = newest.log_id().is_none_or(|id| id.index < change.index);
        let before = if is_before { newest } else { committed };
        Some(before.membership().clone())
    };
    let looked = raft.with_raft_state(look).await;
    looked.map_err(rejection)
}

/// A membership change proposed by a leader, to be validated against the desired membership.
pub(crate) struct ProposedMembershipChange<'a> {
    pub(crate) before: &'a Membership,
    pub(crate) after: &'a Membership,
    /// Log index of the membership entry.
    pub(crate) index: u64,
}

impl ProposedMembershipChange<'_> {
    /// Returns whether the change does nothing beyond what the desired membership calls for.
    pub(crate) fn is_explained(&self, desired: &MembersRecord) -> bool {
        if self.before.nodes().next().is_none() {
            // No previous membership: the cluster is bootstrapping, or this new member is at the first entry.
            return true;
        }
        match (&self.before.get_joint_config()[..], &self.after.get_joint_config()[..]) {
            // Leaving joint consensus. Only members that lost their vote may be removed in this step.
            ([first, last], [voters]) if voters == last => {
                let (came, went) = self.nodes();
                let went: BTreeSet<u64> = went.iter().map(|node| node.member).collect();
                came.is_empty()
                    && went.is_subset(&(first - last))
                    && self.remaining_members_unchanged()
            }
            // Entering joint consensus.
            ([before], [same, after]) if before == same => {
                self.nodes_match_desired(desired)
                    && self.voters_match_desired(desired, before, after)
            }
            (before, after) => before == after && self.nodes_match_desired(desired),
        }
    }

    /// Returns the members that the change adds and the members that it removes.
    fn nodes(&self) -> (Vec<&Member>, Vec<&Member>) {
        let without = |all: &'_ Membership, id| all.get_node(id).is_none();
        let came = self.after.nodes().filter(|(id, _)| without(self.before, id));
        let went = self.before.nodes().filter(|(id, _)| without(self.after, id));
        (came.map(|(_, node)| node).collect(), went.map(|(_, node)| node).collect())
    }

    /// Returns whether every remaining member keeps its addresses, key and node id.
    fn remaining_members_unchanged(&self) -> bool {
        let is_as_before =
            |(id, node): (&u64, &Member)| self.before.get_node(id).is_none_or(|it| it == node);
        self.after.nodes().all(is_as_before)
    }

    fn nodes_match_desired(&self, desired: &MembersRecord) -> bool {
        let (came, went) = self.nodes();
        let is_desired = |node: &&Member| {
            let learner = |of: &Member| Member { voter: false, ..of.clone() };
            desired
                .allowed_joins_at(self.index)
                .any(|requested| learner(requested) == learner(node))
        };
        // A node that rejoins under a new member id drops its old id, or the new one if its old data returns.
        let is_replaced = |node: &Member| {
            let stays = self.after.nodes().any(|(_, other)| other.node_id == node.node_id);
            stays
                && desired
                    .allowed_joins_at(self.index)
                    .any(|requested| requested.node_id == node.node_id)
        };
        let may_go = |node: &&Member| {
            desired.allows_removal_at(self.index, node.node_id) || is_replaced(node)
        };
        self.remaining_members_unchanged() && came.iter().all(is_desired) && went.iter().all(may_go)
    }

    fn voters_match_desired(
        &self,
        desired: &MembersRecord,
        before: &BTreeSet<u64>,
        after: &BTreeSet<u64>,
    ) -> bool {
        let node_of = |id: &u64| self.after.get_node(id).map(|node| node.node_id);
        let of_node = |voters: &BTreeSet<u64>, node| {
            voters.iter().filter(|voter| node_of(voter) == node).count()
        };
        let may_vote = |id: &u64| {
            let had_a_vote = of_node(before, node_of(id)) > 0;
            let is_it =
                |requested: &Member| requested.member == *id && (requested.voter || had_a_vote);
            of_node(after, node_of(id)) == 1 && desired.allowed_joins_at(self.index).any(is_it)
        };
        let may_go = |id: &u64| {
            let has_another = of_node(after, node_of(id)) > 0;
            has_another
                || desired.allows_demotion_at(self.index, *id)
                || node_of(id).is_some_and(|node| desired.allows_removal_at(self.index, node))
        };
        after.difference(before).all(may_vote) && before.difference(after).all(may_go)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_core::limits::PAST_MEMBERSHIP_CHANGE_ENTRIES;
    use conclave_core::membership::PastMembershipChange;

    /// Builds a member whose node id is `id / 10`, so members 30 and 31 are both node 3.
    fn member(id: u64) -> Member {
        Member { member: id, node_id: id as u32 / 10, ..Member::default() }
    }

    /// Parses a membership. `"10 20 / 10 30 + 40"` is a joint configuration of two voter sets plus a learner.
    fn membership(text: &str) -> Membership {
        let ids = |text: &str| -> BTreeSet<u64> {
            text.split_whitespace().map(|id| id.parse().unwrap()).collect()
        };
        let (voters, learners) = text.split_once('+').unwrap_or((text, ""));
        let voters: Vec<_> = voters.split('/').map(ids).filter(|set| !set.is_empty()).collect();
        let all = voters.iter().flatten().copied().chain(ids(learners));
        let nodes = all.map(|id| (id, member(id))).collect::<std::collections::BTreeMap<_, _>>();
        Membership::new(voters, nodes).unwrap()
    }

    /// Parses a desired membership. `"+31 ^40 -20"` means add 31, promote 40 to voter and remove 20.
    fn desired(text: &str) -> MembersRecord {
        let mut desired = MembersRecord::default();
        for item in text.split_whitespace() {
            let (what, id) = item.split_at(1);
            let member = Member { voter: what != "+", ..member(id.parse().unwrap()) };
            let all = if what == "-" { &mut desired.leaving } else { &mut desired.coming };
            all.push(member);
        }
        desired
    }

    fn matches_desired_membership(desired: &MembersRecord, before: &str, after: &str) -> bool {
        let (before, after) = (&membership(before), &membership(after));
        ProposedMembershipChange { before, after, index: 7 }.is_explained(desired)
    }

    /// Valid changes, each as (desired membership, membership before, membership after).
    const VALID_CHANGES: &[(&str, &str, &str)] = &[
        ("", "", "10 20 30"),
        // A node that lost its data replaces its old member id with a new one.
        ("+31", "10 20 30", "10 20 30 + 31"),
        ("+31", "10 20 30 + 31", "10 20 30 / 10 20 31"),
        ("", "10 20 30 / 10 20 31", "10 20 31"),
        // The node returns under its old member id, or the replaced member was a learner.
        ("+31", "10 20 30 + 31", "10 20 30"),
        ("+31", "10 20 + 30 31", "10 20 + 31"),
        ("+32", "10 20 30 + 31 32", "10 20 30 + 32"),
        ("+40", "10 20 30", "10 20 30 + 40"),
        ("^40", "10 20 30 + 40", "10 20 30 / 10 20 30 40"),
        ("", "10 20 30 / 10 20 30 40", "10 20 30 40"),
        ("-30", "10 20 30", "10 20 30 / 10 20"),
        ("", "10 20 30 / 10 20 + 40", "10 20 + 40"),
        ("-30", "10 20 + 30", "10 20"),
        // The node has rejoined under a new member id since its removal was requested.
        ("-30", "10 20 31", "10 20 31 / 10 20"),
    ];

    const INVALID_CHANGES: &[(&str, &str, &str)] = &[
        ("", "10 20 30", "10 20 30 + 40"),
        ("", "10 20 30 + 40", "10 20 30 / 10 20 30 40"),
        ("", "10 20 30", "10 20 30 / 10 30"),
        ("", "10 20 30 + 40", "10 20 30"),
        ("", "10 20 30", "30"),
        ("", "10 20 30", "40 50 60"),
        // The change affects nodes other than the requested ones.
        ("+40", "10 20 30", "10 20 30 + 40 50"),
        ("-20", "10 20 30", "10 20 30 / 30"),
        ("+41", "10 20 30", "10 20 30 + 40"),
        // The member was to be added as a learner, not as a voter.
        ("+40", "10 20 30 + 40", "10 20 30 / 10 20 30 40"),
        // A node must not hold two votes.
        ("+31", "10 20 30 + 31", "10 20 30 / 10 20 30 31"),
        ("^31", "10 20 30 + 31", "10 20 30 / 10 20 30 31"),
        // The voter set must not change without joint consensus.
        ("^40", "10 20 30 + 40", "10 20 30 40"),
        ("-30", "10 20 30", "10 20"),
        // Leaving joint consensus must yield exactly the new voter set of the joint configuration.
        ("", "10 20 30 / 10 20 30 40", "10 20 30"),
        ("", "10 20 30 / 10 20 30 40", "10 20 30 40 + 50"),
        ("", "10 20 30 / 10 20 + 40", "10 20"),
    ];

    #[test]
    fn a_change_must_match_the_desired_membership() {
        for (requested, before, after) in VALID_CHANGES {
            assert!(
                matches_desired_membership(&desired(requested), before, after),
                "{requested}: {before} -> {after}"
            );
        }
        for (requested, before, after) in INVALID_CHANGES {
            assert!(
                !matches_desired_membership(&desired(requested), before, after),
                "{requested}: {before} -> {after}"
            );
        }
    }

    #[test]
    fn a_change_cannot_replace_a_members_address() {
        let before = membership("10 20 30");
        let nodes = before.nodes().map(|(id, node)| {
            let peer = if *id == 20 { "thief:7" } else { "" };
            (*id, Member { peer: peer.to_owned(), ..node.clone() })
        });
        let nodes: std::collections::BTreeMap<_, _> = nodes.collect();
        let after = Membership::new(before.get_joint_config().clone(), nodes).unwrap();
        let change = ProposedMembershipChange { before: &before, after: &after, index: 7 };
        assert!(!change.is_explained(&desired("+20 -20")));
    }

    /// The leader may have started the membership change before the request was withdrawn.
    #[test]
    fn a_withdrawn_desired_membership_permits_a_change_temporarily() {
        let until = |until| {
            let past = |id, leaves| PastMembershipChange { member: member(id), leaves, until };
            let lately = Some(vec![past(40, false), past(30, true)]);
            MembersRecord { lately, ..MembersRecord::default() }
        };
        let (before, after) = (membership("10 20 30"), membership("10 20 30 + 40"));
        let joint = membership("10 20 30 / 10 20");
        for after in [after, joint] {
            let change = ProposedMembershipChange {
                before: &before,
                after: &after,
                index: PAST_MEMBERSHIP_CHANGE_ENTRIES + 5,
            };
            assert!(change.is_explained(&until(5)));
            assert!(!change.is_explained(&until(4)));
        }
    }

    #[test]
    fn a_removed_node_id_cannot_be_reused() {
        let mut desired = desired("+40");
        desired.removed.insert(4);
        assert!(!matches_desired_membership(&desired, "10 20 30", "10 20 30 + 40"));
        assert!(matches_desired_membership(&desired, "10 20 30 + 40", "10 20 30"));
    }
}
