//! Reads the headers and the connection of a request into its [`CallContext`].

use super::call_context::CallContext;
use super::deadline::Deadline;
use super::node_context::NodeContext;
use super::selector::{self, InstanceSelector};
use super::validate;
use crate::access::client_identity::PeerIdentity;
use crate::access::credential::PresentedCredential;
use crate::error::ApiError;
use conclave_core::audit::attempt::Attempt;
use conclave_core::ids::InstanceId;
use conclave_core::machine::consequences::{Consequence, Consequences};
use conclave_core::ports::front_end::FrontEndOptions;
use conclave_crypto::identity::access_key::PresentedSignature;
use conclave_formats::approval_reason;
use conclave_formats::metadata::{ACCEPT, CONFIRM_FIRST, INSTANCE, MIN_INDEX};
use http::{Extensions, HeaderMap, HeaderName};
use std::sync::Arc;

pub(super) fn instance(headers: &HeaderMap) -> Result<Option<InstanceSelector>, ApiError> {
    let Some(value) = headers.get(const { HeaderName::from_static(INSTANCE) }) else {
        return Ok(None);
    };
    selector::instance(INSTANCE, value.to_str().unwrap_or_default()).map(Some)
}

pub(super) fn reason(headers: &HeaderMap) -> Result<Option<String>, ApiError> {
    let Some(value) = headers.get(const { HeaderName::from_static(approval_reason::HEADER) })
    else {
        return Ok(None);
    };
    approval_reason::decode(value.as_bytes())
        .map_err(|error| ApiError::field(approval_reason::HEADER, error))
}

pub(super) fn accepted(headers: &HeaderMap) -> Result<Consequences, ApiError> {
    let Some(value) = headers.get(const { HeaderName::from_static(ACCEPT) }) else {
        return Ok(Consequences::default());
    };
    let names = Consequence::parse_list(&String::from_utf8_lossy(value.as_bytes()));
    names.map(Consequences::from_iter).map_err(|error| ApiError::field(ACCEPT, error))
}

pub(super) fn min_index(headers: &HeaderMap) -> Result<Option<u64>, ApiError> {
    let Some(value) = headers.get(const { HeaderName::from_static(MIN_INDEX) }) else {
        return Ok(None);
    };
    let index = value.to_str().ok().and_then(|text| text.parse().ok());
    index.map(Some).ok_or_else(|| {
        ApiError::field(
            MIN_INDEX,
            "expected a decimal log index, as returned in the x-conclave-index response header",
        )
    })
}

impl CallContext {
    /// Parses the request's headers and connection data, and applies the per-source rate limit.
    pub(crate) fn of(
        headers: &HeaderMap,
        extensions: &Extensions,
        node: &NodeContext,
    ) -> Result<Self, ApiError> {
        let NodeContext { config, clock, quota, .. } = node;
        let signature: Option<&Arc<PresentedSignature>> = extensions.get();
        let peer: PeerIdentity = extensions.get().cloned().unwrap_or_default();
        let front_end: Option<&Arc<FrontEndOptions>> = extensions.get();
        let attempt: Option<&Attempt> = extensions.get();
        quota.count_source(peer.source, attempt.map(Attempt::charges), clock.elapsed_ms())?;
        let claim = PresentedCredential::of(headers, signature, &peer, config, &**clock);
        let login = match &claim {
            Ok(
                PresentedCredential::Login(token)
                | PresentedCredential::TemporarySignature(_, token),
            ) => Some(token),
            _ => None,
        };
        let (has_login, login_instance) = (login.is_some(), login.and_then(|it| it.instance));
        Ok(Self {
            claim: Arc::new(claim),
            batch: None,
            peer,
            deadline: Deadline::of(headers, clock)?,
            min_index: min_index(headers)?,
            instance: match (signature, login_instance) {
                (Some(_), Some(id)) => Some(InstanceSelector::Id(InstanceId(id))),
                (Some(signature), None) => {
                    Some(InstanceSelector::OfAccessKey(signature.access_key))
                }
                (None, _) => instance(headers)?,
            },
            has_fixed_instance: signature.is_some()
                || front_end.is_some_and(|options| options.has_fixed_instance),
            reason: reason(headers)?,
            confirms_first: headers.contains_key(const { HeaderName::from_static(CONFIRM_FIRST) }),
            accepted: accepted(headers)?,
            takes_turns: false,
            worker: extensions.get().cloned().unwrap_or_default(),
            issuers: node.issuers.clone(),
            wrapping_keys: (has_login || signature.is_some()).then(|| node.wrapping_keys.clone()),
            replica: node.attached().filter(|_| has_login).cloned(),
            attempt: attempt.cloned(),
            front_end: front_end.cloned(),
            header_request: validate::request_id_header(headers).ok().flatten(),
            quota: quota.clone(),
            entropy: node.entropy.clone(),
            progress: Arc::default(),
        })
    }
}

impl NodeContext {
    /// Parses the metadata of a gRPC request: credential, deadline and other headers.
    pub fn call<T>(&self, request: &tonic::Request<T>) -> Result<CallContext, ApiError> {
        self.call_of(request.metadata().as_ref(), request.extensions())
    }

    /// Parses the call metadata from the headers and extensions of an HTTP request.
    pub fn call_of(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<CallContext, ApiError> {
        CallContext::of(headers, extensions, self)
    }
}
