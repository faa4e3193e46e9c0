//! Creating a join token for a new node.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::audit::facts::AuditFacts;
use crate::limits;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, LimitKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::membership::JoinInvitation;
use minicbor::{Decode, Encode};

/// Creates a single-use join token for a new node, and invalidates any earlier token for that node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct InviteMember {
    /// The node id of the new node.
    #[n(0)]
    pub node_id: u32,
    /// SHA-256 of the secret in the token.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub hash: [u8; 32],
}

impl CommandRules for InviteMember {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("InviteMember", Action::ManageMembers, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("node", self.node_id)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let (mut members, now_ms) = (step.read().members(), step.time.unscaled_ms);
        members.check_number(self.node_id)?;
        members.invited.retain(|it| it.node_id != self.node_id && it.until_ms > now_ms);
        LimitKind::MembersComing.check(members.invited.len() + 1, limits::JOINING_MEMBERS)?;
        let until_ms = step.access_expiry_ms(limits::JOIN_TOKEN_MS)?;
        members.invited.push(JoinInvitation { node_id: self.node_id, hash: self.hash, until_ms });
        step.state.put_members(&members);
        Ok(Effect::Member { node_id: self.node_id })
    }
}
