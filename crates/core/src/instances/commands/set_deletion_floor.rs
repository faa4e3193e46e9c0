//! Setting the cluster's deletion floor: the minimum time for which a key deletion stays reversible.

use super::SetDeletionFloor;
use crate::approvals::description::format_values::duration;
use crate::keys::lifecycle::DeletionPolicyError;
use crate::machine::prelude::*;
use crate::{limits, seal};

impl CommandRules for SetDeletionFloor {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::SetDeletionFloor,
            Action::SetDeletionFloor,
            Scope::Cluster,
        )
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        if self.floor_ms > limits::MAX_WINDOW_MS {
            return Err(Refusal::PolicyInvalid(DeletionPolicyError::TooLong));
        }
        step.machine.deletion_floor_ms = self.floor_ms;
        Ok(Effect::DeletionFloor { floor_ms: self.floor_ms })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { floor_ms: record.since(1, "floor_ms", floor_ms) } = self);

        record
            .text(&|_| format!("set the deletion floor of the cluster to {}", duration(*floor_ms)));
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        let Self { floor_ms } = self;

        let present_ms = effects.state.machine().deletion_floor_ms;
        (*floor_ms < present_ms).then(|| {
            let new = duration(*floor_ms);
            let old = duration(present_ms);
            format!(
                "A deletion policy can then make deletions permanent after {new} instead of {old}."
            )
        })
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::DeletionFloor])
    }
}
