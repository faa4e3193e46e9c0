//! One request of a front end, as the audit log and the rate limits see it.
//!
//! A front end often reads a key before it acts on it. If that lookup is refused, or the front end refuses the request
//! because of what it has read, the audit log must name the operation that the client attempted, and not the lookup.

use super::client_request::{ClientOperation, ClientRequestId};
use super::journal::{DataPlaneLog, DataPlaneRecord};
use crate::access::request_charges::RequestCharges;
use crate::ids::PrincipalId;
use conclave_formats::Reason;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};

/// The reason in the record of a dry run that has passed. Such a record counts as a refusal, because the client gets no result.
pub const DRY_RUN: &str = "DRY_RUN";

/// One request of a front end. Its in-process calls carry this, and the service reports each of them here. No request from
/// the network can carry one.
#[derive(Clone, Default)]
pub struct Attempt(Arc<Shared>);

#[derive(Default)]
struct Shared {
    request_id: OnceLock<ClientRequestId>,
    operation: OnceLock<ClientOperation>,
    charges: RequestCharges,
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    /// Whether a record says that the request, or one of its changes or key uses, was refused.
    is_recorded: bool,
    /// Whether a change or a key use has succeeded. The refused lookups were then only steps on the way.
    has_succeeded: bool,
    /// The log for rejected calls, and the newest lookup with the caller and key that earlier ones have found.
    newest: Option<(Arc<dyn DataPlaneLog>, DataPlaneRecord)>,
    /// The newest refused lookup. It is recorded in the end if the request has left no other record.
    withheld: Option<DataPlaneRecord>,
}

impl Attempt {
    /// Sets the ID that the client sees in the response. The records of all further calls have it.
    pub fn set_request_id(&self, id: ClientRequestId) {
        let _ = self.0.request_id.set(id);
    }

    /// The ID that the client sees in the response.
    pub fn request_id(&self) -> Option<&ClientRequestId> {
        self.0.request_id.get()
    }

    /// Names the attempted operation. Until then, a refused lookup is recorded at once, under its own name.
    pub fn set_operation(&self, operation: ClientOperation) {
        let _ = self.0.operation.set(operation);
    }

    /// The operation that the client has asked for.
    pub fn operation(&self) -> Option<ClientOperation> {
        self.0.operation.get().copied()
    }

    /// What the request has been charged by the rate limits.
    pub fn charges(&self) -> &RequestCharges {
        &self.0.charges
    }

    /// Adds the request ID and the operation to the record of one of the request's calls.
    pub fn label(&self, record: &mut DataPlaneRecord) {
        if let Some(id) = self.request_id() {
            record.set_request(Some(id.clone()));
        }
        record.details.client_operation = self.operation().map(|it| it.name.into());
    }

    /// Whether [`Self::record_refusal`] needs a lookup first, because the request has not identified its caller.
    pub fn needs_lookup(&self) -> bool {
        let progress = self.0.progress.lock();
        self.operation().is_some() && !progress.is_recorded && progress.newest.is_none()
    }

    /// Records that the request was refused, unless a record says so already. If the last lookup was refused, its reason
    /// takes the place of `reason`.
    pub fn record_refusal(&self, reason: Reason) {
        self.record(reason.as_str());
    }

    /// Records that the request was a dry run that has passed, unless the record of a key use says so already.
    pub fn record_dry_run(&self) {
        self.record(DRY_RUN);
    }

    fn record(&self, reason: &str) {
        let Some(operation) = self.operation() else { return };
        let mut progress = self.0.progress.lock();
        if !std::mem::replace(&mut progress.is_recorded, true)
            && let Some((log, record)) = progress.newest.take()
        {
            write_as(operation, &*log, record, reason);
        }
    }

    /// Reports a call that changes nothing. `record` has a reason only if the call was refused.
    pub fn note_lookup(&self, log: &Arc<dyn DataPlaneLog>, record: DataPlaneRecord) {
        match (record.reason.is_some(), self.operation()) {
            (true, Some(_)) => self.0.progress.lock().withheld = Some(record.clone()),
            (true, None) => write(&**log, &record),
            (false, _) => {}
        }
        self.note_expected_refusal(log, record);
    }

    /// Reports a refusal that the front end was prepared for. It is recorded only if the request then fails.
    pub fn note_expected_refusal(&self, log: &Arc<dyn DataPlaneLog>, mut record: DataPlaneRecord) {
        let mut progress = self.0.progress.lock();
        if let Some((_, earlier)) = &progress.newest {
            if record.principal == PrincipalId::NOBODY {
                record.principal = earlier.principal;
                let credential = record.details.credential.take();
                record.details.credential =
                    credential.or_else(|| earlier.details.credential.clone());
            }
            record.key = record.key.or(earlier.key);
            let instance = record.details.instance.or(earlier.details.instance);
            record.details.instance = instance.filter(|_| record.key.is_none());
        }
        progress.newest = Some((log.clone(), record));
    }

    /// Reports that a change or a key use was refused, which has its own record.
    pub fn note_recorded_refusal(&self) {
        self.0.progress.lock().is_recorded = true;
    }

    /// Reports that a change, its dry run or a key use has succeeded.
    pub fn note_success(&self) {
        self.0.progress.lock().has_succeeded = true;
    }
}

/// A request can end without an error although its lookup was refused, for example if it deletes an object that the caller
/// cannot see. That must leave a record too.
impl Drop for Shared {
    fn drop(&mut self) {
        if let Progress {
            is_recorded: false,
            has_succeeded: false,
            newest: Some((log, _)),
            withheld: Some(record),
        } = std::mem::take(self.progress.get_mut())
            && let Some(operation) = self.operation.get()
        {
            write_as(*operation, &*log, record, "");
        }
    }
}

/// Records a lookup as a refusal of `operation`. `reason` applies if the lookup itself has succeeded.
fn write_as(
    operation: ClientOperation,
    log: &dyn DataPlaneLog,
    mut record: DataPlaneRecord,
    reason: &str,
) {
    let why = record.names().1.unwrap_or(reason);
    record.reason = Some(DataPlaneRecord::reason_of(operation.action, why).into());
    record.details.client_operation = Some(operation.name.into());
    write(log, &record);
}

/// Ignores write errors: the audit log reports them itself, and a refused call had no effect.
fn write(log: &dyn DataPlaneLog, record: &DataPlaneRecord) {
    let _ = log.append(std::slice::from_ref(record));
}
