//! Closing an instance with all of its keys.

use super::CloseInstance;
use crate::approvals::PrivilegeImpact;
use crate::ids::InstanceId;
use crate::instances;
use crate::instances::model::InstanceClosure;
use crate::machine::prelude::*;

impl CommandRules for CloseInstance {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            "CloseInstance",
            Action::DeleteInstance,
            Scope::Instance(self.instance),
        )
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        PrivilegeImpact::AllKeys(Scope::Instance(self.instance))
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("instance", self.instance)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let instance = instances::find_open(step, self.instance)?;
        if instance.name == instances::DEFAULT {
            return Err(Refusal::Permanent { what: ObjectKind::Instance });
        }
        let protected = protected_keys(step, self.instance);
        if protected > 0 {
            let registrations = u32::try_from(protected).unwrap_or(u32::MAX);
            return Err(Refusal::Retention { registrations });
        }
        step.check_clock_confirmed()?;
        let closing = InstanceClosure {
            closed_at_ms: step.now_ms,
            closed_by: step.principal,
            ends_at_ms: instances::reopen_until_ms(step),
            held: None,
        };
        instances::set_closing(step, &instance, Some(closing));
        Ok(Effect::Instance(self.instance))
    }
}

/// Counts the instance's keys under retention. Scans the keys only if the instance predates the stored counter.
fn protected_keys(step: &ApplyContext, id: InstanceId) -> u64 {
    let state = step.read();
    state.counts(id).protected.unwrap_or_else(|| {
        let keys = state.keys_of(id, None, usize::MAX).into_iter();
        keys.filter_map(|id| state.key(id)).filter(|key| key.protecting > 0).count() as u64
    })
}
