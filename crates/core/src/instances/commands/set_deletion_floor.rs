//! Setting the cluster's deletion floor: the minimum time for which a key deletion stays reversible.

use super::SetDeletionFloor;
use crate::keys::lifecycle::DeletionPolicyError;
use crate::machine::prelude::*;
use crate::{limits, seal};

impl CommandRules for SetDeletionFloor {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("SetDeletionFloor", Action::SetDeletionFloor, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("floor_ms", self.floor_ms)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        if self.floor_ms > limits::MAX_WINDOW_MS {
            return Err(Refusal::PolicyInvalid(DeletionPolicyError::TooLong));
        }
        step.machine.deletion_floor_ms = self.floor_ms;
        Ok(Effect::DeletionFloor { floor_ms: self.floor_ms })
    }
}
