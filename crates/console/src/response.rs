//! HTTP responses of the console, with their security headers.

use askama::Template;
use http::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE, LOCATION, REFERRER_POLICY, SET_COOKIE,
    X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderName, HeaderValue, Response, StatusCode};
use http_body_util::Full;
use tonic::body::Body;

const HTML: HeaderValue = HeaderValue::from_static("text/html; charset=utf-8");
/// The Content Security Policy: only same-origin resources, no inline scripts, and no framing by other pages.
const POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
     form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
);

/// An HTTP response to the browser, with the console's security headers.
pub(crate) struct ConsoleResponse(Response<Body>);

impl ConsoleResponse {
    /// Renders a template as an HTML response.
    pub(crate) fn page(page: &impl Template) -> ConsoleResponse {
        // Writing into a String cannot fail.
        let text = page.render().unwrap_or_default();
        ConsoleResponse::new(HTML, Body::new(Full::from(text)))
    }

    /// Returns a redirect (303 See Other) to the URL `to`.
    pub(crate) fn go(to: String) -> ConsoleResponse {
        let mut answer = ConsoleResponse::new(HTML, Body::empty());
        *answer.0.status_mut() = StatusCode::SEE_OTHER;
        let to =
            HeaderValue::try_from(to).unwrap_or(HeaderValue::from_static(crate::request::ROOT));
        answer.0.headers_mut().insert(LOCATION, to);
        answer
    }

    /// Returns a file download with this file name and content type.
    pub(crate) fn file(name: &str, kind: &'static str, body: Body) -> ConsoleResponse {
        let mut answer = ConsoleResponse::new(HeaderValue::from_static(kind), body);
        let name = HeaderValue::try_from(format!("attachment; filename=\"{name}\""));
        if let Ok(name) = name {
            answer.0.headers_mut().insert(CONTENT_DISPOSITION, name);
        }
        answer
    }

    pub(crate) fn too_long() -> ConsoleResponse {
        let text = "The form is too long. Go back, and shorten the texts in it.";
        let text_plain = HeaderValue::from_static("text/plain; charset=utf-8");
        ConsoleResponse::new(text_plain, Body::new(Full::from(text)))
            .with_status(StatusCode::PAYLOAD_TOO_LARGE)
    }

    fn new(kind: HeaderValue, body: Body) -> ConsoleResponse {
        let mut response = Response::new(body);
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, kind);
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.insert(HeaderName::from_static("content-security-policy"), POLICY);
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        headers.insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
        for name in ["cross-origin-opener-policy", "cross-origin-resource-policy"] {
            headers.insert(HeaderName::from_static(name), HeaderValue::from_static("same-origin"));
        }
        ConsoleResponse(response)
    }

    pub(crate) fn with_status(mut self, status: StatusCode) -> ConsoleResponse {
        *self.0.status_mut() = status;
        self
    }

    pub(crate) fn with_cookie(mut self, cookie: HeaderValue) -> ConsoleResponse {
        self.0.headers_mut().insert(SET_COOKIE, cookie);
        self
    }

    pub(crate) fn into_http(self) -> Response<Body> {
        self.0
    }
}
