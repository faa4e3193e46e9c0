//! How a client knows its request: by an ID, such as the `x-amzn-RequestId` of a response, and by the name of its operation.

use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::RequestId;
use minicbor::{Decode, Encode};
use uuid::Uuid;

/// The longest correlation ID that records keep as text. Common tracing systems use fewer than 100 characters.
pub(super) const MAX_CORRELATION_ID_BYTES: usize = 128;

/// The longest name of an operation that use records keep.
pub const MAX_CLIENT_OPERATION_BYTES: usize = 64;

/// The protocols with which the names of clients' operations start.
pub const PROTOCOLS: [&str; 7] =
    ["aws-kms", "aws-sts", "console", "key-protect", "kmip", "native", "transit"];

/// An operation that a front end offers to its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientOperation {
    /// The protocol, a colon and the operation, such as `aws-kms:TagResource`. All records of a request have it.
    pub name: &'static str,
    /// The native call that stands for the operation, such as `UpdateKey`. It is the action of a rejected request.
    pub action: &'static str,
}

/// The request ID for the audit records of one request. A front end may turn that request into several commands, each with
/// an idempotency key of its own.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ClientRequestId {
    /// The ID that the records have, and by which they are found.
    #[n(0)]
    pub id: RequestId,
    /// What the client sent, if that is no UUID, but short and printable.
    #[n(1)]
    pub correlation_id: Option<String>,
    /// In a proposal, the [`ClientOperation::name`] of a front end's request.
    #[n(2)]
    pub operation: Option<String>,
}

impl ClientRequestId {
    /// Accepts whatever a client has chosen. Anything other than a UUID stands for a UUID that is derived from it.
    pub fn parse(given: &[u8]) -> Self {
        if let Some(id) = Uuid::try_parse_ascii(given).ok().filter(|id| !id.is_nil()) {
            return id.into();
        }
        let hash = CanonicalHasher::new("conclave correlation id v1").bytes(given).finish();
        let id = uuid::Builder::from_custom_bytes(std::array::from_fn(|at| hash[at])).into_uuid();
        let is_kept = (1..=MAX_CORRELATION_ID_BYTES).contains(&given.len())
            && given.iter().all(|byte| matches!(byte, b' '..=b'~'));
        let correlation_id = is_kept.then(|| String::from_utf8_lossy(given).into_owned());
        Self { id: RequestId(id), correlation_id, operation: None }
    }
}

impl From<Uuid> for ClientRequestId {
    fn from(id: Uuid) -> Self {
        Self { id: RequestId(id), correlation_id: None, operation: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_short_printable_text_is_kept_and_every_text_has_its_own_id() {
        let uuid = Uuid::from_u128(7);
        assert_eq!(ClientRequestId::parse(uuid.to_string().as_bytes()), uuid.into());
        let (longest, too_long) = ("x".repeat(128), "x".repeat(129));
        let mut ids = std::collections::BTreeSet::from([RequestId::NONE]);
        for (given, is_kept) in [
            ("order 17", true),
            (&longest, true),
            (&Uuid::nil().to_string(), true),
            (&too_long, false),
            ("a\tb", false),
            ("é", false),
        ] {
            let parsed = ClientRequestId::parse(given.as_bytes());
            assert_eq!(parsed.correlation_id.as_deref(), is_kept.then_some(given));
            assert!(ids.insert(parsed.id), "{given}");
        }
    }
}
