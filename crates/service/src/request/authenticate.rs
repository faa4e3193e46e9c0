//! Finds the caller that a call's credential stands for in a view of the state.

use super::call_context::CallContext;
use crate::access::credential::{PresentedCredential, missing, unauthenticated};
use crate::error::ApiError;
use conclave_core::access::AccessLookup;
use conclave_core::access::model::AccessKey;
use conclave_core::ids::TokenId;
use conclave_core::machine::entry::{Caller, CredentialRef};
use conclave_core::machine::outcome::Refusal;
use conclave_core::state::view::StateView;
use conclave_crypto::hierarchy::wrap::WrapContext;
use conclave_crypto::identity::access_key::{AccessKeyWrapContext, PresentedSignature};
use conclave_crypto::identity::token::PresentedTokenHash;
use conclave_formats::access_key::AccessKeyId;

impl CallContext {
    /// Resolves the credential to a caller, using `view` at time `now_ms`. Whether the credential is still valid is
    /// checked by [`conclave_core::access::authenticate`].
    pub(crate) fn identify(&self, view: &StateView, now_ms: u64) -> Result<Caller, ApiError> {
        let credential = self.credential()?;
        let shown = self.peer.certificate.as_ref().map(|certificate| certificate.key_sha256);
        if shown.is_some_and(|key| view.is_revoked(&key)) {
            return Err(unauthenticated("the client certificate was revoked"));
        }
        match credential {
            PresentedCredential::Nothing => Err(missing()),
            PresentedCredential::Operator(name) => Ok(Caller::Operator { name: name.clone() }),
            PresentedCredential::Principal(uri) => {
                let principal = view.owner_of(uri).ok_or_else(|| {
                    unauthenticated(format!("no principal has the certificate name {uri}"))
                })?;
                let credential = CredentialRef::Certificate(uri.clone(), shown);
                Ok(Caller::Principal { principal, credential })
            }
            PresentedCredential::Token(shown) => holder(shown, view, self, now_ms),
            PresentedCredential::Signature(signature) => signer(signature, view, self),
            PresentedCredential::Jwt(jwt) => self.issuers.caller(view, jwt, now_ms),
        }
    }
}

/// Resolves a signature to the owner of its access key. A sealed node cannot verify it.
fn signer(
    signature: &PresentedSignature,
    view: &StateView,
    call: &CallContext,
) -> Result<Caller, ApiError> {
    let keys = call.wrapping_keys.as_ref().filter(|keys| keys.is_open());
    let (keys, seal) = keys.zip(view.seal()).ok_or_else(ApiError::sealed)?;
    let (AccessKeyId { account, token }, keyspace_id) = (signature.access_key, seal.keyspace.0);
    let found = view.access_key(TokenId(token)).filter(|(_, it)| it.account == account.0);
    let (principal, AccessKey { secret, .. }) = found.ok_or(Refusal::CredentialInvalid)?;
    let is_valid = keys.with_all(seal.generation, seal.keyspace, |held| {
        Some(held.scoped_keys.verify(signature, || {
            let wrapping = held.key(secret.generation).ok_or_else(ApiError::sealed)?;
            let secret = AccessKeyWrapContext { keyspace_id, token }.open(wrapping, secret);
            let secret = secret
                .map_err(|_| ApiError::alarm("the secret of an access key cannot be unwrapped"))?;
            Ok::<_, ApiError>(signature.key_of(secret.expose()))
        }))
    });
    if !is_valid.ok_or_else(ApiError::sealed)?? {
        return Err(Refusal::CredentialInvalid.into());
    }
    Ok(Caller::Principal { principal, credential: CredentialRef::AccessKey(TokenId(token)) })
}

/// Resolves a token to its principal. An unknown id takes as long as a wrong secret, to avoid a timing leak.
fn holder(
    shown: &PresentedTokenHash,
    view: &StateView,
    call: &CallContext,
    now_ms: u64,
) -> Result<Caller, ApiError> {
    let id = TokenId(shown.token_id);
    let record = view.token(id);
    // A renewed token has two valid secrets for a while.
    let matches = match &record {
        Some(record) => record.hashes(now_ms).fold(false, |any, hash| any | shown.matches(&hash)),
        None => shown.matches(&[0; 32]),
    };
    let record = record.filter(|_| matches).ok_or(Refusal::CredentialInvalid)?;
    if let Some(bound) = record.bound_certificate
        && call.peer.certificate.as_ref().map(|certificate| certificate.sha256) != Some(bound)
    {
        return Err(unauthenticated(
            "the token is valid only with the client certificate that it is bound to",
        ));
    }
    let begun_in = record.session.as_ref().and_then(|session| session.network.as_deref());
    if begun_in.is_some_and(|network| !call.may_use_session_from(network)) {
        return Err(unauthenticated(
            "the session was started from a different network; sign in again",
        ));
    }
    Ok(Caller::Principal { principal: record.principal, credential: CredentialRef::Token(id) })
}
