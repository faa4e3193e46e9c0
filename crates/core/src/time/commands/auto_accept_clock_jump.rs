//! Accepting a wall clock jump automatically after the machines were powered off.

use super::SettleTime;
use super::accept_clock_jump::follow;
use crate::machine::prelude::*;

impl CommandRules for SettleTime {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster(CommandName::SettleTime)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        if !step.time.is_held() {
            return Err(Refusal::NotDue);
        }
        let ahead_ms = step.time.ahead_ms.unwrap_or(0);
        step.record_result("ahead_ms", &ahead_ms);
        Ok(follow(step, ahead_ms))
    }

    fn declare(&self, _: &mut Declaration) {
        let Self = self;
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
