//! Records the requests and responses of the simulated clients.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use conclave_core::ids::{KeyId, RequestId};

use conclave_checker::history::{History, KeyNo, Operation};
use conclave_testkit::trace::{Trace, TraceEventKind};

/// Collects the operations and observations of a run's clients. Clones share the records.
#[derive(Clone)]
pub struct HistoryRecorder {
    trace: Trace,
    inner: Arc<Mutex<ClientObservations>>,
}

/// How the clients try to delete a key whose deletion requires a second person's approval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DualControlDeletionCase {
    /// One person tries alone. The deletion must never happen.
    Alone,
    /// Two people try together. The deletion may or may not complete.
    Together,
    /// Two people tried together, and the deletion was acknowledged.
    Agreed,
}

/// A successful response to a change.
#[derive(Clone, Copy, Debug)]
pub struct AcknowledgedCall {
    /// The HTTP path of the RPC.
    pub path: &'static str,
    /// The request ID.
    pub request: RequestId,
    /// The log index in the response.
    pub index: u64,
}

/// Everything that the clients recorded during a run.
#[derive(Debug, Default)]
pub struct ClientObservations {
    /// The clients' operations, in completion order.
    pub history: History,
    /// The acknowledged changes of the clients that draw from the table of calls.
    pub acknowledged_calls: Vec<AcknowledgedCall>,
    /// The IDs of the workload's keys, by key number.
    pub keys: BTreeMap<KeyNo, KeyId>,
    /// The IDs of the short-lived keys, by key number.
    pub short: BTreeMap<KeyNo, KeyId>,
    /// The keys whose deletion requires approval, and how the clients tried to delete each.
    pub guarded: BTreeMap<KeyId, DualControlDeletionCase>,
    /// Number of successful encryptions with keys that have a usage limit, by key and version.
    pub encryptions: BTreeMap<(KeyId, u32), u64>,
    /// Descriptions of impossible responses, such as a wrong plaintext.
    pub absurd: Vec<String>,
}

impl HistoryRecorder {
    /// Creates an empty recorder that also writes to `trace`.
    pub fn new(trace: Trace) -> HistoryRecorder {
        HistoryRecorder { trace, inner: Arc::default() }
    }

    /// Adds a completed operation to the history and the trace.
    pub fn add(&self, operation: Operation) {
        let text = format!("{operation:?}");
        self.trace.note(TraceEventKind::Call, (operation.client, operation.node), text.as_bytes());
        self.trace.tell(|| {
            format!(
                "client {} at node {} since {} µs: {:?} -> {:?}",
                operation.client,
                operation.node,
                operation.invoked,
                operation.action,
                operation.outcome
            )
        });
        self.inner().history.operations.push(operation);
    }

    /// Records the acknowledgement of a change that is not part of the history.
    pub fn acknowledge(&self, call: AcknowledgedCall) {
        self.inner().acknowledged_calls.push(call);
    }

    /// Records the ID that a client has learned for a key.
    pub fn learn_key(&self, number: KeyNo, id: KeyId) {
        self.inner().keys.insert(number, id);
    }

    /// Records the ID that a client has learned for a short-lived key.
    pub fn learn_short(&self, number: KeyNo, id: KeyId) {
        self.inner().short.insert(number, id);
    }

    /// Records how the clients are trying to delete a key whose deletion requires approval.
    pub fn guard(&self, key: KeyId, guarded: DualControlDeletionCase) {
        self.trace.tell(|| format!("key {key} is deleted {guarded:?}"));
        self.inner().guarded.insert(key, guarded);
    }

    /// Counts one successful encryption with a version of a key that has a usage limit.
    pub fn count_encryption(&self, key: KeyId, version: u32) {
        self.trace.tell(|| format!("version {version} of the limited key {key} encrypts"));
        *self.inner().encryptions.entry((key, version)).or_default() += 1;
    }

    /// Records an impossible response, which is reported as a violation.
    pub fn absurd(&self, what: String) {
        self.trace.tell(|| format!("absurd: {what}"));
        self.inner().absurd.push(what);
    }

    /// Returns everything recorded so far and leaves the recorder empty.
    pub fn take(&self) -> ClientObservations {
        std::mem::take(&mut *self.inner())
    }

    fn inner(&self) -> MutexGuard<'_, ClientObservations> {
        self.inner.lock().unwrap()
    }
}
