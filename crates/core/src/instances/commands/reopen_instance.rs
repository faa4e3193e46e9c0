//! Reopening a closed instance.

use super::ReopenInstance;
use crate::instances;
use crate::machine::prelude::*;

impl CommandRules for ReopenInstance {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::ReopenInstance,
            Action::CancelDeletion,
            Scope::Instance(self.instance),
        )
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let instance = instances::find(step, self.instance)?;
        if let Some(closing) = instance.closing.filter(|_| instance.is_over(step.now_ms)) {
            return Err(Refusal::WindowOver { over_ms: closing.ends_at_ms });
        }
        if instance.closing.is_some() {
            instances::set_closing(step, &instance, None);
            step.state.clear_deleted_object(instance.id.0);
        }
        Ok(Effect::Instance(self.instance))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { instance: record.since(1, AuditFacts::INSTANCE, instance) } = self);

        record.text(&|words| format!("reopen {}", words.instance(instance)));
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::CancelledDeletions])
    }
}
