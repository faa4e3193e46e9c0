//! Under `dual-control`, one approval can cover a stated number of imports from another server. Approvers cannot check imported
//! bytes, so a request for each of a thousand objects would add nothing.

use super::provenance::Provenance;
use crate::access::Authenticated;
use crate::access::caller::CredentialRef;
use crate::ids::{InstanceId, PrincipalId, RingId};
use crate::instances::model::{ApprovedMigration, RingRecord};
use crate::limits;
use crate::machine::context::ApplyContext;

/// Returns the migration that covers the caller's next import into the key ring.
pub(crate) fn of_caller(
    step: &ApplyContext,
    instance: InstanceId,
    ring: RingId,
) -> Option<ApprovedMigration> {
    step.read().ring(instance, ring)?.migration.filter(|migration| {
        migration.requester == step.principal && step.time.approvals_ms() < migration.until_ms
    })
}

/// Starts the migration that an approved import has asked for, or counts the import against the caller's migration.
pub(crate) fn record_import(
    step: &mut ApplyContext,
    who: &Authenticated,
    instance: InstanceId,
    ring: RingId,
    provenance: &Provenance,
) {
    let request = match who.credential() {
        Some(CredentialRef::Approval(id)) => step.read().approval(*id),
        _ => None,
    };
    let took_two = request.is_some_and(|request| request.takes_two == Some(true));

    let changed = if took_two {
        (provenance.further_imports > 0).then(|| ApprovedMigration {
            requester: step.principal,
            imports_left: provenance.further_imports,
            approved_at_ms: step.time.unscaled_ms,
            until_ms: step.time.approvals_ms().saturating_add(limits::MIGRATION_MS),
        })
    } else {
        of_caller(step, instance, ring).map(|open| ApprovedMigration {
            imports_left: open.imports_left.saturating_sub(1),
            ..open
        })
    };

    let Some((changed, record)) = changed.zip(step.read().ring(instance, ring)) else { return };
    let migration = (changed.imports_left > 0).then_some(changed);
    step.state.put_ring(&RingRecord { migration, ..record });
}

/// Ends the migration into a client's key ring if the client has connected after the approval. From then on, an import could
/// replace a key that is in use.
pub(crate) fn record_connection(step: &mut ApplyContext, client: PrincipalId, at_ms: u64) {
    let state = step.read();
    let home = state.principal(client).and_then(|client| client.object_ring());
    let Some(ring) = home.and_then(|(instance, ring)| state.ring(instance, ring)) else { return };

    if ring.migration.is_some_and(|migration| migration.approved_at_ms <= at_ms) {
        step.state.put_ring(&RingRecord { migration: None, ..ring });
    }
}
