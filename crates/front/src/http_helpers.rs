//! Helpers to read HTTP requests and build HTTP responses.

use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response, StatusCode};
use http_body_util::Full;
use std::collections::BTreeMap;
use tonic::body::Body;
use tonic::codegen::Bytes;

/// Splits a URL path into its non-empty, percent-decoded segments.
pub fn path_segments(path: &str) -> Vec<String> {
    let decoded = |part: &str| {
        // These characters are special to the form decoder but literal in a path, so escape them first.
        let part = part.replace('+', "%2B").replace('&', "%26").replace('=', "%3D");
        form_urlencoded::parse(part.as_bytes()).map(|(name, _)| name.into_owned()).collect()
    };
    path.split('/').filter(|part| !part.is_empty()).map(decoded).collect()
}

/// Decodes a query string or a form. A field with an empty value counts as absent.
pub fn fields(encoded: &[u8]) -> BTreeMap<String, String> {
    form_urlencoded::parse(encoded).into_owned().filter(|(_, value)| !value.is_empty()).collect()
}

/// Builds a response with this status, content type and body.
pub fn response(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body.into())));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}
