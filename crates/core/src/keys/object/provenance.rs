//! Objects that have moved here from another server, and whose clients know them by an earlier identifier.

use minicbor::{Decode, Encode};

use super::{ObjectRecord, Revocation};

/// In a request, this prefix makes the rest of a key's name an identifier as a KMIP client sends it.
pub const SELECTOR_PREFIX: &str = "object:";

/// What an imported object brings from its earlier server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Provenance {
    /// The identifier that its clients have stored.
    #[n(0)]
    pub identifier: String,
    /// When the earlier server created the object.
    #[n(1)]
    pub created_at_ms: Option<u64>,
    /// When and why it was revoked. The time 0 stands for the import.
    #[n(2)]
    pub revoked: Option<(u64, Revocation)>,
    /// The explanation of the revocation.
    #[n(3)]
    pub revocation_message: String,
    /// How many further imports of the requester into the key ring an approval under `dual-control` also covers.
    #[n(4)]
    pub further_imports: u32,
}

impl Provenance {
    pub(super) fn apply_to(&self, object: &mut ObjectRecord, now_ms: u64) {
        object.earlier_id = Some(self.identifier.clone());
        object.first_created_at_ms = self.created_at_ms;

        if let Some((at_ms, revocation)) = self.revoked {
            object.status.revoked = Some((if at_ms == 0 { now_ms } else { at_ms }, revocation));
            object.revocation_message.clone_from(&self.revocation_message);
        }
    }
}
