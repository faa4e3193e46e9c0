//! Accepting a forward jump of the wall clocks.

use super::AcceptTime;
use crate::approvals::PrivilegeImpact;
use crate::machine::prelude::*;
use crate::mutants::Mutant;

impl CommandRules for AcceptTime {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::AcceptTime, Action::SetDeletionFloor, Scope::Cluster)
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        // The jump can destroy keys whose deletion was guaranteed to be reversible.
        PrivilegeImpact::Promise
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let ahead_ms = match Mutant::AcceptedTwice.active() {
            true => self.ahead_ms,
            false => step.time.ahead_ms.unwrap_or(0).min(self.ahead_ms),
        };
        Ok(follow(step, ahead_ms))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { ahead_ms: record.fact("ahead_ms", ahead_ms) } = self);

        record.text(&|_| {
format!(
            "move cluster time forward by {} h: timers that are due by then will run immediately and may destroy keys",
            ahead_ms / crate::limits::HOUR_MS
        )
});
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        Some(
            "Cluster time can never be set back. Keys that are due to expire, or to be destroyed, erased or purged, by the \
             new time will be so immediately."
                .to_owned(),
        )
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}

/// Advances cluster time by `ahead_ms` if a clock jump is unconfirmed. Otherwise it already follows the clocks.
pub(super) fn follow(step: &mut ApplyContext, ahead_ms: u64) -> Effect {
    if step.machine.held.take().is_some() || Mutant::AcceptedTwice.active() {
        step.machine.reach(step.time.skip(ahead_ms));
    }
    Effect::Time { at_ms: step.machine.cluster_time_ms }
}
