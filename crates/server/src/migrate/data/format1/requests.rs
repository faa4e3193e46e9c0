//! Remembered request ids. Format 1 expires them in one queue for the whole cluster; today each principal has its own.
//!
//! The stored responses are not converted. Request digests are computed differently today, so a retry never matches its
//! record: it is refused with `REQUEST_ID_REUSED`, and does not run twice.

use std::collections::BTreeMap;

use conclave_core::codec::encode;
use conclave_core::ids::{PrincipalId, RequestId};
use conclave_core::limits::REQUEST_MEMORY_MS;
use conclave_core::model::MemoryRecord;
use conclave_core::records::{Records, Table};
use conclave_core::request_memory::{self, UsedRequestId};
use conclave_core::state::StateMut;
use uuid::Uuid;

use super::postcard::{Decoded, Malformed, decode};

/// The most requests that format 1 remembers.
const CAPACITY: usize = 1_000_000;
/// The most requests that it forgets when it remembers a new one.
const EXPIRED_PER_REQUEST: usize = 8;

#[derive(Default)]
pub struct RequestMemory {
    /// The log index of the newest forgotten request.
    pub floor: u64,
    by_index: BTreeMap<u64, UsedRequestId>,
    indexes: BTreeMap<(PrincipalId, RequestId), u64>,
}

impl RequestMemory {
    /// Adds a record of the table `requests`.
    pub fn load(&mut self, key: &[u8], value: &[u8]) -> Decoded<()> {
        let (principal, request) = key.split_at_checked(16).ok_or(Malformed)?;
        let id = |bytes| Uuid::from_slice(bytes).map_err(|_| Malformed);
        let (principal, request) = (PrincipalId(id(principal)?), RequestId(id(request)?));
        let (digest, index, at_ms) = decode(value, |from| {
            let fields = (from.hash()?, from.u64()?, from.u64()?);
            from.skip_rest();
            Ok(fields)
        })?;
        self.insert(UsedRequestId { principal, request, digest, index, at_ms });
        Ok(())
    }

    /// Adds a request that has just been applied, and expires old ones as format 1 does.
    pub fn remember(&mut self, new: UsedRequestId) {
        self.insert(new);
        for _ in 0..EXPIRED_PER_REQUEST {
            let is_full = self.by_index.len() > CAPACITY;
            let Some(oldest) = self.by_index.first_entry() else { return };
            if !is_full && new.at_ms < oldest.get().at_ms.saturating_add(REQUEST_MEMORY_MS) {
                return;
            }
            let oldest = oldest.remove();
            self.indexes.remove(&(oldest.principal, oldest.request));
            self.floor = self.floor.max(oldest.index);
        }
    }

    pub fn get(&self, principal: PrincipalId, request: RequestId) -> Option<&UsedRequestId> {
        self.by_index.get(self.indexes.get(&(principal, request))?)
    }

    /// Gives a principal the cluster's floor. Must precede the principal's requests.
    pub fn write_floor(&self, records: &mut dyn Records, principal: PrincipalId) {
        if self.floor > 0 {
            let memory = MemoryRecord { floor: self.floor, ..MemoryRecord::default() };
            records.put(Table::Memories, principal.bytes(), encode(&memory));
        }
    }

    /// Writes all requests, and returns their number.
    pub fn write_requests(&self, records: &mut dyn Records) -> u64 {
        for used in self.by_index.values() {
            request_memory::mark_used(&mut StateMut(records), used);
        }
        self.by_index.len() as u64
    }

    fn insert(&mut self, used: UsedRequestId) {
        self.indexes.insert((used.principal, used.request), used.index);
        self.by_index.insert(used.index, used);
    }
}
