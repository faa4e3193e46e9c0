//! Checks that an instance is not being closed.

use super::model::InstanceClosure;
use crate::ids::InstanceId;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::Refusal;

/// Refuses any operation in an instance that is closing.
pub(crate) fn is_open(closing: Option<InstanceClosure>) -> Result<(), Refusal> {
    match closing {
        Some(InstanceClosure { ends_at_ms, .. }) => Err(Refusal::InstanceClosing { ends_at_ms }),
        None => Ok(()),
    }
}

/// Refuses to change a key of a closing instance. Skips the lookup in the usual case that no instance is closing.
pub(crate) fn check_open(step: &ApplyContext, id: InstanceId) -> Result<(), Refusal> {
    match step.machine.closing {
        None | Some(0) => Ok(()),
        Some(_) => is_open(step.read().instance(id).and_then(|instance| instance.closing)),
    }
}
