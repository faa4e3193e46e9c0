//! Recognizes the requests of a key ring's KMIP clients.

use crate::access::Authenticated;
use crate::access::caller::CredentialRef;
use crate::ids::{InstanceId, RingId};
use crate::state::State;

/// Returns the credential of the call or of its approved request, if the requester is a client of the key ring.
pub(crate) fn client_credential(
    state: &State<'_>,
    who: &Authenticated,
    instance: InstanceId,
    ring: RingId,
) -> Option<CredentialRef> {
    if !state.principal(who.caller().principal())?.is_client_of(instance, ring) {
        return None;
    }

    match who.credential()? {
        CredentialRef::Approval(id) => state.approval(*id).map(|request| request.credential),
        direct => Some(direct.clone()),
    }
}
