//! Validates the request fields for credentials and JWT issuers.

use conclave_core::access::credentials::{Credential, pin_id};
use conclave_core::access::issuers::{IssuerRecord, JwtAlgorithm, LoginClient};
use conclave_core::access::subject_patterns;
use conclave_core::limits::CERTIFICATE_URI_BYTES;
use conclave_core::machine::outcome::IssuerProblem;
use conclave_formats::limits::MAX_ASSERTED;
use conclave_formats::names;
use conclave_formats::text::redact;
use conclave_formats::urls::is_safe_url;
use conclave_proto::v1;
use conclave_proto::v1::add_credential_request::Credential as Given;
use conclave_service::access::jwt::parse_key_set;
use conclave_service::config::ApiConfig;
use conclave_service::error::ApiError;
use conclave_service::request::validate::{cert_san, group, signing_key};
use serde_json::Value;
use std::collections::BTreeSet;

/// The default audience (`aud`) that an issuer's JWTs must have.
const AUDIENCE: &str = "conclave";
/// The signature algorithms allowed by default, which cover nearly every issuer.
const ALGORITHMS: [JwtAlgorithm; 3] =
    [JwtAlgorithm::EdDSA, JwtAlgorithm::ES256, JwtAlgorithm::RS256];

pub fn credential(given: Option<&Given>, config: &ApiConfig) -> Result<Credential, ApiError> {
    let needed = || {
        ApiError::field(
            "credential",
            "a certificate name, a JWT subject or a signing key is required",
        )
    };
    match given.ok_or_else(needed)? {
        Given::CertSan(uri) => {
            cert_san(uri, config)?.map(Credential::Certificate).ok_or_else(needed)
        }
        Given::CertSha256(fingerprint) => {
            let wrong = |_| {
                ApiError::field(
                    "cert_sha256",
                    format!("expected 32 bytes, got {}", fingerprint.len()),
                )
            };
            Ok(Credential::Certificate(pin_id(fingerprint[..].try_into().map_err(wrong)?)))
        }
        Given::JwtSubjectPattern(text) => pattern("jwt_subject_pattern", text),
        Given::JwtSubject(text) if text.contains('*') => pattern("jwt_subject", text),
        Given::JwtSubject(text) => {
            let (issuer, subject) = of_issuer("jwt_subject", text)?;
            Ok(Credential::Subject { issuer, subject })
        }
        Given::SigningKey(key) => signing_key(key).map(Credential::SigningKey),
    }
}

/// Parses `ISSUER:PREFIX*`.
fn pattern(field: &str, text: &str) -> Result<Credential, ApiError> {
    let (issuer, pattern) = of_issuer(field, text)?;
    let prefix = pattern.strip_suffix('*').ok_or(IssuerProblem::PatternForm);
    let prefix = prefix.and_then(|it| subject_patterns::check_prefix(it).map(|()| it.to_owned()));
    Ok(Credential::SubjectPattern {
        issuer,
        prefix: prefix.map_err(|it| ApiError::field(field, it))?,
    })
}

/// Validates the group of a role binding: a local group name, or `ISSUER:GROUP` for a group asserted in JWTs.
pub fn group_with_roles(text: &str) -> Result<String, ApiError> {
    match text.contains(':') {
        true => of_issuer("group", text).map(|_| text.to_owned()),
        false => group(text),
    }
}

/// Parses `ISSUER:NAME`, where `NAME` is a subject or group as the issuer spells it.
fn of_issuer(field: &str, text: &str) -> Result<(String, String), ApiError> {
    let found = text.split_once(':').filter(|(issuer, name)| {
        let is_named = (1..=MAX_ASSERTED).contains(&name.chars().count());
        names::principal_name(issuer).is_ok() && is_named && !name.contains(char::is_control)
    });
    let (issuer, name) = found.ok_or_else(|| {
        let allowed =
            format!("expected ISSUER:NAME, where NAME has at most {MAX_ASSERTED} characters");
        ApiError::field(field, allowed)
    })?;
    Ok((issuer.to_owned(), name.to_owned()))
}

pub fn issuer(given: &v1::AddIssuerRequest) -> Result<IssuerRecord, ApiError> {
    names::principal_name(&given.name).map_err(|_| {
        ApiError::field("name", "an issuer name must be 1 to 64 characters from a-z 0-9 . _ @ -")
    })?;
    for (field, text) in [
        ("url", &given.url),
        ("audience", &given.audience),
        ("login_client_id", &given.login_client_id),
        ("login_public_secret", &given.login_public_secret),
        ("login_scopes", &given.login_scopes.join(" ")),
    ] {
        if text.len() > CERTIFICATE_URI_BYTES {
            return Err(ApiError::field(
                field,
                format!("must have at most {CERTIFICATE_URI_BYTES} bytes"),
            ));
        }
    }
    if !is_safe_url(&given.url) || given.url.contains('?') {
        return Err(ApiError::field(
            "url",
            "expected https://HOST/PATH, exactly as in the `iss` claim; http is allowed only for loopback addresses",
        ));
    }
    let algorithms = given.algorithms.iter().map(|name| name.parse());
    let mut algorithms = algorithms
        .collect::<Result<BTreeSet<JwtAlgorithm>, _>>()
        .map_err(|error| ApiError::field("algorithms", error))?;
    if algorithms.is_empty() {
        algorithms.extend(ALGORITHMS);
    }
    let audience = if given.audience.is_empty() { AUDIENCE } else { &given.audience };
    Ok(IssuerRecord {
        name: given.name.clone(),
        url: given.url.clone(),
        audience: audience.to_owned(),
        algorithms,
        keys: (!given.jwks.is_empty()).then(|| key_set(&given.jwks)).transpose()?,
        removed: false,
        changed_at: None,
        added_again_at: None,
        login_client: login_client(given)?.map(Box::new),
    })
}

/// Fills the settings that a request omits from the issuer that it changes.
pub(crate) fn completed(
    mut given: v1::AddIssuerRequest,
    present: Option<IssuerRecord>,
) -> v1::AddIssuerRequest {
    let Some(present) = present else { return given };
    let client =
        present.login_client.map(|client| (client.id, client.scopes, client.public_secret));
    let (client_id, scopes, secret) = client.unwrap_or_default();
    // A secret belongs to one client.
    let secret = secret.filter(|_| ["", &client_id].contains(&given.login_client_id.as_str()));

    for (setting, value) in [
        (&mut given.url, present.url),
        (&mut given.audience, present.audience),
        (&mut given.jwks, present.keys.unwrap_or_default()),
        (&mut given.login_client_id, client_id),
        (&mut given.login_public_secret, secret.unwrap_or_default()),
    ] {
        if setting.is_empty() {
            *setting = value;
        }
    }
    if given.algorithms.is_empty() {
        given.algorithms = present.algorithms.iter().map(ToString::to_string).collect();
    }
    if given.login_scopes.is_empty() {
        given.login_scopes = scopes.split_whitespace().map(str::to_owned).collect();
    }
    given
}

fn login_client(given: &v1::AddIssuerRequest) -> Result<Option<LoginClient>, ApiError> {
    let public_secret = Some(given.login_public_secret.clone()).filter(|secret| !secret.is_empty());
    if given.login_client_id.is_empty() && given.login_scopes.is_empty() && public_secret.is_none()
    {
        return Ok(None);
    }

    let is_word =
        |text: &String| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic());
    if !is_word(&given.login_client_id) {
        return Err(ApiError::field(
            "login_client_id",
            "expected a client ID in ASCII, without spaces",
        ));
    }
    if !given.login_scopes.iter().all(is_word) {
        return Err(ApiError::field(
            "login_scopes",
            "expected each scope by itself, in ASCII and without spaces",
        ));
    }
    // The wrong file could be Google's whole download, or hold a token or a share.
    let is_other = |text: &String| !is_word(text) || text.contains('{') || redact(text) != *text;
    if public_secret.as_ref().is_some_and(is_other) {
        let rule = "expected only the provider's client secret, which will be published";
        return Err(ApiError::field("login_public_secret", rule));
    }
    if public_secret.is_some() && given.login_client_id == given.audience {
        let rule = "it would be published, but the audience is the console's client, whose secret is confidential";
        return Err(ApiError::field("login_public_secret", rule)
            .with_next("register a desktop client, and pass its ID and secret"));
    }

    Ok(Some(LoginClient {
        public_secret,
        id: given.login_client_id.clone(),
        scopes: given.login_scopes.join(" "),
    }))
}

/// Validates a JSON Web Key Set. It must contain only public keys, because it is stored unencrypted.
fn key_set(text: &str) -> Result<String, ApiError> {
    let wrong = |sentence: &str| ApiError::field("jwks", sentence);
    let not_one = |_| wrong("expected a JSON Web Key Set: {\"keys\": […]}");
    let set = parse_key_set(text).map_err(not_one)?;
    let raw: Value = serde_json::from_str(text).map_err(not_one)?;
    if set.keys.is_empty() {
        return Err(wrong("the key set must contain at least one key"));
    }
    let keys = raw["keys"].as_array().into_iter().flatten();
    if keys.clone().any(|key| key.get("d").is_some() || key.get("k").is_some()) {
        return Err(wrong(
            "only public keys are allowed; this set contains a private or secret key",
        ));
    }
    if !keys.filter_map(|key| key["kty"].as_str()).any(|kind| ["RSA", "EC", "OKP"].contains(&kind))
    {
        return Err(wrong("no key in the set has the `kty` RSA, EC or OKP"));
    }
    Ok(text.to_owned())
}
