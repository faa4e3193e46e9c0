//! Removing a role binding.

use super::UnbindRole;
use super::bind_role::check_grant;
use crate::access::grant::Grant;
use crate::machine::prelude::*;

impl CommandRules for UnbindRole {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::UnbindRole, Action::BindRole, self.grant.scope)
    }

    fn since(&self) -> u32 {
        self.grant.since()
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let binding = step.read().binding(&self.grant);
        check_grant(step, who, &self.grant, &binding)?;
        let binding = binding.ok_or(Refusal::NotFound { what: ObjectKind::Binding })?;
        step.state.delete_binding(&self.grant);
        Ok(Effect::Binding(binding.id))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { grant: grant.declare(record) } = self);

        record.text(&|words| {
            let Grant { role, subject, scope, source: _ } = grant;
            let subject = words.subject(subject);
            let scope = words.scope(scope);
            format!("unbind the role {role} from {subject} in {scope}")
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::Roles])
    }
}
