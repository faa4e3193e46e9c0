//! Validates the request fields for notifications: subscription names, topics, mail addresses and webhooks.

use conclave_core::events::topic::Topic;
use conclave_core::limits::URL_BYTES;
use conclave_core::ports::platform::{Entropy, random_uuid};
use conclave_crypto::SecretBytes;
use conclave_crypto::identity::webhook::SECRET_BYTES;
use conclave_formats::names;
use conclave_formats::token::WEBHOOK_SECRET_PREFIX as SECRET_PREFIX;
use conclave_formats::urls::is_safe_url;
use conclave_formats::values::name::choose_by;
use conclave_service::error::ApiError;
use data_encoding::BASE64;
use http::Uri;
use std::collections::BTreeSet;
use zeroize::Zeroizing;

pub fn subscription(name: &str) -> Result<(), ApiError> {
    names::principal_name(name).map_err(|_| {
        ApiError::field(
            "name",
            "a subscription name must be 1 to 64 characters from a-z 0-9 . _ @ -",
        )
    })
}

pub fn topics(names: &[String]) -> Result<BTreeSet<Topic>, ApiError> {
    let topic = |name: &String| {
        let topic = choose_by("event", name, Topic::ALL, |topic| topic.name());
        topic.map_err(|error| ApiError::field("events", error))
    };
    names.iter().map(topic).collect()
}

pub fn mail(field: &str, address: &str) -> Result<String, ApiError> {
    names::mail(address).map_err(|error| ApiError::field(field, error))?;
    Ok(address.to_owned())
}

/// Validates a principal's optional mail address. An empty string yields `None`.
pub fn optional_mail(address: &str) -> Result<Option<String>, ApiError> {
    if address.is_empty() { Ok(None) } else { mail("email", address).map(Some) }
}

/// Validates a webhook's URL, and returns its host.
pub fn webhook_host(url: &str) -> Result<String, ApiError> {
    let wrong_url = || {
        let allowed = "expected https://HOST/PATH; http is allowed only for loopback addresses";
        ApiError::field("webhook.url", allowed)
    };
    if url.len() > URL_BYTES {
        return Err(ApiError::field("webhook.url", format!("must have at most {URL_BYTES} bytes")));
    }
    let uri = url.parse::<Uri>().map_err(|_| wrong_url())?;
    uri.host().filter(|_| is_safe_url(url)).map(str::to_owned).ok_or_else(wrong_url)
}

/// Validates a webhook's URL and secret. Returns the decoded secret and the URL's host.
pub fn webhook(url: &str, secret: &str) -> Result<(SecretBytes, String), ApiError> {
    let host = webhook_host(url)?;
    let bytes = secret.strip_prefix(SECRET_PREFIX).and_then(|text| {
        let bytes = BASE64.decode(text.trim_end().as_bytes()).ok().map(Zeroizing::new)?;
        SECRET_BYTES.contains(&bytes.len()).then(|| SecretBytes::copy_from(&bytes))
    });
    let bytes = bytes.ok_or_else(|| {
        let (least, most) = (SECRET_BYTES.start(), SECRET_BYTES.end());
        let allowed =
            format!("expected {SECRET_PREFIX} followed by {least} to {most} bytes in base64");
        ApiError::field("webhook.secret", allowed)
    })?;
    Ok((bytes, host))
}

/// Returns a signing secret for a webhook whose receiver checks none.
pub(super) fn random_secret(entropy: &dyn Entropy) -> String {
    let bytes = [random_uuid(entropy).into_bytes(), random_uuid(entropy).into_bytes()].concat();
    format!("{SECRET_PREFIX}{}", BASE64.encode(&bytes))
}
