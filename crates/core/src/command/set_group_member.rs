//! Changing group membership.

use crate::access::Authenticated;
use crate::approvals::{Stake, acceptance};
use crate::facts::Facts;
use crate::grant::Scope;
use crate::grant::Subject;
use crate::ids::PrincipalId;
use crate::limits;
use crate::mutants::Mutant;
use crate::outcome::{Bounded, Effect, Refusal};
use crate::principals;
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::seal;
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Adds a principal to a group or removes it from the group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetGroupMember {
    /// Name of the group.
    #[n(0)]
    pub group: String,
    /// The principal to add or remove.
    #[n(1)]
    pub principal: PrincipalId,
    /// Add (true) or remove (false).
    #[n(2)]
    pub member: bool,
}

impl Rules for SetGroupMember {
    fn about(&self) -> About {
        About::of_place("SetGroupMember", Action::ManagePrincipals, Scope::Cluster)
    }

    fn stake(&self, _: &Step<'_, '_>) -> Stake {
        match self.member {
            true => Stake::As(Subject::Group(self.group.clone())),
            false => Stake::Nothing,
        }
    }

    fn facts(&self) -> Facts {
        Facts::one("group", &self.group).and("principal", self.principal).and("member", self.member)
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        // Joining a group confers its roles, which would bypass the rule against granting roles to oneself.
        if self.principal == step.principal && !Mutant::SelfGrant.active() {
            return Err(Refusal::SelfGrant);
        }
        seal::confirmed(step.state)?;
        let mut record = principals::find(step.state, self.principal)?;
        if self.member {
            Bounded::NameBytes.check(self.group.len(), limits::NAME_BYTES)?;
            let has_roles =
                !step.read().bindings_of(&Subject::Group(self.group.clone())).is_empty();
            let is_new = record.groups.insert(self.group.clone());
            if is_new && acceptance::is_required(&step.read()) {
                record.joined.get_or_insert_default().insert(self.group.clone(), step.index);
            } else if is_new && has_roles {
                record.since = step.since();
            }
            Bounded::Groups.check(record.groups.len(), limits::GROUPS_PER_PRINCIPAL)?;
        } else {
            record.groups.remove(&self.group);
            if let Some(joined) = &mut record.joined {
                joined.remove(&self.group);
            }
        }
        step.state.put_principal(&record);
        Ok(Effect::Principal(self.principal))
    }
}
