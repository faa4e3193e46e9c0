//! Removing the registration of a resource.

use super::register_resource::{lifts, may_lift, take_out};
use crate::access::Authenticated;
use crate::access::roles::Action;
use crate::approvals::PrivilegeImpact;
use crate::ids::KeyId;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, on_key};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, ObjectKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Removes the registration of a resource from a key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UnregisterResource {
    /// The key that protects the resource.
    #[n(0)]
    pub key: KeyId,
    /// The resource.
    #[n(1)]
    pub resource: String,
}

impl CommandRules for UnregisterResource {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("UnregisterResource", Action::RegisterResource, self.key)
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        lifts(step, self.key, &self.resource)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::Unregister, step.now_ms)?;
            let present = step.read().registration(key.id, &self.resource);
            let present = present.ok_or(Refusal::NotFound { what: ObjectKind::Registration })?;
            may_lift(step, Some(&present))?;
            take_out(key, Some(&present));
            step.state.delete_registration(key.id, &self.resource);
            Ok(next)
        })
    }
}
