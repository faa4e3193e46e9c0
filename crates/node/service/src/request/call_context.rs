//! Per-call metadata apart from the request message: credential, deadline, minimum log index and connection.
pub use conclave_formats::metadata::INDEX;
pub(crate) use conclave_formats::metadata::MIN_INDEX;

use super::call_batch::CallBatch;
use super::call_rate_limits::CallRateLimits;
use super::deadline::Deadline;
use super::selector::{self, InstanceSelector};
use super::turns::Tenant;
use super::validate;
use super::view_and_time::ViewAndTime;
use super::worker_queues::WorkerQueues;
use crate::access::client_identity::PeerIdentity;
use crate::access::credential::{self, PresentedCredential};
use crate::access::jwt_verifier::JwtVerifier;
use crate::error::ApiError;
use crate::keyring::seal_state::WrappingKeyStore;
use conclave_core::access::AccessLookup;
use conclave_core::access::last_use::Validity;
use conclave_core::access::request_charges::RequestCharges;
use conclave_core::audit::attempt::Attempt;
use conclave_core::audit::caller_credential::{CallerCredential, CredentialId};
use conclave_core::audit::client_request::ClientRequestId;
use conclave_core::audit::journal::DataPlaneRecord;
use conclave_core::codec::canonical_hash::CanonicalHasher;
use conclave_core::ids::{InstanceId, KeyId, PrincipalId, RequestId};
use conclave_core::machine::consequences::Consequences;
use conclave_core::ports::front_end::FrontEndOptions;
use conclave_core::ports::platform::{Entropy, random_uuid};
use conclave_core::ports::replica::{AppliedStateRecords, Replica};
use conclave_formats::names::qualified;
use conclave_proto::rpc::{Change, Rpc};
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};

/// The request id and digest by which a retry of a mutation is recognized.
#[derive(Clone, Copy, Debug)]
pub struct IdempotencyKey {
    /// The caller's request id.
    pub id: RequestId,
    /// Digest of the request. A retry with the same id must have the same digest.
    pub digest: [u8; 32],
}

/// The key or instance that a call targets, for the audit record of a refusal.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RefusalAuditTarget {
    Key(KeyId),
    Instance(InstanceId),
}

/// The parsed metadata of one RPC, and the state that is collected while it is authenticated and authorized. A clone is the
/// same call.
#[derive(Clone)]
pub struct CallContext {
    pub(super) claim: Arc<Result<PresentedCredential, ApiError>>,
    /// Set if the call is an item of a batch.
    pub(crate) batch: Option<Arc<CallBatch>>,
    /// The client's connection: certificate and source address.
    pub peer: PeerIdentity,
    /// The time by which the call must complete.
    pub deadline: Deadline,
    /// The highest applied index that the client has seen; see [`MIN_INDEX`].
    pub(crate) min_index: Option<u64>,
    /// The instance that the client selected; see [`INSTANCE`].
    pub instance: Option<InstanceSelector>,
    /// Whether no name may select another instance: the call is signed with an access key, or its front end says so.
    pub(super) has_fixed_instance: bool,
    /// The caller's justification for the request, for approvers and the audit log.
    pub(crate) reason: Option<String>,
    /// See [`CONFIRM_FIRST`].
    pub(crate) confirms_first: bool,
    /// See [`ACCEPT`].
    pub(crate) accepted: Consequences,
    /// Whether the call [takes a turn](Self::turn) after each read barrier.
    pub takes_turns: bool,
    /// The queues of the runtime that serves this call.
    pub(crate) worker: Arc<WorkerQueues>,
    /// Verifies JWTs against the keys of the trusted issuers.
    pub(crate) issuers: Arc<JwtVerifier>,
    /// Unwraps the secret of an access key, and decrypts a login token. Set only if the call has one of them.
    pub(super) wrapping_keys: Option<Arc<WrappingKeyStore>>,
    /// Knows the members that may have signed a login token. Set only if the call has one.
    pub(super) replica: Option<Arc<dyn Replica>>,
    /// The request of a front end to which the call belongs.
    pub(crate) attempt: Option<Attempt>,
    /// `None` for a call from the network.
    pub(super) front_end: Option<Arc<FrontEndOptions>>,
    /// The request id in the header for audit records.
    pub(super) header_request: Option<RequestId>,
    pub(super) quota: Arc<CallRateLimits>,
    pub(super) entropy: Arc<dyn Entropy>,
    pub(super) progress: Arc<CallProgress>,
}

/// What is collected while a call is authenticated and authorized.
#[derive(Default)]
pub(super) struct CallProgress {
    principal: OnceLock<PrincipalId>,
    /// The credential that was presented, once it has been identified.
    audit_credential: OnceLock<Option<CallerCredential>>,
    tenant: OnceLock<Tenant>,
    /// The idempotency key, if the client has chosen it.
    message_request: OnceLock<RequestId>,
    /// The key or instance that the call targets, once resolved.
    object: OnceLock<RefusalAuditTarget>,
    /// Whether the control-plane audit log already records the outcome of this call.
    is_in_chain: AtomicBool,
    /// Whether the command carries a reason, at a feature level at which its audit record keeps it.
    has_recordable_reason: AtomicBool,
    /// Whether the call only revokes access, which exempts it from the instance's quota.
    revokes: AtomicBool,
    /// Whether the call is in the metric of its instance.
    is_metered: AtomicBool,
    /// Cached result of the per-principal rate limit, so that repeated authorization counts the call only once.
    counted: OnceLock<Result<(), ApiError>>,
    /// Cached result of the rate limit of the first instance that the call targets.
    counted_in: OnceLock<Result<(), ApiError>>,
    /// Set if the call is a sign-out, which is allowed from any network.
    leaves: OnceLock<()>,
}

impl CallContext {
    /// Returns the request id of a mutation and a digest of the rest of the request. The digest covers the whole
    /// message, so that no field can be forgotten, plus the RPC name and the selected instance.
    pub fn idempotency_key<R: Rpc<Request: Change>>(
        &self,
        request: &R::Request,
    ) -> Result<IdempotencyKey, ApiError> {
        // Reject a caller without a credential before processing a possibly large message.
        self.credential()?;
        let (id, rest) = request.take_apart();
        let id = match id.is_empty() {
            // The request runs once, and its caller cannot retry it safely.
            true => RequestId(random_uuid(&*self.entropy)),
            false => {
                let id = validate::request_id(&id)?;
                self.progress.message_request.get_or_init(|| id);
                id
            }
        };
        let instance = self.instance.as_ref().map(ToString::to_string);
        let mut form = CanonicalHasher::new("conclave request v2");
        form.text(R::PATH).optional(instance.as_deref().map(str::as_bytes));
        Ok(IdempotencyKey { id, digest: form.bytes(&rest).finish() })
    }

    /// Returns a context with the same metadata, in which nothing is counted or resolved yet.
    pub(super) fn for_item_of(&self, batch: Arc<CallBatch>) -> Self {
        Self { batch: Some(batch), takes_turns: false, progress: Arc::default(), ..self.clone() }
    }

    /// Waits until the call may do the next step of some long work, which should take about 100 microseconds.
    pub async fn turn(&self, point: &ViewAndTime) {
        let tenant = self.progress.tenant.get_or_init(|| {
            let caller = self.identify(&point.view, point.now.rights_ms());
            let principal = caller.map_or(PrincipalId::NOBODY, |caller| caller.principal());
            let team = point.view.principal(principal).and_then(|record| record.instance);
            Tenant { instance: team.or_else(|| point.instance(self.instance.as_ref())), principal }
        });
        self.worker.turns.take(*tenant).await;
    }

    /// Like [`Self::turn`], for a step that costs as much of the quota of `instance` as a call.
    pub async fn charged_turn(&self, point: &ViewAndTime, instance: InstanceId) {
        self.quota.count_step(instance, self.deadline.elapsed_ms());
        self.turn(point).await;
    }

    /// Splits the instance off the name of something new. With a fixed instance, the slash stays an invalid character.
    pub fn split_instance<'a>(
        &self,
        field: &str,
        text: &'a str,
    ) -> Result<(Option<InstanceSelector>, &'a str), ApiError> {
        if self.has_fixed_instance {
            return Ok((None, text));
        }

        let (instance, name) = qualified::split(text);
        Ok((selector::qualifier(field, instance)?, name))
    }

    /// Returns the options of the front end that makes this call, or else the defaults.
    pub fn options(&self) -> &FrontEndOptions {
        static NATIVE: LazyLock<FrontEndOptions> = LazyLock::new(FrontEndOptions::default);
        self.front_end.as_deref().unwrap_or(&NATIVE)
    }

    /// Makes all further mutations of this call a dry run.
    pub fn begin_dry_run(&mut self) {
        Arc::make_mut(self.front_end.get_or_insert_default()).dry_run.get_or_insert_default();
    }

    /// Whether the call must change and spend nothing.
    pub fn is_dry_run(&self) -> bool {
        self.options().dry_run.is_some()
    }

    /// Returns `state` as the call's mutation sees it: in a dry run, with the effects of the earlier steps.
    pub fn visible_state(
        &self,
        state: Box<dyn AppliedStateRecords>,
    ) -> Box<dyn AppliedStateRecords> {
        match &self.options().dry_run {
            Some(dry_run) => dry_run.applied_to(state),
            None => state,
        }
    }

    /// Returns `associated_data` if it may be read as an encryption context.
    pub(crate) fn context_source<'a>(&self, associated_data: Option<&'a [u8]>) -> Option<&'a [u8]> {
        associated_data.filter(|_| !self.options().has_opaque_associated_data)
    }

    /// Returns the call's batch if what it has checked holds at `point`.
    pub(crate) fn batch_at(&self, point: &ViewAndTime) -> Option<&CallBatch> {
        self.batch.as_deref().filter(|batch| batch.is_at(point))
    }

    /// Counts one more call against the rate limit of its source.
    pub(super) fn count_source(&self) -> Result<(), ApiError> {
        self.quota.count_source(self.peer.source, self.charges(), self.deadline.elapsed_ms())
    }

    /// Returns what the call's request has been charged, if that is a front end's.
    fn charges(&self) -> Option<&RequestCharges> {
        self.attempt.as_ref().map(Attempt::charges)
    }

    /// Returns the principal whose credential was presented, if it has been identified.
    pub fn principal(&self) -> Option<PrincipalId> {
        self.progress.principal.get().copied()
    }

    /// Returns the credential that was presented, if it has been identified.
    pub(crate) fn audit_credential(&self) -> Option<&CallerCredential> {
        self.progress.audit_credential.get()?.as_ref()
    }

    /// Records the credential that was presented, whether or not it is still valid, and returns it.
    pub(super) fn presents(
        &self,
        credential: impl FnOnce() -> Option<CallerCredential>,
    ) -> Option<&CallerCredential> {
        self.progress.audit_credential.get_or_init(credential).as_ref()
    }

    /// Notes that a credential of `principal` has authenticated this call.
    pub(super) fn note_use(&self, id: &CredentialId, principal: PrincipalId, at_ms: u64) {
        let is_certificate = matches!(self.claim(), Ok(PresentedCredential::Principal(_)));
        let certificate = self.peer.certificate.as_ref().filter(|_| is_certificate);
        let validity =
            certificate.map(|it| Validity { since_ms: it.since_ms, until_ms: it.over_ms });
        self.quota.credential_uses.note(id, principal, at_ms, validity);
    }

    /// Returns the id by which the client knows this request: that of a front end, of the message, or of the header.
    pub(crate) fn client_request(&self) -> Option<ClientRequestId> {
        let native = || self.progress.message_request.get().copied().or(self.header_request);
        let of_front_end = self.attempt.as_ref().and_then(Attempt::request_id).cloned();
        of_front_end.or_else(|| native().map(|id| id.0.into()))
    }

    /// Adds the request id, and the operation that a front end's client has asked for, to an audit record.
    pub(crate) fn label(&self, record: &mut DataPlaneRecord) {
        record.set_request(self.client_request());
        self.attempt.iter().for_each(|attempt| attempt.label(record));
    }

    /// Returns the key or instance that the call targets, if it has been resolved.
    pub(crate) fn object(&self) -> Option<RefusalAuditTarget> {
        self.progress.object.get().copied()
    }

    /// Records the key or instance that the call targets. Only the first value is kept.
    pub(crate) fn is_about(&self, object: RefusalAuditTarget) {
        self.progress.object.get_or_init(|| object);
    }

    /// Whether the state machine has recorded the outcome, so that the node need not record a refusal.
    pub(crate) fn is_in_chain(&self) -> bool {
        self.progress.is_in_chain.load(Ordering::Relaxed)
    }

    /// Sets whether the state machine has recorded the outcome; see [`CallContext::is_in_chain`].
    pub fn set_in_chain(&self, is_in_chain: bool) {
        self.progress.is_in_chain.store(is_in_chain, Ordering::Relaxed);
    }

    /// Notes that the audit record of the call's command will have its reason.
    pub(super) fn note_recordable_reason(&self) {
        self.progress.has_recordable_reason.store(true, Ordering::Relaxed);
    }

    /// Whether the audit log has the caller's reason.
    pub fn is_reason_recorded(&self) -> bool {
        self.progress.has_recordable_reason.load(Ordering::Relaxed) && self.is_in_chain()
    }

    /// Exempts the call from the quota of its instance, so that a client that exhausts the quota cannot block a revocation.
    pub fn revokes(&self) {
        self.progress.revokes.store(true, Ordering::Relaxed);
    }

    /// Records the principal whose credential was presented, whether or not the credential is still valid.
    pub(crate) fn shows(&self, principal: PrincipalId) {
        self.progress.principal.get_or_init(|| principal);
    }

    /// Marks the call as a sign-out, which exempts it from the session's network restriction.
    pub fn leaves(&self) {
        self.progress.leaves.get_or_init(|| ());
    }

    /// Returns whether the call may use a session that was started in `network`. A sign-out always may.
    pub(crate) fn may_use_session_from(&self, network: &str) -> bool {
        self.progress.leaves.get().is_some()
            || credential::network(&self.peer).as_deref() == Some(network)
    }

    /// Counts the call, at most once, against the principal's rate limit.
    pub(crate) fn count(&self, principal: PrincipalId) -> Result<(), ApiError> {
        let now_ms = || self.deadline.elapsed_ms();
        self.progress
            .counted
            .get_or_init(|| self.quota.count_principal(principal, self.charges(), now_ms()))
            .clone()
    }

    /// Counts the call, at most once, against an instance's quota of `per_second` calls. Revocations are exempt.
    pub(crate) fn count_for_instance(
        &self,
        instance: InstanceId,
        per_second: NonZeroU32,
    ) -> Result<(), ApiError> {
        if self.progress.revokes.load(Ordering::Relaxed) {
            return Ok(());
        }
        let now_ms = || self.deadline.elapsed_ms();
        let count = || self.quota.count_instance(instance, per_second, self.charges(), now_ms());
        self.progress.counted_in.get_or_init(count).clone()
    }

    /// Counts this call, or the front end's request to which it belongs, once for the metric of an instance's requests.
    pub(crate) fn meter(&self, instance: InstanceId) {
        if !self.progress.is_metered.swap(true, Ordering::Relaxed)
            && self.charges().is_none_or(|it| it.meter(instance))
        {
            *self.quota.requests.lock().entry(instance).or_default() += 1;
        }
    }

    /// Returns the presented credential, or the error from parsing it.
    pub(crate) fn claim(&self) -> Result<&PresentedCredential, ApiError> {
        (*self.claim).as_ref().map_err(Clone::clone)
    }

    /// Whether the call serves another product's client, which cannot accept a consequence and expects that product's defaults.
    pub fn is_of_other_product(&self) -> bool {
        self.attempt.as_ref().is_some_and(|attempt| attempt.operation().is_some())
            && !self.confirms_first
    }

    /// Whether the call serves a request to the AWS KMS API, the only one in which requests are signed.
    pub fn is_aws_request(&self) -> bool {
        use PresentedCredential::{Signature, TemporarySignature};
        matches!(&*self.claim, Ok(Signature(_) | TemporarySignature(..)))
    }

    /// Returns the presented credential, or an error if there is none. This rejects anonymous callers before any other
    /// node is contacted.
    pub fn credential(&self) -> Result<&PresentedCredential, ApiError> {
        match self.claim()? {
            PresentedCredential::Nothing => Err(credential::missing(&self.peer)),
            claim => Ok(claim),
        }
    }
}
