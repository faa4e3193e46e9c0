//! The records of who holds a branch key.

use conclave_core::ids::{KeyId, PrincipalId};
use minicbor::{Decode, Encode};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;

pub(super) type Holder = (PrincipalId, Option<IpAddr>);

#[derive(Clone, Copy, Debug, Default, Encode, Decode)]
pub(super) struct Confirmation {
    #[n(0)]
    pub(super) at_ms: u64,
    #[n(1)]
    pub(super) expires_at_ms: u64,
}

impl Confirmation {
    pub(super) fn extend(&mut self, other: Self) {
        self.at_ms = self.at_ms.max(other.at_ms);
        self.expires_at_ms = self.expires_at_ms.max(other.expires_at_ms);
    }
}

/// What one node knows about the holders of one key.
#[derive(Debug, Encode, Decode)]
pub struct HolderReport {
    #[n(0)]
    pub(super) holders: Vec<(Holder, Confirmation)>,
    /// The time from which the report lacks no confirmation.
    #[n(1)]
    pub(super) complete_since_ms: u64,
}

/// The holders of all keys. Times are those of the node's wall clock.
pub struct CacheHolders(pub(super) Mutex<HolderTable>);

pub(super) struct HolderTable {
    pub(super) holders: BTreeMap<(KeyId, Holder), Confirmation>,
    pub(super) complete_since_ms: u64,
    pub(super) swept_at_ms: u64,
}

impl CacheHolders {
    pub(crate) fn new(now_ms: u64) -> Self {
        Self(Mutex::new(HolderTable {
            holders: BTreeMap::new(),
            complete_since_ms: now_ms,
            swept_at_ms: now_ms,
        }))
    }
}
