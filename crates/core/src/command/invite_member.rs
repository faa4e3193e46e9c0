//! Creating a join token for a new node.

use crate::access::Authenticated;
use crate::facts::Facts;
use crate::grant::Scope;
use crate::limits;
use crate::member::Invitation;
use crate::outcome::{Bounded, Effect, Refusal};
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::step::Step;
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

impl Rules for InviteMember {
    fn about(&self) -> About {
        About::of_place("InviteMember", Action::ManageMembers, Scope::Cluster)
    }

    fn facts(&self) -> Facts {
        Facts::one("node", self.node_id)
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        let (mut members, now_ms) = (step.read().members(), step.time.unscaled_ms);
        members.check_number(self.node_id)?;
        members.invited.retain(|it| it.node_id != self.node_id && it.until_ms > now_ms);
        Bounded::MembersComing.check(members.invited.len() + 1, limits::MEMBERS_COMING)?;
        let until_ms = step.end_of_right(limits::JOIN_TOKEN_MS)?;
        members.invited.push(Invitation { node_id: self.node_id, hash: self.hash, until_ms });
        step.state.put_members(&members);
        Ok(Effect::Member { node_id: self.node_id })
    }
}
