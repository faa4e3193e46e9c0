//! The checks that every proposed command passes, in their order.

use super::approval_gate::{execute_approved, hold_for_approval};
use super::command::Command;
use super::context::ApplyContext;
use super::outcome::{Effect, Refusal};
use super::permission::{permit, permit_widening};
use crate::access::Authenticated;
use crate::approvals::manifest::{self, marks};
use crate::approvals::removal::authority;
use crate::approvals::{bulk, lockout, own_role};
use crate::events::access_changes;

/// Executes a command if the caller is authorized and any required approvals are present. Every proposed command passes
/// through here, so its key's due timers always run and its permission is always checked.
pub(crate) fn execute(
    step: &mut ApplyContext,
    who: &Authenticated,
    command: &Command,
) -> Result<Effect, Refusal> {
    let rules = command.rules();
    // Timers that are due at the time of the entry take effect before the command.
    step.key = rules.about().acts_on.existing_key().and_then(|id| step.settle(id));

    // An approver may stop or remove another principal without being an Administrator, who could otherwise not be stopped.
    let is_covered = authority::covers(&step.read(), who, command, step.time.rights_ms());
    let as_administrator = is_covered.then(|| who.acting_as_administrator());
    // A person may ask for a role without the right to grant it. Such a command always waits.
    let is_asking = step.reason.is_some()
        && own_role::may_ask(&step.read(), who, command, step.time.rights_ms());
    let as_asking = is_asking.then(|| who.asking_for_role());
    let who = as_asking.as_ref().or(as_administrator.as_ref()).unwrap_or(who);

    // A missing permission is not final yet: a Writer may still request the deletion of a key.
    let permitted = permit(step, who, rules);
    if permitted.is_ok() {
        permit_widening(step, who, rules)?;
        lockout::keep_administrator(step, who, command)?;
    }

    // Invariant 14. The keys of a bulk change are stored beside its request, which has a limited size.
    if let Some(effect) = hold_for_approval(step, who, &bulk::without_list(command), &permitted)? {
        if let Effect::Waits { approval } = effect {
            bulk::store_list(step, approval, command);
            manifest::request::store_secrets(step, approval, command);
        }
        return Ok(effect);
    }

    permitted?;
    match marks::apply(step, who, command)? {
        // The last vote runs the command in the same entry, so that nothing can change in between.
        Effect::Approval { approval, complete: true } => execute_approved(step, approval),
        effect => {
            access_changes::announce(step, command, &effect);
            Ok(effect)
        }
    }
}
