//! Deletions of objects that their clients may still need. A client that holds its key notices nothing until it restarts, so
//! each such deletion is recorded, and raises an alarm until it is undone or acknowledged.

use minicbor::{Decode, Encode};
use uuid::Uuid;

use crate::codec::Encodable;
use crate::ids::{InstanceId, KeyId, RingId};
use crate::keys::model::KeyRecord;

/// An unacknowledged deletion. It outlasts a purge, so it holds no more than a tombstone does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeletedObject {
    /// The instance.
    #[n(0)]
    pub instance: InstanceId,
    /// The object with its key ring, or `None` if the instance was closed with all its objects.
    #[n(1)]
    pub key: Option<(RingId, KeyId)>,
    /// When the deletion started, or when a restore reapplied it, in cluster time.
    #[n(2)]
    pub at_ms: u64,
}

impl Encodable for DeletedObject {}

impl DeletedObject {
    /// The ID of the key, or that of the closed instance.
    pub fn id(&self) -> Uuid {
        self.key.map_or(self.instance.0, |(_, key)| key.0)
    }
}

impl KeyRecord {
    /// Whether the key is an object that is neither revoked nor hidden. It need not be active, because some clients never
    /// activate their objects.
    pub fn is_object_in_service(&self) -> bool {
        self.object_status().is_some_and(|status| !status.is_hidden && status.revoked.is_none())
    }
}
