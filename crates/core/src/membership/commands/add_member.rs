//! Adding a new node to the cluster.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::audit::facts::AuditFacts;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::membership::Member;
use minicbor::{Decode, Encode};

/// Adds a node to the desired membership. The current or a later leader then changes the Raft membership.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AddMember {
    /// The member as it identified itself, including its node key.
    #[n(0)]
    pub member: Member,
}

impl CommandRules for AddMember {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("AddMember", Action::ManageMembers, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("node", self.member.node_id)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut members = step.read().members();
        // A node whose data was wiped again has a new member id, which replaces its pending entry.
        members.awaits(Member { voter: false, ..self.member.clone() }, step.index)?;
        step.state.put_members(&members);
        Ok(Effect::Member { node_id: self.member.node_id })
    }
}
