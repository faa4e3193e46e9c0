//! Audits what derived branch keys permit beyond the item that has asked for them.
//!
//! Without these records, usage counts would show a version as idle while clients read with it, and a role suggestion would
//! drop one of the two actions. One record for each call is enough for both, however many tenants the call loads.

use conclave_core::audit::journal::{AuditLogUnwritable, DataPlaneRecord, Operation};
use conclave_core::ids::KeyId;
use conclave_service::audit::journal_writer::DataPlaneLogWriter;
use conclave_service::error::ApiError;
use conclave_service::keyring::cache_permit::CachePermit;
use futures::future::try_join_all;
use std::collections::BTreeMap;

/// The record for each use that one call has made possible, or `None` if an item's own record covers that use.
#[derive(Default)]
pub(super) struct DisclosedUses(BTreeMap<(KeyId, u32, Operation), Option<DataPlaneRecord>>);

impl DisclosedUses {
    /// Adds the uses of one item's derived keys. `own` is the item's record, which names the primary version.
    pub(super) fn add(&mut self, permit: &CachePermit, own: &DataPlaneRecord) {
        let key = permit.key.id;
        let primary = permit.key.primary_version;
        self.0.insert((key, primary, own.operation), None);

        let reads = permit.versions.iter().map(|decision| (decision.version(), Operation::Decrypt));
        for (version, operation) in reads.chain([(primary, Operation::GenerateDataKey)]) {
            self.0.entry((key, version, operation)).or_insert_with(|| {
                Some(DataPlaneRecord { operation, version: Some(version), ..own.clone() })
            });
        }
    }

    /// Writes the records. Call it before the items' own records release the keys.
    pub(super) async fn write(self, log: &DataPlaneLogWriter, at_ms: u64) -> Result<(), ApiError> {
        let mut writes = Vec::new();
        for record in self.0.into_values().flatten() {
            writes.push(log.record(DataPlaneRecord { at_ms, ..record }));
        }

        try_join_all(writes).await.map(drop).map_err(|AuditLogUnwritable| ApiError::audit_blocked())
    }
}
