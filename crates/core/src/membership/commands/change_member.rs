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
        };
        CommandSpec::of_place(name, Action::ManageMembers, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("node", self.member.node_id)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut members = step.read().members();
        let wished = Member { voter: true, ..self.member.clone() };
        match self.to {
            MemberChange::Voter => members.awaits(wished, step.index)?,
            MemberChange::Removed => {
                members.retire_pending_changes(&wished, step.index);
                members.leaving.push(wished);
            }
            MemberChange::Leader => members.successor = Some(wished.member),
        }
        step.state.put_members(&members);
        Ok(Effect::Member { node_id: self.member.node_id })
    }
}
