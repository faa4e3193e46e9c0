//! Warns about changes that separate KMIP clients from their objects.

use conclave_core::approvals::description::quoted;
use conclave_core::machine::command::{SetHomeRing, UpdateKey};
use conclave_core::state::State;

/// Returns the warning for a visible object that is about to leave its key ring.
pub(crate) fn of_object(state: &State<'_>, update: &UpdateKey) -> Option<String> {
    let key = state.key(update.key)?;
    if update.ring? == key.ring || key.object_status()?.is_hidden {
        return None;
    }

    let ring = quoted(&state.ring(key.instance, key.ring)?.name);
    Some(format!(
        "After this change, the KMIP clients of the key ring {ring} cannot find this object by name or by an earlier identifier. \
         They may create a new key in its place."
    ))
}

/// Returns the warning for a client that is about to leave a key ring with visible objects.
pub fn of_client(state: &State<'_>, change: &SetHomeRing) -> Option<String> {
    let client = state.principal(change.principal)?;
    let (instance, ring) = client.object_ring()?;
    let stays = instance != change.instance || (change.is_home && change.ring == ring);
    if stays || !state.rings_with_objects(instance).contains(&ring) {
        return None;
    }

    let ring = quoted(&state.ring(instance, ring)?.name);
    Some(format!(
        "After this change, {} cannot find the KMIP objects of the key ring {ring} by name or by an earlier identifier. It may \
         get other keys in their place, until the objects are in its home ring again.",
        client.name
    ))
}
