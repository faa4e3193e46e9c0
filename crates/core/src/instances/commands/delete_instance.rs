//! Deleting an instance.

use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::access::{Authenticated, HeldRoles, Resource};
use crate::approvals::PrivilegeImpact;
use crate::audit::facts::AuditFacts;
use crate::ids::InstanceId;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, LimitKind, ObjectKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::{instances, keys, limits};
use minicbor::{Decode, Encode};

/// Deletes an empty instance. The instance may still contain destroyed keys past their purge floor if the caller may
/// purge them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeleteInstance {
    /// The instance to delete.
    #[n(0)]
    pub instance: InstanceId,
}

impl CommandRules for DeleteInstance {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            "DeleteInstance",
            Action::DeleteInstance,
            Scope::Instance(self.instance),
        )
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        PrivilegeImpact::Keys(Scope::Instance(self.instance))
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("instance", self.instance)
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let id = self.instance;
        let instance = instances::find_open(step, id)?;
        if instance.name == instances::DEFAULT {
            return Err(Refusal::Permanent { what: ObjectKind::Instance });
        }
        let keys = step.read().keys_of(id, None, limits::KEYS_PER_BULK + 1);
        let keys = instances::all_destroyed(step, keys);
        let keys = keys.ok_or(Refusal::NotEmpty { what: ObjectKind::Instance })?;
        if !keys.is_empty() {
            let held = HeldRoles::of(&step.read(), who, step.time.rights_ms());
            held.permit(Action::PurgeKey, Resource::Instance(id))?;
            for key in &keys {
                keys::may_purge(key, step.now_ms)?;
            }
            LimitKind::KeysAtOnce.check(keys.len(), limits::KEYS_PER_BULK)?;
            for key in &keys {
                keys::remove(step, key, step.now_ms);
            }
        }
        instances::remove(step, &instance);
        Ok(Effect::Instance(id))
    }
}
