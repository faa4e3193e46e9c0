//! Unsubscribing from events.

use super::RemoveSubscription;
use crate::access::HeldRoles;
use crate::machine::prelude::*;

impl CommandRules for RemoveSubscription {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::RemoveSubscription, Action::Status, Scope::Cluster)
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let held = HeldRoles::of(&step.read(), who, step.time.rights_ms());
        let mut named = step.read().subscriptions_named(&self.name).into_iter();
        let found = named.find(|it| it.id == self.id && it.is_managed_by(step.principal, &held));
        let found = found.ok_or(Refusal::NotFound { what: ObjectKind::Subscription })?;
        step.record_result(AuditFacts::INSTANCE, &found.instance);
        step.state.delete_subscription(&found);
        Ok(Effect::Subscription(self.id))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self { name: record.fact("name", name), id: record.since(1, "subscription", id) } =
                self
        );

        record.text(&|_| format!("remove the subscription {name}"));
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::Recipients])
    }
}
