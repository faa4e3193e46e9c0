//! Setting the cluster's deletion floor: the minimum time for which a key deletion stays reversible.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::audit::facts::AuditFacts;
use crate::keys::lifecycle::DeletionPolicyError;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::{limits, seal};
use minicbor::{Decode, Encode};

/// Sets the minimum time from a key's deletion request until its material is unrecoverable. Existing deletion policies
/// are not affected, so a key's guarantees never change implicitly.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetDeletionFloor {
    /// The minimum time, in milliseconds.
    #[n(0)]
    pub floor_ms: u64,
}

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
