//! Promoting or removing a member, or transferring leadership to it.

use super::{ChangeMember, MemberChange};
use crate::machine::prelude::*;
use crate::membership::Member;

impl CommandRules for ChangeMember {
    fn about(&self) -> CommandSpec {
        let name = match self.to {
            MemberChange::Voter => "PromoteMember",
            MemberChange::Removed => "RemoveMember",
            MemberChange::Leader => "TransferLeadership",
            MemberChange::Learner => "DemoteMember",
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
}
