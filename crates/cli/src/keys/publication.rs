//! The options of `key policy` that bring a signing key's public keys to its verifiers, and their output.

use clap::Args;
use conclave_client::v1;
use conclave_formats::signature::jwks_path;
use serde_json::{Value, json};

use super::deletion_policy::WINDOW_FLAGS;
use crate::io::choice;
use crate::io::value_formats::{parse_duration, seconds_text, time_json, time_text};

/// The ids of the options in [`PublicationArgs`].
pub(super) const PUBLICATION_FLAGS: [&str; 3] = ["publish_ahead", "public_jwks", "jwt_algorithm"];

/// Options of `key policy` for signing keys.
#[derive(Debug, Args)]
#[group(conflicts_with_all = ["rotate_every", "max_uses", "dual_auth", "expires", "lock_export", "max_versions", "max_cache_age", "message_format"],
    conflicts_with_all = WINDOW_FLAGS)]
pub(super) struct PublicationArgs {
    /// Publish each new version of a signing key for this time, at most 30d, before it signs; with `off`, the newest version
    /// signs immediately. This and the next two options can be combined only with each other
    #[arg(long, value_name = "DURATION|off", value_parser = parse_time_ahead)]
    publish_ahead: Option<u64>,
    /// Whether nodes serve the key's JWK set at /jwks/KEY_ID.json, without a credential
    #[arg(long, value_name = "yes|no", value_parser = choice::yes_or_no())]
    public_jwks: Option<bool>,
    /// Algorithm of an RSA key's JWTs: PS256 (the default), PS384, PS512, RS256, RS384 or RS512. Verifiers then refuse tokens
    /// of the former algorithm
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    jwt_algorithm: Option<String>,
}

impl PublicationArgs {
    /// Returns the request without its key and ID, or `None` if no option is given.
    pub(super) fn request(&self) -> Option<v1::SetPublicationRequest> {
        let request = v1::SetPublicationRequest {
            publish_ahead_s: self.publish_ahead,
            public_jwks: self.public_jwks,
            jwt_algorithm: self.jwt_algorithm.clone().unwrap_or_default(),
            ..Default::default()
        };
        (request != v1::SetPublicationRequest::default()).then_some(request)
    }
}

fn parse_time_ahead(text: &str) -> Result<u64, String> {
    if text.eq_ignore_ascii_case("off") {
        return Ok(0);
    }
    let time =
        parse_duration(text).map_err(|wrong| format!("{wrong}; use `off` to sign immediately"))?;
    Ok(time.as_secs().max(1))
}

pub(super) fn json(key: &v1::Key) -> Option<Value> {
    let publication = key.publication.as_ref()?;
    Some(json!({
        "publish_ahead_s": publication.publish_ahead_s,
        "public_jwks": publication.public_jwks,
        "jwks_path": publication.public_jwks.then(|| jwks_path(&key.id)),
        "jwt_algorithm": publication.jwt_algorithm,
        "signing_version": key.signing_version,
        "next_version_signs_at": time_json(publication.next_version_signs_at),
    }))
}

/// Returns the lines that `key show` has for a signing key. An empty value hides its line.
pub(super) fn fields(key: &v1::Key) -> [(&'static str, String); 4] {
    let publication = key.publication.clone().unwrap_or_default();
    let ahead = Some(publication.publish_ahead_s).filter(|it| *it > 0).map(seconds_text);
    [
        (
            "signing version",
            signing_until(key).map(|at| format!("{}, until {at}", key.signing_version)),
        ),
        ("publish ahead", ahead),
        ("JWT algorithm", Some(publication.jwt_algorithm)),
        ("public JWK set", publication.public_jwks.then(|| jwks_path(&key.id))),
    ]
    .map(|(name, value)| (name, value.unwrap_or_default()))
}

/// Returns until when an older version signs, while the newest one is published.
pub(super) fn signing_until(key: &v1::Key) -> Option<String> {
    time_text(key.publication.as_ref()?.next_version_signs_at)
}

/// Says when the certificates of the three newest versions that have one expire.
pub(super) fn certificates(key: &v1::Key) -> String {
    let text = |it: &v1::KeyVersion| {
        Some(format!("version {} until {}", it.version, time_text(it.certificate_expires_at)?))
    };
    key.versions.iter().rev().filter_map(text).take(3).collect::<Vec<_>>().join(", ")
}
