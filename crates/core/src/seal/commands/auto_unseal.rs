//! Disabling auto-unseal, and recording its use. Custodians enable it with a `ProveShare`.

use super::{DisableAutoUnseal, RecordAutoUnseal};
use crate::keys::history::EventKind;
use crate::machine::prelude::*;
use crate::seal;

impl CommandRules for DisableAutoUnseal {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("DisableAutoUnseal", Action::Seal, Scope::Cluster)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut seal = seal::confirmed(step.state)?;
        if seal.auto_unseal.take().is_some_and(|record| record.device.is_some()) {
            step.announce(None, EventKind::AutoUnseal { enabled: false });
        }
        step.state.put_seal(&seal);
        Ok(Effect::AutoUnseal)
    }
}

impl CommandRules for RecordAutoUnseal {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster("RecordAutoUnseal")
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("node", self.node)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state).map(|_| Effect::AutoUnseal)
    }
}
