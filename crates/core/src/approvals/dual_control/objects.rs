//! What the preset lets a KMIP client do with its own objects. Two people have approved the client's pin and its home ring, and
//! nobody is there to approve when its machine boots.

use crate::access::caller::CredentialRef;
use crate::access::credentials::PIN_PREFIX;
use crate::access::roles::Action;
use crate::access::{AccessLookup, Authenticated};
use crate::approvals::ApprovalState;
use crate::ids::{InstanceId, RingId};
use crate::keys::lifecycle::KeyState;
use crate::keys::model::KeyRecord;
use crate::limits;
use crate::machine::command::{Command, CreateKey, UpdateObject};
use crate::machine::context::ApplyContext;
use crate::state::State;

/// Whether the caller is a pinned client, and `key` is an object in its home ring.
pub fn is_own_object(facts: &dyn AccessLookup, who: &Authenticated, key: &KeyRecord) -> bool {
    key.object.is_some()
        && who.credential().is_some_and(is_pin)
        && is_at_home(facts, who, key.instance, key.ring)
}

/// Whether the caller's deletion of `key` hides it at once, and waits for approval afterwards. Hiding disables the key, so a
/// policy of the key that covers that prevents it.
pub fn hides_first(state: &State<'_>, who: &Authenticated, key: &KeyRecord) -> bool {
    let may_disable = key.approvals.as_ref().is_none_or(|own| !own.covers(Action::DisableKey))
        && (key.state != KeyState::Deactivated || key.policy.disable_deactivated);

    super::is_on(state) && is_own_object(state, who, key) && may_disable
}

/// Whether the command's key is an object of the pinned client that calls, or that has made the approved request.
pub(super) fn is_by_owner(step: &ApplyContext, who: &Authenticated) -> bool {
    let object = step.key.as_ref().filter(|key| key.object.is_some());
    object.is_some_and(|key| is_by_client_of(step, who, key.instance, key.ring))
}

/// Whether somebody other than the ring's client stores an object whose bytes they know, or adds one to a client's objects. A
/// client locates by any attribute and takes the newest match, so the new object could replace its key.
pub(super) fn plants(step: &ApplyContext, who: &Authenticated, create: &CreateKey) -> bool {
    let is_object = create.options.as_ref().is_some_and(|options| options.object.is_some());
    if !is_object || is_by_client_of(step, who, create.instance, create.ring) {
        return false;
    }

    // A replacement also renames the existing object.
    if create.linked_key().is_some() {
        return true;
    }
    if continues_migration(step, create) {
        return false;
    }

    let state = step.read();
    let has_keys = !state.keys_in(create.ring, None, 1).is_empty();
    let is_home = || {
        let principals = state.principals(None, usize::MAX);
        principals.iter().any(|client| client.home_ring(create.instance) == Some(create.ring))
    };
    create.origin.is_some_and(|origin| origin.imported) || (has_keys && is_home())
}

/// Whether somebody other than its client changes the attributes by which an object is located.
pub(super) fn renames(step: &ApplyContext, who: &Authenticated, update: &UpdateObject) -> bool {
    update.change.is_of_attribute() && !is_by_owner(step, who)
}

/// Whether two people have recently approved that the caller moves another server's objects into this key ring. Approvers cannot
/// check imported bytes, so a request for each of a thousand objects would add nothing.
fn continues_migration(step: &ApplyContext, create: &CreateKey) -> bool {
    if create.provenance().is_none() {
        return false;
    }

    let is_recent =
        |at_ms: u64| step.time.approvals_ms().saturating_sub(at_ms) < limits::MIGRATION_MS;
    let is_start = |first: &CreateKey| {
        first.ring == create.ring && first.provenance().is_some_and(|from| from.starts_migration)
    };
    step.read().approvals_of(step.principal).iter().any(|request| {
        matches!(request.state, ApprovalState::Executed { .. })
            && request.takes_two == Some(true)
            && request.over_ms.is_some_and(is_recent)
            && matches!(request.command(), Command::CreateKey(first) if is_start(&first))
    })
}

fn is_by_client_of(
    step: &ApplyContext,
    who: &Authenticated,
    instance: InstanceId,
    ring: RingId,
) -> bool {
    let state = step.read();
    let is_pinned = match who.credential() {
        Some(CredentialRef::Approval(id)) => {
            state.approval(*id).is_some_and(|request| is_pin(&request.credential))
        }
        credential => credential.is_some_and(is_pin),
    };

    is_pinned && is_at_home(&state, who, instance, ring)
}

fn is_pin(credential: &CredentialRef) -> bool {
    matches!(credential, CredentialRef::Certificate(id, _) if id.starts_with(PIN_PREFIX))
}

fn is_at_home(
    facts: &dyn AccessLookup,
    who: &Authenticated,
    instance: InstanceId,
    ring: RingId,
) -> bool {
    facts.principal(who.caller().principal()).is_some_and(|client| {
        client.home_instance == Some(instance) && client.home_ring(instance) == Some(ring)
    })
}
