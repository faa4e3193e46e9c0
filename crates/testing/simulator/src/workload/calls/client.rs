//! Sends the requests of a generator, retries them, and checks what must hold for any call.

use std::fmt;

use conclave_core::ids::RequestId;
use conclave_formats::names::CertName;
use conclave_service::access::client_identity::CertificateIdentity;
use conclave_testkit::SeededRng;
use conclave_testkit::trace::TraceEventKind;
use data_encoding::BASE64;
use serde_json::{Value, json};
use tonic::codegen::Bytes;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use super::call::Call;
use crate::cluster::{CLUSTER, Reply, SimCluster};
use crate::net::RunningFlag;
use crate::recorder::AcknowledgedCall;
use crate::workload::api_client::SimApiClient;
use crate::workload::custodians::Custodians;
use crate::workload::{REQUEST_TIMEOUT, WorkloadClient, uuid};

/// The instance that holds the generators' keys.
pub(super) const INSTANCE: &str = "drawn";
/// A principal without credentials, to which generators give rights on their keys.
pub(super) const GRANTEE: &str = "drawn-grantee";
/// The only field of the response to a call that has opened an approval request. It holds that request's ID.
pub(super) const PENDING_APPROVAL: &str = "pendingApproval";

/// The longest pause before a change or a retry. It sets the share of a run's CPU time that drawn calls take.
const MAX_PAUSE_MS: u64 = 400;
/// Enough attempts to outlast most outages, so that a generator continues after a crash of all nodes.
const ATTEMPTS: u32 = 30;
/// Percent chance that an acknowledged change is sent again, as if its response had been lost.
const REPEAT_PERCENT: u64 = 20;
/// Rejections that describe the node and not the request.
const UNAVAILABLE: [&str; 2] = ["SEALED", "NO_QUORUM"];

/// The caller of a request.
#[derive(Clone, Copy)]
pub(super) enum Actor<'a> {
    Admin,
    Manager,
    Operator,
    Purger,
    /// The holder of this token.
    Bearer(&'a str),
    /// A client with the certificate of node 1.
    Node,
    Anonymous,
}

/// Why a generator has stopped early. It abandons its objects, so an unknown outcome affects no later request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Interruption {
    /// No attempt got a definite response.
    Unanswered(Call),
    /// The call was rejected with this reason.
    Refused(Call, String),
    /// The generator cannot continue in this run, for this reason.
    Skipped(&'static str),
}

/// The result of a generator or of one of its steps.
pub(super) type Step<T = ()> = Result<T, Interruption>;

/// The client through which a generator sends its requests.
pub(super) struct CallClient {
    inner: WorkloadClient,
    pub(super) custodians: Custodians,
    pub(super) repeat_percent: u64,
    going: RunningFlag,
    /// The node that got the latest attempt.
    last_node: u32,
}

impl CallClient {
    pub(super) fn new(inner: WorkloadClient, custodians: Custodians, going: RunningFlag) -> Self {
        Self { inner, custodians, repeat_percent: REPEAT_PERCENT, going, last_node: 1 }
    }

    /// Sends a request through random nodes until one responds. All attempts of a change have the same request ID.
    pub(super) async fn send(
        &mut self,
        actor: Actor<'_>,
        call: Call,
        mut request: Value,
    ) -> Step<Value> {
        if !call.is_change() {
            // A read follows the preceding change without a pause, while some nodes have not applied it yet.
            return self.send_with_retries(actor, call, &request).await;
        }

        self.pause().await;
        let id = RequestId(uuid(self.dice()));
        request["requestId"] = id.to_string().into();
        let response = self.send_with_retries(actor, call, &request).await?;
        self.acknowledge(call, id, &response);

        if self.inner.dice.chance(self.repeat_percent) {
            let repeated = self.send_with_retries(actor, call, &request).await?;
            self.acknowledge(call, id, &repeated);
        }
        Ok(response)
    }

    /// Sends a request once, to the node that responded last. A challenge is valid only there.
    pub(super) async fn send_to_same_node(
        &mut self,
        actor: Actor<'_>,
        call: Call,
        request: Value,
    ) -> Step<Value> {
        self.attempt(self.last_node, actor, call, &request).await
    }

    /// Reports a violation unless a value from a response is the expected one.
    pub(super) fn check(&self, what: &str, actual: &Value, expected: impl Into<Value>) {
        let expected = expected.into();
        if *actual != expected {
            self.report(format!("{what} is {actual} instead of {expected}"));
        }
    }

    /// Reports a violation unless a list from a response has the expected length.
    pub(super) fn check_length(&self, what: &str, list: &Value, expected: usize) {
        let length = list.as_array().map(Vec::len);
        self.check(&format!("the number of {what}"), &length.into(), expected);
    }

    /// Returns an unused name that is valid for any kind of object.
    pub(super) fn new_name(&mut self) -> String {
        format!("drawn-{:016x}", self.dice().roll())
    }

    /// Returns random bytes in base64.
    pub(super) fn random_bytes(&mut self, length: usize) -> String {
        BASE64.encode(&self.dice().bytes(length))
    }

    pub(super) fn dice(&mut self) -> &mut SeededRng {
        &mut self.inner.dice
    }

    pub(super) fn cluster(&self) -> &SimCluster {
        &self.inner.workload.cluster
    }

    pub(super) async fn pause(&mut self) {
        self.inner.think(MAX_PAUSE_MS).await;
    }

    async fn send_with_retries(
        &mut self,
        actor: Actor<'_>,
        call: Call,
        request: &Value,
    ) -> Step<Value> {
        for _ in 0..ATTEMPTS {
            if !self.going.is() {
                return Err(Interruption::Skipped("the run is ending"));
            }

            // Prefer no node, because consecutive requests at different nodes reveal stale state.
            self.inner.home = None;
            let node = self.inner.node();
            match self.attempt(node, actor, call, request).await {
                Err(Interruption::Unanswered(_)) => self.inner.tried(node, false),
                result => return result,
            }
            self.pause().await;
        }
        Err(Interruption::Unanswered(call))
    }

    async fn attempt(
        &mut self,
        node: u32,
        actor: Actor<'_>,
        call: Call,
        request: &Value,
    ) -> Step<Value> {
        self.last_node = node;
        let caller = self.caller(actor);
        let interpret = move |response| interpret(call, response);
        let reply = caller.send_encoded(node, call.path(), call.encode(request), interpret).await;
        self.trace(call, &reply);

        match reply {
            Reply::Answer(response) => Ok(response),
            Reply::Refused(reason) if !UNAVAILABLE.contains(&reason.as_str()) => {
                if is_violation(call, &reason) {
                    self.report(format!("a valid {call:?} is refused with {reason}"));
                }
                Err(Interruption::Refused(call, reason))
            }
            _ => Err(Interruption::Unanswered(call)),
        }
    }

    fn caller(&self, actor: Actor<'_>) -> SimApiClient {
        let workload = &self.inner.workload;
        let anonymous = || SimApiClient::nobody(self.cluster(), self.inner.number, REQUEST_TIMEOUT);

        let caller = match actor {
            Actor::Admin => workload.admin.clone(),
            Actor::Manager => workload.worker.clone(),
            Actor::Operator => workload.operator.clone(),
            Actor::Purger => workload.purger.clone(),
            Actor::Bearer(token) => anonymous().showing(token),
            Actor::Node => anonymous().with_certificate(node_certificate()),
            Actor::Anonymous => anonymous(),
        };
        caller.within(INSTANCE)
    }

    fn acknowledge(&self, call: Call, request: RequestId, response: &Value) {
        if response.get(PENDING_APPROVAL).is_none() && call != Call::RequestKeyChanges {
            let index = response["logIndex"].as_u64().expect("each change returns its log index");
            let acknowledged = AcknowledgedCall { path: call.path(), request, index };
            self.inner.workload.recorder.acknowledge(acknowledged);
        }
    }

    /// Adds an attempt to the trace. It leaves out the response, because an ML-KEM ciphertext cannot be seeded.
    fn trace(&self, call: Call, reply: &Reply<Value>) {
        let text = match reply {
            Reply::Answer(response) => format!("{call:?} -> index {}", response["logIndex"]),
            failure => format!("{call:?} -> {failure:?}"),
        };

        let trace = self.cluster().trace();
        trace.note(TraceEventKind::Call, (self.inner.number, self.last_node), text.as_bytes());
        trace.tell(|| format!("client {} at node {}: {text}", self.inner.number, self.last_node));
    }

    fn report(&self, violation: String) {
        let text = format!("client {} at node {}: {violation}", self.inner.number, self.last_node);
        self.inner.workload.recorder.absurd(text);
    }
}

impl fmt::Display for Interruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Interruption::Unanswered(call) => write!(f, "{call:?} got no response"),
            Interruption::Refused(call, reason) => write!(f, "{call:?} was refused with {reason}"),
            Interruption::Skipped(reason) => f.write_str(reason),
        }
    }
}

/// Whether no fault explains this rejection of a valid request. An object that is missing or exists already means that a
/// change was lost or executed twice, or that a node has read stale state.
fn is_violation(call: Call, reason: &str) -> bool {
    use Call::*;

    match (reason, call) {
        // A node reports in this way that its disk is full or has failed.
        ("INTERNAL", ReadBackup) => false,
        // Sessions and ceremonies expire when the clocks jump.
        ("NOT_FOUND", SignOut | ReviewCeremony | StopRecovery | EndRenewal) => false,
        // So does the invitation of the node that gets a site.
        ("NOT_FOUND", SetSite) => false,
        // Nodes find a claim only after a while, and forget it when they restart.
        ("NOT_FOUND", ClearClaim) => false,
        // An interrupted generator may have left its ceremony running.
        ("ALREADY_EXISTS", SubmitProof | RotateWrappingKey) => false,
        ("INTERNAL" | "NOT_FOUND" | "ALREADY_EXISTS" | "REQUEST_ID_REUSED", _) => true,
        _ => false,
    }
}

/// Converts a response to JSON. A new approval request counts as a success, and a batch fails with its first item.
fn interpret(call: Call, response: Result<Bytes, Status>) -> Result<Value, Status> {
    let response = match response {
        Ok(bytes) => call.decode(bytes),
        Err(status) => {
            let info = status.get_details_error_info();
            let pending = info.filter(|info| info.reason == "APPROVAL_REQUIRED").ok_or(status)?;
            json!({PENDING_APPROVAL: pending.metadata["approval"]})
        }
    };

    match response["results"][0]["refused"]["reason"].as_str() {
        Some(reason) => {
            let details = ErrorDetails::with_error_info(reason, CLUSTER, []);
            Err(Status::with_error_details(Code::Aborted, "the first item was refused", details))
        }
        None => Ok(response),
    }
}

fn node_certificate() -> CertificateIdentity {
    CertificateIdentity {
        name: Some(CertName::Node { cluster: CLUSTER.to_owned(), id: 1 }),
        sha256: [8; 32],
        key_sha256: [8; 32],
        since_ms: 0,
        over_ms: u64::MAX,
    }
}
