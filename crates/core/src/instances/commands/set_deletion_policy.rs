//! Changing the deletion policy of an instance.

use super::SetInstancePolicy;
use crate::instances;
use crate::machine::prelude::*;

impl CommandRules for SetInstancePolicy {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            "SetInstancePolicy",
            Action::SetInstancePolicy,
            Scope::Instance(self.instance),
        )
    }

    fn since(&self) -> u32 {
        self.policy.since()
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
