//! HTTP responses of the console, with their security headers.

use askama::Template;
use conclave_front::http_helpers::response;
use http::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, LOCATION, REFERRER_POLICY, SET_COOKIE,
    X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderValue, Response, StatusCode};
use tonic::body::Body;

/// The URL path prefix of the console.
pub(crate) const ROOT: &str = "/console";
const HTML: &str = "text/html; charset=utf-8";
const TEXT: &str = "text/plain; charset=utf-8";
/// The Content Security Policy: only same-origin resources, no inline scripts, and no framing by other pages.
const POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
     form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
);

/// Returns `to` if it is a URL of the console, so that no link or redirect leads to another site.
pub(crate) fn within_console(to: &str) -> &str {
    if to.starts_with(ROOT) { to } else { ROOT }
}

/// An HTTP response to the browser, with the console's security headers.
pub(crate) struct ConsoleResponse(Response<Body>);

impl ConsoleResponse {
    /// Renders a template as an HTML response.
    pub(crate) fn page(page: &impl Template) -> ConsoleResponse {
        // Writing into a String cannot fail.
        ConsoleResponse::new(StatusCode::OK, HTML, page.render().unwrap_or_default())
    }

    /// Returns a redirect (303 See Other) to the URL `to`.
    pub(crate) fn go(to: &str) -> ConsoleResponse {
        let mut answer = ConsoleResponse::new(StatusCode::SEE_OTHER, HTML, String::new());
        let to = HeaderValue::try_from(to).unwrap_or(HeaderValue::from_static(ROOT));
        answer.0.headers_mut().insert(LOCATION, to);
        answer
    }

    /// Returns a file download with this file name and content type.
    pub(crate) fn file(name: &str, kind: &'static str, body: Body) -> ConsoleResponse {
        let mut answer = ConsoleResponse::new(StatusCode::OK, kind, String::new());
        *answer.0.body_mut() = body;
        let name = HeaderValue::try_from(format!("attachment; filename=\"{name}\""));
        if let Ok(name) = name {
            answer.0.headers_mut().insert(CONTENT_DISPOSITION, name);
        }
        answer
    }

    pub(crate) fn too_long(limit: usize) -> ConsoleResponse {
        let text =
            format!("The form is larger than {limit} bytes. Go back and shorten its values.");
        ConsoleResponse::new(StatusCode::PAYLOAD_TOO_LARGE, TEXT, text)
    }

    pub(crate) fn interrupted() -> ConsoleResponse {
        let text = "The node is stopping. Reload this page to submit the form again.".to_owned();
        ConsoleResponse::new(StatusCode::SERVICE_UNAVAILABLE, TEXT, text)
    }

    fn new(status: StatusCode, kind: &'static str, body: String) -> ConsoleResponse {
        let mut response = response(status, kind, body);
        let headers = response.headers_mut();
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.insert("content-security-policy", POLICY);
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        headers.insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
        for name in ["cross-origin-opener-policy", "cross-origin-resource-policy"] {
            headers.insert(name, HeaderValue::from_static("same-origin"));
        }
        ConsoleResponse(response)
    }

    pub(crate) fn status(&self) -> StatusCode {
        self.0.status()
    }

    pub(crate) fn with_status(mut self, status: StatusCode) -> ConsoleResponse {
        *self.0.status_mut() = status;
        self
    }

    pub(crate) fn with_cookie(mut self, cookie: HeaderValue) -> ConsoleResponse {
        self.0.headers_mut().append(SET_COOKIE, cookie);
        self
    }

    pub(crate) fn into_http(self) -> Response<Body> {
        self.0
    }
}
