//! Console sessions: a cluster token stored in an `HttpOnly`, `SameSite=Strict` cookie.

use http::header::COOKIE;
use http::{HeaderMap, HeaderValue};

/// How browsers reach the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsoleTlsMode {
    /// Over TLS, like all other API traffic.
    Tls,
    /// On the same machine, without TLS: for development.
    Loopback,
}

impl ConsoleTlsMode {
    /// The session cookie's name. With the `__Host-` prefix, only this host can set it, and only over TLS.
    fn cookie_name(self) -> &'static str {
        match self {
            ConsoleTlsMode::Tls => "__Host-conclave",
            ConsoleTlsMode::Loopback => "conclave",
        }
    }

    /// Returns the session secret from the request's cookie, if present.
    pub(crate) fn secret(self, headers: &HeaderMap) -> Option<&str> {
        let cookies = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
        cookies.flat_map(|cookies| cookies.split(';')).find_map(|cookie| {
            let (name, value) = cookie.trim().split_once('=')?;
            (name == self.cookie_name() && !value.is_empty()).then_some(value)
        })
    }

    /// Builds the session cookie, or for `None` the cookie that removes it. It lasts until the browser closes, but the
    /// cluster may expire the session sooner.
    pub(crate) fn cookie(self, secret: Option<&str>) -> HeaderValue {
        let secure = if self == ConsoleTlsMode::Tls { "; Secure" } else { "" };
        let expiry = if secret.is_none() { "; Max-Age=0" } else { "" };
        let (name, secret) = (self.cookie_name(), secret.unwrap_or_default());
        let text = format!("{name}={secret}; Path=/; HttpOnly; SameSite=Strict{secure}{expiry}");
        let mut value = HeaderValue::try_from(text).unwrap_or(HeaderValue::from_static(""));
        value.set_sensitive(true);
        value
    }
}
