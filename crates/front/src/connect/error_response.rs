//! Error responses in the Connect protocol format: an HTTP status and a JSON object with code, message and details.

use conclave_formats::Reason;
use conclave_formats::limits::MAX_MESSAGE;
use conclave_formats::nearest;
use conclave_service::error::ApiError;
use data_encoding::BASE64_NOPAD;
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderValue, Method, Response, StatusCode};
use http_body_util::Full;
use prost::Message;
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::codegen::StdError;
use tonic::{Code, Status};
use tonic_types::pb::{ErrorInfo, RetryInfo};

/// The prefix of the type URL of an error detail.
const TYPE: &str = "type.googleapis.com/";

/// An error response in the Connect protocol: an HTTP status and the gRPC status to render as JSON.
pub(super) struct ConnectError {
    http: StatusCode,
    status: Status,
    /// The value of the `Allow` header, if the request used the wrong HTTP method.
    allowed: Option<&'static str>,
}

impl ConnectError {
    fn new(
        http: StatusCode,
        reason: Reason,
        message: String,
        next: impl Into<String>,
    ) -> ConnectError {
        let error = ApiError::new(reason, message, next.into());
        ConnectError { http, status: error.into(), allowed: None }
    }

    /// Returns a 404 error for an unknown path, suggesting the closest RPC path if there is one.
    pub(super) fn unknown<'a>(path: &str, calls: impl Iterator<Item = &'a String>) -> ConnectError {
        let calls: Vec<&str> = calls.map(String::as_str).collect();
        let next = match nearest(path, &calls) {
            Some(call) => format!("did you mean {call}? All calls are in /openapi.json"),
            None => "all calls are in /openapi.json".to_owned(),
        };
        let message = "there is no such path here".to_owned();
        ConnectError::new(StatusCode::NOT_FOUND, Reason::NotFound, message, next)
    }

    pub(super) fn method(given: &Method, allowed: &'static str) -> ConnectError {
        let message = format!("this path takes {allowed}, not {given}");
        let next = match allowed {
            "POST" => "send a POST with a JSON object as the body",
            _ => "send a GET without a body",
        };
        let (http, reason) = (StatusCode::METHOD_NOT_ALLOWED, Reason::InvalidArgument);
        ConnectError { allowed: Some(allowed), ..ConnectError::new(http, reason, message, next) }
    }

    pub(super) fn content_type() -> ConnectError {
        let message = "the body must be JSON".to_owned();
        let next = "set the header `content-type: application/json`";
        ConnectError::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Reason::InvalidArgument,
            message,
            next,
        )
    }

    pub(super) fn encoding() -> ConnectError {
        let message = "the body must not be compressed".to_owned();
        let next = "leave the header `content-encoding` out, and send the JSON as it is";
        ConnectError::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Reason::InvalidArgument,
            message,
            next,
        )
    }

    pub(super) fn too_large(bytes: usize) -> ConnectError {
        ApiError::too_large("the body", bytes, MAX_MESSAGE).into()
    }

    pub(super) fn timeout() -> ConnectError {
        ApiError::field(
            "connect-timeout-ms",
            "a whole number of milliseconds is needed, with at most 8 digits",
        )
        .into()
    }

    /// Builds the HTTP response, with the error as its JSON body.
    pub(super) fn into_http(self) -> Response<Body> {
        let body = json!({
            "code": name(self.status.code()),
            "message": self.status.message(),
            "details": details(&self.status),
        });
        let mut response = Response::new(Body::new(Full::new(body.to_string().into())));
        *response.status_mut() = self.http;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, super::JSON);
        if let Some(allowed) = self.allowed {
            headers.insert(ALLOW, HeaderValue::from_static(allowed));
        }
        response
    }
}

impl From<Status> for ConnectError {
    fn from(status: Status) -> ConnectError {
        ConnectError { http: http_status(status.code()), status, allowed: None }
    }
}

impl From<ApiError> for ConnectError {
    fn from(error: ApiError) -> ConnectError {
        Status::from(error).into()
    }
}

/// Converts a failure to receive a body into an error response.
impl From<StdError> for ConnectError {
    fn from(error: StdError) -> ConnectError {
        Status::from_error(error).into()
    }
}

/// Renders the status details as Connect requires (type and base64 value), plus a readable `debug` form.
fn details(status: &Status) -> Vec<Value> {
    let all = tonic_types::Status::decode(status.details()).unwrap_or_default().details;
    let shown = all.into_iter().map(|detail| {
        let kind = detail.type_url.strip_prefix(TYPE).unwrap_or(&detail.type_url).to_owned();
        let mut shown = json!({ "type": kind, "value": BASE64_NOPAD.encode(&detail.value) });
        if let Some(debug) = readable(&kind, &detail.value) {
            shown["debug"] = debug;
        }
        shown
    });
    shown.collect()
}

fn readable(kind: &str, value: &[u8]) -> Option<Value> {
    match kind {
        "google.rpc.ErrorInfo" => {
            let ErrorInfo { reason, domain, metadata } = ErrorInfo::decode(value).ok()?;
            Some(json!({ "reason": reason, "domain": domain, "metadata": metadata }))
        }
        "google.rpc.RetryInfo" => {
            let delay = RetryInfo::decode(value).ok()?.retry_delay?;
            let seconds = delay.seconds as f64 + f64::from(delay.nanos) / 1e9;
            Some(json!({ "retryDelay": format!("{seconds}s") }))
        }
        _ => None,
    }
}

/// Maps each gRPC code to its Connect protocol name and HTTP status.
pub(super) const CODES: [(Code, &str, StatusCode); 16] = [
    (Code::Cancelled, "canceled", StatusCode::REQUEST_TIMEOUT),
    (Code::Unknown, "unknown", StatusCode::INTERNAL_SERVER_ERROR),
    (Code::InvalidArgument, "invalid_argument", StatusCode::BAD_REQUEST),
    (Code::DeadlineExceeded, "deadline_exceeded", StatusCode::GATEWAY_TIMEOUT),
    (Code::NotFound, "not_found", StatusCode::NOT_FOUND),
    (Code::AlreadyExists, "already_exists", StatusCode::CONFLICT),
    (Code::PermissionDenied, "permission_denied", StatusCode::FORBIDDEN),
    (Code::ResourceExhausted, "resource_exhausted", StatusCode::TOO_MANY_REQUESTS),
    (Code::FailedPrecondition, "failed_precondition", StatusCode::BAD_REQUEST),
    (Code::Aborted, "aborted", StatusCode::CONFLICT),
    (Code::OutOfRange, "out_of_range", StatusCode::BAD_REQUEST),
    (Code::Unimplemented, "unimplemented", StatusCode::NOT_IMPLEMENTED),
    (Code::Internal, "internal", StatusCode::INTERNAL_SERVER_ERROR),
    (Code::Unavailable, "unavailable", StatusCode::SERVICE_UNAVAILABLE),
    (Code::DataLoss, "data_loss", StatusCode::INTERNAL_SERVER_ERROR),
    (Code::Unauthenticated, "unauthenticated", StatusCode::UNAUTHORIZED),
];

fn known(code: Code) -> Option<&'static (Code, &'static str, StatusCode)> {
    CODES.iter().find(|(known, ..)| *known == code)
}

fn name(code: Code) -> &'static str {
    known(code).map_or("unknown", |(_, name, _)| name)
}

fn http_status(code: Code) -> StatusCode {
    known(code).map_or(StatusCode::INTERNAL_SERVER_ERROR, |(.., http)| *http)
}
