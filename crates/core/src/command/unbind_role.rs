//! Removing a role binding.

use super::bind_role::check_grant;
use crate::access::Authenticated;
use crate::facts::Facts;
use crate::grant::Grant;
use crate::outcome::{Effect, ObjectKind, Refusal};
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Removes a role binding.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UnbindRole {
    /// The role, subject and scope of the binding to remove.
    #[n(0)]
    pub grant: Grant,
}

impl Rules for UnbindRole {
    fn about(&self) -> About {
        About::of_place("UnbindRole", Action::BindRole, self.grant.scope)
    }

    fn facts(&self) -> Facts {
        self.grant.facts()
    }

    fn apply(&self, step: &mut Step<'_, '_>, who: &Authenticated) -> Result<Effect, Refusal> {
        check_grant(step, who, &self.grant)?;
        let binding = step.read().binding(&self.grant);
        let binding = binding.ok_or(Refusal::NotFound { what: ObjectKind::Binding })?;
        step.state.delete_binding(&self.grant);
        Ok(Effect::Binding(binding.id))
    }
}
