//! Static assets (CSS, JavaScript, icon), embedded in the binary.

use crate::response::ROOT;
use conclave_front::http_helpers::response;
use http::header::{CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use http::{HeaderValue, Response, StatusCode};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::LazyLock;
use tonic::body::Body;

/// The static assets, as (file name, content type, content).
const FILES: [(&str, &str, &str); 4] = [
    ("console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    ("console.js", "text/javascript; charset=utf-8", include_str!("../assets/console.js")),
    ("passkeys.js", "text/javascript; charset=utf-8", include_str!("../assets/passkeys.js")),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

/// Returns the suffix of the assets' URLs. It is a hash of their contents, so a page never gets the cached assets of
/// another build.
pub(crate) fn cache_key() -> u64 {
    static KEY: LazyLock<u64> = LazyLock::new(|| {
        let mut hasher = DefaultHasher::new();
        FILES.hash(&mut hasher);
        hasher.finish()
    });
    *KEY
}

/// Returns the static asset that the request is for, if any. Assets need no authentication.
pub(crate) fn find(asked: &Parts) -> Option<Response<Body>> {
    let name = asked.uri.path().strip_prefix(ROOT)?.strip_prefix("/assets/")?;
    let (_, kind, content) = FILES.iter().find(|(known, ..)| *known == name)?;
    let mut response = response(StatusCode::OK, kind, *content);
    let headers = response.headers_mut();
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("public, max-age=86400"));
    Some(response)
}
