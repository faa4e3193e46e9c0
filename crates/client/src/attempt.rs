//! One attempt at one node, and what it says about whether the call took effect.

use std::error::Error as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use conclave_proto::rpc;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use rustls::ClientConfig;
use tokio::time::{Instant, timeout_at};
use tonic::codegen::Bytes;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use crate::connection::TransportError;
use crate::encoded::{AnyAnswer, EncodedCall};
use crate::error::Error;
use crate::node::{Node, Wire};
use crate::reason::Reason;

/// "At least this fresh", towards a node.
const MIN_INDEX: &str = "x-conclave-min-index";
/// The instance whose keys, aliases and key rings are meant, towards a node.
const INSTANCE: &str = "x-conclave-instance";
/// The applied log index of an answer.
const INDEX: &str = "x-conclave-index";
/// The standard health check of gRPC.
const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";
/// How much earlier than ours the node's deadline ends: at most this, so that its own answer (say,
/// that it has no quorum) still arrives.
const ANSWER_SLACK: Duration = Duration::from_millis(250);

/// How long a node is listened to for the reason why it refused our certificate.
const REFUSAL_WAIT: Duration = Duration::from_secs(1);

/// What became of one attempt.
pub(crate) enum Attempt {
    /// The node did it.
    Answered(AnyAnswer),
    /// The node decided not to.
    Refused(Error),
    /// The request never left: it certainly had no effect.
    NotSent(Error),
    /// The request may have left and no answer came: it may have had an effect.
    Lost(Error),
}

/// How long an attempt may take, from its start.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Budget {
    /// Until there is a connection.
    pub(crate) connection: Duration,
    /// Until there is an answer; not less.
    pub(crate) answer: Duration,
}

/// What every attempt of a client shares.
pub(crate) struct Caller {
    tls: Arc<ClientConfig>,
    bearer: Option<HeaderValue>,
    instance: Option<HeaderValue>,
    /// The highest log index seen in an answer.
    index: AtomicU64,
    /// What that was when a change was first sent.
    first_index: OnceLock<u64>,
}

impl Caller {
    /// Shows `bearer`, and names `instance`, in every call.
    pub(crate) fn new(
        tls: Arc<ClientConfig>,
        bearer: Option<HeaderValue>,
        instance: Option<HeaderValue>,
    ) -> Self {
        Caller { tls, bearer, instance, index: AtomicU64::new(0), first_index: OnceLock::new() }
    }

    /// The highest log index seen so far.
    pub(crate) fn index(&self) -> u64 {
        self.index.load(Ordering::Relaxed)
    }

    /// See [`crate::Client::first_index`].
    pub(crate) fn first_index(&self) -> Option<u64> {
        self.first_index.get().copied().filter(|index| *index > 0)
    }

    /// A change is about to be sent, after this index was seen; 0: none.
    pub(crate) fn begins(&self, seen_index: u64) {
        self.first_index.get_or_init(|| seen_index);
    }

    /// Asks a node for nothing but the log index that each answer carries.
    pub(crate) async fn look(&self, node: &Node, budget: Budget) -> Result<(), Error> {
        // Serves on sealed nodes too, and asks no other node.
        let request = HealthCheckRequest { service: "conclave.v1.Operator".to_owned() };
        let call = EncodedCall::new::<_, HealthCheckResponse>(HEALTH_CHECK, &request);
        match self.attempt(node, &call, 0, budget).await {
            Attempt::Answered(_) | Attempt::Refused(_) => Ok(()),
            Attempt::NotSent(error) | Attempt::Lost(error) => Err(error),
        }
    }

    /// One attempt, asking for a state at or above `min_index`. If nothing left because a
    /// connection from before had died, a new one is tried at once.
    pub(crate) async fn attempt(
        &self,
        node: &Node,
        call: &EncodedCall,
        min_index: u64,
        budget: Budget,
    ) -> Attempt {
        let start = Instant::now();
        let end = start + budget.answer;
        loop {
            let wire = match timeout_at(start + budget.connection, node.wire(&self.tls)).await {
                Ok(Ok(wire)) => wire,
                Ok(Err(why)) => return Attempt::NotSent(unreachable(node, &why)),
                Err(_) => {
                    let why = format!("no connection within {}", seconds(budget.connection));
                    return Attempt::NotSent(unreachable(node, &why));
                }
            };
            let Wire { connection, origin, reused } = wire;
            let left = end.saturating_duration_since(Instant::now());
            let message = self.message(call, min_index, left);
            let sent = rpc::unary_encoded(connection, origin, call.path, message);
            let outcome = match timeout_at(end, sent).await {
                Ok(outcome) => outcome,
                Err(_) => {
                    node.forget().await;
                    return Attempt::Lost(no_answer(node, budget.answer));
                }
            };
            match self.outcome(node, call, outcome) {
                Attempt::NotSent(_) if reused => node.forget().await,
                failed @ (Attempt::NotSent(_) | Attempt::Lost(_)) if !reused => {
                    return self.explain(node, end, failed).await;
                }
                other => return other,
            }
        }
    }

    /// The same failure of a fresh connection, unless the cause is that the node refuses our
    /// certificate: then no request was looked at.
    async fn explain(&self, node: &Node, end: Instant, failed: Attempt) -> Attempt {
        if !self.tls.client_auth_cert_resolver.has_certs() {
            return failed;
        }
        let end = end.min(Instant::now() + REFUSAL_WAIT);
        match timeout_at(end, node.certificate_refusal(&self.tls)).await {
            Ok(Some(alert)) => Attempt::Refused(certificate_refused(node, &alert)),
            _ => failed,
        }
    }

    fn message(&self, call: &EncodedCall, min_index: u64, left: Duration) -> Request<Bytes> {
        let mut headers = self.headers(min_index);
        if let Some(reason) = &call.reason {
            headers.insert(conclave_formats::approval_reason::HEADER, reason.clone());
        }
        let mut message = Request::new(call.request.clone());
        *message.metadata_mut() = MetadataMap::from_headers(headers);
        message.set_timeout(left.saturating_sub(ANSWER_SLACK.min(left / 10)));
        message
    }

    fn outcome(
        &self,
        node: &Node,
        call: &EncodedCall,
        outcome: Result<Response<Bytes>, Status>,
    ) -> Attempt {
        match outcome {
            Ok(answer) => {
                self.note_index(answer.metadata());
                match (call.decode)(answer.into_inner()) {
                    Ok(answer) => Attempt::Answered(answer),
                    Err(status) => classify(node, &status),
                }
            }
            Err(status) => {
                self.note_index(status.metadata());
                classify(node, &status)
            }
        }
    }

    /// The headers of every call. The bytes of token and instance are shared, not copied.
    fn headers(&self, min_index: u64) -> HeaderMap {
        let mut headers = HeaderMap::with_capacity(4);
        if let Some(bearer) = &self.bearer {
            headers.insert(AUTHORIZATION, bearer.clone());
        }
        if let Some(instance) = &self.instance {
            headers.insert(INSTANCE, instance.clone());
        }
        if min_index > 0 {
            headers.insert(MIN_INDEX, HeaderValue::from(min_index));
        }
        headers
    }

    fn note_index(&self, metadata: &MetadataMap) {
        let seen = metadata.get(INDEX).and_then(|value| value.to_str().ok()?.parse().ok());
        self.index.fetch_max(seen.unwrap_or(0), Ordering::Relaxed);
    }
}

/// Tells a node's decision from a failure of the transport.
fn classify(node: &Node, status: &Status) -> Attempt {
    if let Some(refusal) = Error::from_refusal(status) {
        return Attempt::Refused(refusal);
    }
    if let Some(cause) = status.source().and_then(|cause| cause.downcast_ref::<TransportError>()) {
        let error = unreachable(node, &cause.to_string());
        return if cause.sent { Attempt::Lost(error) } else { Attempt::NotSent(error) };
    }
    let error = Error::from_bare_status(status, node.addr());
    match status.code() {
        Code::Unauthenticated
        | Code::PermissionDenied
        | Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::FailedPrecondition
        | Code::ResourceExhausted
        | Code::OutOfRange
        | Code::Unimplemented => Attempt::Refused(error),
        _ => Attempt::Lost(error),
    }
}

fn unreachable(node: &Node, why: &str) -> Error {
    Error::new(
        Reason::Unreachable,
        format!("{} cannot be reached: {why}", node.addr()),
        "check the address (`addrs`), that the node runs, and the CA certificate (`ca_cert`)",
    )
}

fn no_answer(node: &Node, waited: Duration) -> Error {
    let text = format!("{} gave no answer within {}", node.addr(), seconds(waited));
    Error::new(Reason::DeadlineExceeded, text, "see which nodes answer: `Status`")
}

fn certificate_refused(node: &Node, alert: &str) -> Error {
    Error::new(
        Reason::Unauthenticated,
        format!("{} refused the client certificate: {alert}", node.addr()),
        "show a certificate that the cluster's CA issued and that has not expired",
    )
}

fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}
