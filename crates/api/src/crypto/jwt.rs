//! Signing JSON Web Tokens (RFC 7519). The node writes the header, so `kid` names the version that signs even during a rotation.

use super::signatures::SignPurpose;
use super::{CryptoService, version_of, within};
use conclave_core::access::roles::Action;
use conclave_crypto::algorithm::signing::SignatureRequest;
use conclave_formats::limits::MAX_JWT_CLAIMS;
use conclave_formats::signature::RSA_JWS_ALGORITHMS;
use conclave_proto::v1;
use conclave_service::audit::journal_writer::{AuditDraft, Unaudited};
use conclave_service::error::ApiError;
use conclave_service::keyring::public_keys::jwk_id;
use conclave_service::keyring::wrong_kind;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::validate::{self, KeySelector};
use data_encoding::BASE64URL_NOPAD;
use serde::de::IgnoredAny;

/// The longest `typ`, which is a media type (RFC 6838, section 4.2).
const MAX_TYP: usize = 255;

impl CryptoService {
    pub(super) async fn sign_jwt(
        &self,
        call: &CallContext,
        request: v1::SignJwtRequest,
        draft: &mut AuditDraft,
    ) -> Result<Unaudited<v1::SignJwtAnswer>, ApiError> {
        let (selector, claims) = (validate::key(&request.key)?, compact_claims(&request.claims)?);
        within("typ", request.typ.len(), MAX_TYP)?;
        let (key, point) =
            self.key_use.authorized_key(call, Action::Sign, &selector, draft).await?;
        let version = if request.version == 0 {
            key.signing_version(point.now.at_ms)
        } else {
            request.version
        };
        let algorithm = key.jwt_algorithm().ok_or_else(wrong_kind)?.to_owned();
        let typ = if request.typ.is_empty() { "JWT" } else { &request.typ };
        let header =
            serde_json::json!({"alg": algorithm, "kid": jwk_id(key.id, version), "typ": typ});
        let input = [header.to_string(), claims]
            .map(|part| BASE64URL_NOPAD.encode(part.as_bytes()))
            .join(".");
        let rsa = RSA_JWS_ALGORITHMS.into_iter().find(|(name, ..)| *name == algorithm);
        let (hash, padding) = rsa.map(|(_, hash, padding)| (hash, padding)).unzip();
        let wanted =
            SignatureRequest { data: input.clone().into(), hash, padding, ..Default::default() };
        let by_id = KeySelector::Id(key.id);
        let target = version_of(&by_id, version);
        let decision =
            self.key_use.decide(call, &SignPurpose(&wanted), &target, point, draft).await?;
        Ok(self.sign_with(&decision, wanted, true).await?.map(|signed| v1::SignJwtAnswer {
            jwt: format!("{input}.{}", BASE64URL_NOPAD.encode(&signed.signature)),
            key_id: signed.key_id,
            version,
            algorithm,
        }))
    }
}

/// Checks the claims, and removes the whitespace outside strings. Parsing and writing them would round large numbers.
fn compact_claims(claims: &str) -> Result<String, ApiError> {
    within("claims", claims.len(), MAX_JWT_CLAIMS)?;
    if !claims.trim_start().starts_with('{') || serde_json::from_str::<IgnoredAny>(claims).is_err()
    {
        return Err(ApiError::field("claims", r#"must be a JSON object, such as {"sub":"ann"}"#));
    }
    let (mut is_in_string, mut is_escaped) = (false, false);
    let is_kept = |c: &char| {
        is_in_string ^= *c == '"' && !is_escaped;
        is_escaped = *c == '\\' && !is_escaped;
        is_in_string || !c.is_ascii_whitespace()
    };
    Ok(claims.chars().filter(is_kept).collect())
}
