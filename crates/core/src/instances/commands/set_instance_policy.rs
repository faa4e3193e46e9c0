//! Changing the deletion policy of an instance.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::audit::facts::AuditFacts;
use crate::ids::InstanceId;
use crate::instances;
use crate::keys::lifecycle::DeletionPolicyChange;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Changes an instance's deletion policy, which new keys copy.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetInstancePolicy {
    /// The instance to change.
    #[n(0)]
    pub instance: InstanceId,
    /// The changes to the deletion policy.
    #[n(1)]
    pub policy: DeletionPolicyChange,
}

impl CommandRules for SetInstancePolicy {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            "SetInstancePolicy",
            Action::SetInstancePolicy,
            Scope::Instance(self.instance),
        )
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("instance", self.instance)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut instance = instances::find_open(step, self.instance)?;
        let policy = self.policy.of(&instance.policy);
        policy.check(step.machine.deletion_floor_ms).map_err(Refusal::PolicyInvalid)?;
        instance.policy = policy;
        step.state.put_instance(&instance);
        Ok(Effect::Instance(self.instance))
    }
}
