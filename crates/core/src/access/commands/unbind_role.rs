//! Removing a role binding.

use super::bind_role::check_grant;
use crate::access::Authenticated;
use crate::access::grant::Grant;
use crate::access::roles::Action;
use crate::audit::facts::AuditFacts;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, ObjectKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Removes a role binding.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UnbindRole {
    /// The role, subject and scope of the binding to remove.
    #[n(0)]
    pub grant: Grant,
}

impl CommandRules for UnbindRole {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("UnbindRole", Action::BindRole, self.grant.scope)
    }

    fn facts(&self) -> AuditFacts {
        self.grant.facts()
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        check_grant(step, who, &self.grant)?;
        let binding = step.read().binding(&self.grant);
        let binding = binding.ok_or(Refusal::NotFound { what: ObjectKind::Binding })?;
        step.state.delete_binding(&self.grant);
        Ok(Effect::Binding(binding.id))
    }
}
