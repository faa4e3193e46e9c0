//! Removing a role binding.

use super::UnbindRole;
use super::bind_role::check_grant;
use crate::machine::prelude::*;

impl CommandRules for UnbindRole {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("UnbindRole", Action::BindRole, self.grant.scope)
    }

    fn since(&self) -> u32 {
        self.grant.since()
    }

    fn facts(&self) -> AuditFacts {
        self.grant.facts()
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let binding = step.read().binding(&self.grant);
        check_grant(step, who, &self.grant, &binding)?;
        let binding = binding.ok_or(Refusal::NotFound { what: ObjectKind::Binding })?;
        step.state.delete_binding(&self.grant);
        Ok(Effect::Binding(binding.id))
    }
}
