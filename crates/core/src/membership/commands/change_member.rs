//! Promoting or removing a member, or transferring leadership to it.

use super::add_member::describe_member;
use super::{ChangeMember, MemberChange};
use crate::machine::prelude::*;
use crate::membership::Member;

impl CommandRules for ChangeMember {
    fn about(&self) -> CommandSpec {
        let name = match self.to {
            MemberChange::Voter => CommandName::PromoteMember,
            MemberChange::Removed => CommandName::RemoveMember,
            MemberChange::Leader => CommandName::TransferLeadership,
            MemberChange::Learner => CommandName::DemoteMember,
        };
        CommandSpec::of_place(name, Action::ManageMembers, Scope::Cluster)
    }

    fn since(&self) -> u32 {
        if self.to == MemberChange::Learner { crate::feature_levels::SITES } else { 1 }
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("node", self.member.node_id)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut members = step.read().members();
        let desired = Member { voter: true, ..self.member.clone() };
        match self.to {
            MemberChange::Voter => members.awaits(desired, step.index)?,
            MemberChange::Removed => {
                members.retire_pending_changes(&desired, step.index);
                members.leaving.push(desired);
            }
            MemberChange::Leader => members.successor = Some(desired.member),
            MemberChange::Learner => {
                members.retire_pending_changes(&desired, step.index);
                let demotions = members.demotions.get_or_insert_default();
                demotions.retain(|it| {
                    it.member.node_id != desired.node_id
                        && !members.removed.contains(&it.member.node_id)
                });
                demotions.push(crate::membership::Demotion { member: desired, until: None });
            }
        }
        step.state.put_members(&members);
        Ok(Effect::Member { node_id: self.member.node_id })
    }

    fn describe(&self, _: &CommandDescriber) -> String {
        let Self { member, to } = self;
        match to {
            MemberChange::Voter => format!("promote {} to a voter", describe_member(member)),
            MemberChange::Removed => format!("permanently remove {}", describe_member(member)),
            MemberChange::Leader => {
                format!("transfer leadership to {}", describe_member(member))
            }
            MemberChange::Learner => format!("demote {} to a learner", describe_member(member)),
        }
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        match self.to {
            MemberChange::Removed => Some(
                "The node's ID can never be used again. Its use records will be lost, and it can never attest an erasure."
                    .to_owned(),
            ),
            MemberChange::Voter | MemberChange::Leader | MemberChange::Learner => None,
        }
    }

    fn on_restore(&self) -> RestoreRule {
        // The restored cluster starts without members.
        RestoreRule::Lost
    }
}
