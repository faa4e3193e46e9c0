//! Promoting or removing a member, or transferring leadership to it.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::audit::facts::AuditFacts;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::membership::Member;
use minicbor::{Decode, Encode};

/// Records a desired change for a member, replacing any pending one. The current or a later leader then performs the
/// change in Raft.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeMember {
    /// The member to change.
    #[n(0)]
    pub member: Member,
    /// The desired change.
    #[n(1)]
    pub to: MemberChange,
}

/// A desired change to a cluster member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum MemberChange {
    /// Promote the member to a voter.
    #[n(0)]
    Voter,
    /// Remove the member permanently.
    #[n(1)]
    Removed,
    /// Transfer leadership to the member.
    #[n(2)]
    Leader,
}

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
