//! An ID token, as its holder sees it.

use data_encoding::BASE64URL_NOPAD;
use serde_json::Value;
use zeroize::Zeroizing;

/// An ID token and its unverified claims.
pub struct IdToken {
    text: Zeroizing<String>,
    claims: Value,
}

impl IdToken {
    /// Returns `None` unless `text` is a JWT with readable claims.
    pub fn parse(text: &str) -> Option<Self> {
        let encoded = text.split('.').nth(1)?.trim_end_matches('=');
        let claims =
            serde_json::from_slice(&BASE64URL_NOPAD.decode(encoded.as_bytes()).ok()?).ok()?;
        Some(Self { text: Zeroizing::new(text.to_owned()), claims })
    }

    /// Returns the token, which is a secret.
    pub fn expose(&self) -> &str {
        &self.text
    }

    /// A node verifies the signature, the audience and the times, but for whichever issuer the token names.
    pub(super) fn is_for(&self, issuer: &str, client_id: &str) -> bool {
        let has_other_audiences = self.claims["aud"].as_array().is_some_and(|all| all.len() > 1);
        let needs_party = has_other_audiences || !self.claims["azp"].is_null();
        self.claims["iss"] == issuer && (!needs_party || self.claims["azp"] == client_id)
    }

    pub(super) fn has_nonce(&self, nonce: &str) -> bool {
        self.claims["nonce"] == nonce
    }
}
