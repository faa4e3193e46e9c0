//! HTTP responses in Key Protect's format.

use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response, StatusCode};
use http_body_util::Full;
use serde_json::{Value, json};
use tonic::body::Body;

/// Key Protect's content types, which some clients check.
pub(crate) const KEY: &str = "application/vnd.ibm.kms.key+json";
pub(crate) const VERSION: &str = "application/vnd.ibm.kms.key.version+json";
pub(crate) const POLICY: &str = "application/vnd.ibm.kms.policy+json";
pub(crate) const RING: &str = "application/vnd.ibm.kms.key_ring+json";
pub(crate) const ALIAS: &str = "application/vnd.ibm.kms.alias+json";
pub(crate) const REGISTRATION: &str = "application/vnd.ibm.kms.registration+json";
pub(crate) const ACTION: &str = "application/vnd.ibm.kms.key_action+json";
pub(crate) const IMPORT_TOKEN: &str = "application/vnd.ibm.kms.import_token+json";

pub(crate) struct RestResponse {
    pub(crate) status: StatusCode,
    kind: &'static str,
    body: Option<Value>,
    total: Option<usize>,
}

impl RestResponse {
    pub(crate) fn new(status: StatusCode, kind: &'static str, body: Value) -> RestResponse {
        RestResponse { status, kind, body: Some(body), total: None }
    }

    /// Returns a response without a body.
    pub(crate) fn nothing(status: StatusCode) -> RestResponse {
        RestResponse { status, kind: KEY, body: None, total: None }
    }

    /// Returns a response that carries only a count, in the `key-total` header.
    pub(crate) fn count(total: usize) -> RestResponse {
        RestResponse { total: Some(total), ..RestResponse::nothing(StatusCode::OK) }
    }

    /// Returns a response with a single resource wrapped in a collection.
    pub(crate) fn one(status: StatusCode, kind: &'static str, resource: Value) -> RestResponse {
        RestResponse::new(status, kind, collection(kind, &[resource], None))
    }

    /// Returns a response with a collection of resources. `of` is the total across all pages, if requested.
    pub(crate) fn all(kind: &'static str, resources: &[Value], of: Option<usize>) -> RestResponse {
        RestResponse::new(StatusCode::OK, kind, collection(kind, resources, of))
    }

    pub(crate) fn into_http(self, correlation: Option<HeaderValue>) -> Response<Body> {
        let body = match &self.body {
            Some(body) => Body::new(Full::new(body.to_string().into())),
            None => Body::empty(),
        };
        let mut response = Response::new(body);
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        if self.body.is_some() {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(self.kind));
        }
        if let Some(total) = self.total {
            headers.insert("key-total", total.into());
        }
        if let Some(correlation) = correlation {
            headers.insert("correlation-id", correlation);
        }
        response
    }
}

/// Builds a collection, omitting `resources` if there are none. `of` is the total across all pages.
pub(crate) fn collection(kind: &str, resources: &[Value], of: Option<usize>) -> Value {
    let mut collection =
        json!({ "metadata": { "collectionType": kind, "collectionTotal": resources.len() } });
    if let Some(total) = of {
        collection["metadata"]["totalCount"] = total.into();
    }
    if !resources.is_empty() {
        collection["resources"] = resources.into();
    }
    collection
}
