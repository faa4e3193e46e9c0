//! What a call brings beside its message: credential, deadline, freshness, connection.

use crate::config::ApiConfig;
use crate::credential::{self, Claim};
use crate::deadline::Deadline;
use crate::error::ApiError;
use crate::identity::PeerIdentity;
use crate::issuers::Issuers;
use crate::quota::Quota;
use crate::rounds::Rounds;
use crate::validate::{self, InstanceSelector};
use conclave_core::canonical::Canonical;
use conclave_core::ids::{InstanceId, KeyId, PrincipalId, RequestId};
use conclave_core::seams::Clock;
use conclave_formats::approval_reason;
use conclave_proto::rpc::{Change, Rpc};
use http::{Extensions, HeaderMap};
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// Applied index that the caller has seen and wants to be covered.
pub(crate) const MIN_INDEX: &str = "x-conclave-min-index";
/// Applied index in each answer.
pub(crate) const INDEX: &str = "x-conclave-index";

/// The instance in which names are looked up and keys are made; by id or name.
pub(crate) const INSTANCE: &str = "x-conclave-instance";

/// What makes a request known again when it is repeated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asked {
    /// The caller's request id.
    pub(crate) id: RequestId,
    /// What a repeat with the same id must match.
    pub(crate) digest: [u8; 32],
}

/// What a call names, for the audit record of a refusal.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Object {
    Key(KeyId),
    Instance(InstanceId),
}

/// A call before anything about it has been decided.
pub(crate) struct Call {
    claim: Result<Claim, ApiError>,
    /// The connection.
    pub(crate) peer: PeerIdentity,
    /// Until when it may run.
    pub(crate) deadline: Deadline,
    /// See [`MIN_INDEX`].
    pub(crate) min_index: Option<u64>,
    /// See [`INSTANCE`].
    pub(crate) instance: Option<InstanceSelector>,
    /// The caller's reason, for approvers.
    pub(crate) reason: Option<String>,
    /// Those of the runtime that serves it.
    pub(crate) rounds: Arc<Rounds>,
    /// Whose JWTs are believed.
    pub(crate) issuers: Arc<Issuers>,
    quota: Arc<Quota>,
    principal: OnceLock<PrincipalId>,
    /// The key or instance that it names.
    object: OnceLock<Object>,
    /// Whether the audit chain has its outcome.
    is_in_chain: AtomicBool,
    /// Whether it only takes a right away, which no quota of an instance may prevent.
    revokes: AtomicBool,
    /// Whether its principal may make it. It is counted once, however often it is judged.
    counted: OnceLock<Result<(), ApiError>>,
    /// The same for the first instance that it is about.
    counted_in: OnceLock<Result<(), ApiError>>,
    /// Whether it ends a session: that works from everywhere.
    leaves: OnceLock<()>,
}

impl Call {
    /// The id of a change, and the digest of everything else that the caller sent: every field, so that none
    /// can be forgotten, and the instance in which names are looked up.
    pub(crate) fn asked<R: Rpc<Request: Change>>(
        &self,
        request: &R::Request,
    ) -> Result<Asked, ApiError> {
        // Before anything is done with a message that may be long.
        self.credential()?;
        let (id, rest) = request.take_apart();
        let id = validate::request_id(&id)?;
        let instance = self.instance.as_ref().map(ToString::to_string);
        let mut form = Canonical::new("conclave request v2");
        form.text(R::PATH).optional(instance.as_deref().map(str::as_bytes));
        Ok(Asked { id, digest: form.bytes(&rest).finish() })
    }

    /// Reads what a request brings.
    pub(crate) fn of(
        headers: &HeaderMap,
        extensions: &Extensions,
        config: &ApiConfig,
        clock: &Arc<dyn Clock>,
        issuers: Arc<Issuers>,
        quota: Arc<Quota>,
    ) -> Result<Call, ApiError> {
        let peer: PeerIdentity = extensions.get().cloned().unwrap_or_default();
        quota.count_source(peer.source, clock.elapsed_ms())?;
        Ok(Call {
            claim: Claim::of(headers, &peer, config, &**clock),
            peer,
            deadline: Deadline::of(headers, clock)?,
            min_index: min_index(headers)?,
            instance: instance(headers)?,
            reason: reason(headers)?,
            rounds: extensions.get().cloned().unwrap_or_default(),
            issuers,
            quota,
            principal: OnceLock::new(),
            object: OnceLock::new(),
            is_in_chain: AtomicBool::new(false),
            revokes: AtomicBool::new(false),
            counted: OnceLock::new(),
            counted_in: OnceLock::new(),
            leaves: OnceLock::new(),
        })
    }

    /// Whose credential was shown, if that was found out.
    pub(crate) fn principal(&self) -> Option<PrincipalId> {
        self.principal.get().copied()
    }

    /// What it names, if that was found out.
    pub(crate) fn object(&self) -> Option<Object> {
        self.object.get().copied()
    }

    /// It names this object.
    pub(crate) fn is_about(&self, object: Object) {
        self.object.get_or_init(|| object);
    }

    /// Whether the state machine has recorded the outcome, so that the node need not record a refusal.
    pub(crate) fn is_in_chain(&self) -> bool {
        self.is_in_chain.load(Ordering::Relaxed)
    }

    /// See [`Call::is_in_chain`].
    pub(crate) fn set_in_chain(&self, is_in_chain: bool) {
        self.is_in_chain.store(is_in_chain, Ordering::Relaxed);
    }

    /// Exempts the call from the quota of its instance, so that a client that exhausts the quota cannot block a revocation.
    pub(crate) fn revokes(&self) {
        self.revokes.store(true, Ordering::Relaxed);
    }

    /// It shows a credential of this principal, whether that is still good or not.
    pub(crate) fn shows(&self, principal: PrincipalId) {
        self.principal.get_or_init(|| principal);
    }

    /// It ends a session.
    pub(crate) fn leaves(&self) {
        self.leaves.get_or_init(|| ());
    }

    /// Whether a session that was begun in this network counts for it.
    pub(crate) fn comes_from(&self, network: &str) -> bool {
        self.leaves.get().is_some() || credential::network(&self.peer).as_deref() == Some(network)
    }

    /// Counts it as a call of its principal.
    pub(crate) fn count(&self, principal: PrincipalId) -> Result<(), ApiError> {
        let now_ms = || self.deadline.elapsed_ms();
        self.counted.get_or_init(|| self.quota.count_principal(principal, now_ms())).clone()
    }

    /// Counts it as a call about an instance that has such a quota.
    pub(crate) fn count_in(
        &self,
        instance: InstanceId,
        per_second: NonZeroU32,
    ) -> Result<(), ApiError> {
        if self.revokes.load(Ordering::Relaxed) {
            return Ok(());
        }
        let now_ms = || self.deadline.elapsed_ms();
        let count = || self.quota.count_instance(instance, per_second, now_ms());
        self.counted_in.get_or_init(count).clone()
    }

    /// What the caller shows, or why that cannot be read.
    pub(crate) fn claim(&self) -> Result<&Claim, ApiError> {
        self.claim.as_ref().map_err(Clone::clone)
    }

    /// The same where a credential is needed: a caller without one is refused before anything is
    /// asked of anybody.
    pub(crate) fn credential(&self) -> Result<&Claim, ApiError> {
        match self.claim()? {
            Claim::Nothing => Err(credential::missing()),
            claim => Ok(claim),
        }
    }
}

fn instance(headers: &HeaderMap) -> Result<Option<InstanceSelector>, ApiError> {
    let Some(value) = headers.get(INSTANCE) else { return Ok(None) };
    validate::instance(INSTANCE, value.to_str().unwrap_or_default()).map(Some)
}

fn reason(headers: &HeaderMap) -> Result<Option<String>, ApiError> {
    let Some(value) = headers.get(approval_reason::HEADER) else { return Ok(None) };
    approval_reason::decode(value.as_bytes())
        .map_err(|error| ApiError::field(approval_reason::HEADER, error))
}

fn min_index(headers: &HeaderMap) -> Result<Option<u64>, ApiError> {
    let Some(value) = headers.get(MIN_INDEX) else { return Ok(None) };
    let index = value.to_str().ok().and_then(|text| text.parse().ok());
    index.map(Some).ok_or_else(|| {
        ApiError::field(
            MIN_INDEX,
            "a log index in decimal is needed, as an answer's x-conclave-index has it",
        )
    })
}

#[cfg(test)]
mod tests;
