//! The audit record of a request that a front end refuses.
//!
//! A front end often reads a key before it acts on it. If that lookup is refused, or the front end refuses the request
//! because of what it has read, the audit log must name the operation that the client attempted, and not the lookup.

use super::client_request::ClientRequestId;
use super::journal::{DataPlaneLog, DataPlaneRecord};
use crate::ids::PrincipalId;
use conclave_formats::Reason;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};

/// One request of a front end, which attaches this to its in-process calls. The service reports each call here.
#[derive(Clone, Default)]
pub struct Attempt(Arc<Shared>);

#[derive(Default)]
struct Shared {
    request_id: OnceLock<ClientRequestId>,
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    /// The RPC that stands for the attempted operation, until the request is refused.
    name: Option<&'static str>,
    /// Whether a refused change or key use has left a record of its own.
    is_recorded: bool,
    /// The log for rejected calls, and the newest lookup with the caller and key that earlier ones have found.
    newest: Option<(Arc<dyn DataPlaneLog>, DataPlaneRecord)>,
    /// The refused lookups. They are recorded under their own names unless the request is refused.
    withheld: Vec<DataPlaneRecord>,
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

    /// Names the attempted operation. Until then, a refused lookup is recorded at once.
    pub fn set_name(&self, name: Option<&'static str>) {
        self.0.progress.lock().name = name;
    }

    /// Whether [`Self::record_refusal`] needs a lookup first, because the request has not identified its caller.
    pub fn needs_lookup(&self) -> bool {
        let progress = self.0.progress.lock();
        progress.name.is_some() && !progress.is_recorded && progress.newest.is_none()
    }

    /// Records that the request was refused, unless a record says so already. If the last lookup was refused, its reason
    /// takes the place of `reason`.
    pub fn record_refusal(&self, reason: Reason) {
        let mut progress = self.0.progress.lock();
        let Some(name) = progress.name.take() else { return };
        progress.withheld.clear();
        if let Some((log, mut record)) = progress.newest.take().filter(|_| !progress.is_recorded) {
            let why = record.names().1.unwrap_or(reason.as_str());
            record.reason = Some(DataPlaneRecord::reason_of(name, why).into());
            write(&*log, &[record]);
        }
    }

    /// Reports a call that changes nothing. `record` has a reason only if the call was refused.
    pub fn note_lookup(&self, log: &Arc<dyn DataPlaneLog>, mut record: DataPlaneRecord) {
        let mut progress = self.0.progress.lock();
        match (record.reason.is_some(), progress.name) {
            (true, Some(_)) => progress.withheld.push(record.clone()),
            (true, None) => write(&**log, std::slice::from_ref(&record)),
            (false, _) => {}
        }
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
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some((log, _)) = self.newest.as_ref().filter(|_| !self.withheld.is_empty()) {
            write(&**log, &self.withheld);
        }
    }
}

/// Ignores write errors: the audit log reports them itself, and a refused call had no effect.
fn write(log: &dyn DataPlaneLog, records: &[DataPlaneRecord]) {
    let _ = log.append(records);
}
