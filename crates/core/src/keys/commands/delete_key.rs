//! The request to delete a key.

use crate::access::Authenticated;
use crate::access::roles::Action;
use crate::ids::KeyId;
use crate::keys::lifecycle::KeyAction;
use crate::keys::model::{Deletion, KeyRecord};
use crate::keys::{decide, on_key};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::mutants::Mutant;
use minicbor::{Decode, Encode};

/// Requests the deletion of a key, which then follows the key's deletion policy.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeleteKey {
    /// The key to delete.
    #[n(0)]
    pub key: KeyId,
    /// Whether to delete the key even if resources are registered. This does not override retention.
    #[n(1)]
    pub force: bool,
}

impl CommandRules for DeleteKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("DeleteKey", Action::DeleteKey, self.key)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let now_ms = step.now_ms;
            let next = decide(key, KeyAction::Delete, now_ms)?;
            unprotected(key, self.force)?;
            step.check_clock_confirmed()?;
            key.deletion = Some(Deletion {
                requested_at_ms: now_ms,
                requested_by: step.principal,
                asked_from: key.state,
                force: self.force,
                destroyed_at_ms: None,
                erased: false,
                hold: None,
            });
            Ok(next)
        })
    }
}

/// Refuses to delete a key that is under retention, or that has registered resources unless `force` is set.
pub(super) fn unprotected(key: &KeyRecord, force: bool) -> Result<(), Refusal> {
    if key.protecting > 0 && !Mutant::ForceRetention.active() {
        return Err(Refusal::Retention { registrations: key.protecting });
    }
    if key.registrations > 0 && !force {
        return Err(Refusal::Registered { registrations: key.registrations });
    }
    Ok(())
}
