//! Error responses with Key Protect's error codes.

use crate::response::{RestResponse, collection};
use conclave_formats::Reason;
use conclave_formats::limits::MAX_MESSAGE;
use http::{HeaderValue, Response, StatusCode};
use http_body_util::LengthLimitError;
use serde_json::json;
use std::collections::HashMap;
use tonic::body::Body;
use tonic::codegen::StdError;
use tonic::{Code, Status};
use tonic_types::{ErrorInfo, StatusExt};

const ERROR: &str = "application/vnd.ibm.kms.error+json";

/// An error to return to the client, with its HTTP status and Key Protect error code.
#[derive(Debug)]
pub(crate) struct RestError {
    status: StatusCode,
    /// The Key Protect error code. Empty for access errors, whose cause is not disclosed.
    pub(crate) code: String,
    message: String,
    /// Advice on what to do next, returned as `moreInfo`.
    next: String,
    /// The kind (field, query parameter or header) and name of the invalid part of the request.
    target: Option<(&'static str, String)>,
}

impl RestError {
    pub(crate) fn new(status: StatusCode, code: &str, message: impl Into<String>) -> RestError {
        let (code, message) = (code.to_owned(), message.into());
        RestError { status, code, message, next: String::new(), target: None }
    }

    pub(crate) fn bad(code: &str, message: &str) -> RestError {
        RestError::new(StatusCode::BAD_REQUEST, code, message)
    }

    pub(crate) fn conflict(code: &str, message: &str) -> RestError {
        RestError::new(StatusCode::CONFLICT, code, message)
    }

    pub(crate) fn field(name: &str, sentence: &str) -> RestError {
        let message = format!("The field `{name}` is invalid: {sentence}");
        let target = Some(("field", name.to_owned()));
        RestError { target, ..RestError::bad("INVALID_FIELD_ERR", &message) }
    }

    pub(crate) fn query(name: &str, sentence: &str) -> RestError {
        let message = format!("The query_param '{name}' is invalid: {sentence}");
        let target = Some(("query_param", name.to_owned()));
        RestError { target, ..RestError::bad("INVALID_QUERY_PARAM_ERR", &message) }
    }

    pub(crate) fn header(name: &str, sentence: &str) -> RestError {
        let target = Some(("header", name.to_owned()));
        let message = format!("The header `{name}` is missing or invalid: {sentence}");
        RestError { target, ..RestError::bad("INVALID_HEADER_ERR", &message) }
    }

    pub(crate) fn no_key() -> RestError {
        RestError::new(StatusCode::NOT_FOUND, "KEY_NOT_FOUND_ERR", "key does not exist")
    }

    pub(crate) fn gone() -> RestError {
        RestError::new(StatusCode::GONE, "KEY_DELETED_ERR", "key is deleted")
    }

    /// Creates the error for the Conclave reason with this name, such as `KEY_STATE`.
    pub(crate) fn because(name: &str) -> RestError {
        let reason = Reason::ALL.iter().find(|reason| reason.as_str() == name);
        let known = reason.map(|reason| of_reason(*reason, &HashMap::new()));
        let (status, code) = known.unwrap_or((StatusCode::CONFLICT, "REQUEST_ERR"));
        RestError::new(status, code, format!("Conclave has refused it: {name}"))
    }

    /// Creates the error for a Key Protect feature that Conclave does not implement.
    pub(crate) fn absent(what: &str) -> RestError {
        let message = format!("Conclave does not have {what}; see docs/key-protect.md");
        RestError::new(StatusCode::NOT_IMPLEMENTED, "NOT_IMPLEMENTED_ERR", message)
    }

    pub(crate) fn no_such_path(method: &str) -> RestError {
        let message = format!("there is nothing at this path for {method}");
        RestError::new(StatusCode::NOT_FOUND, "PATH_NOT_FOUND_ERR", message)
    }

    /// Builds the HTTP error response. `about` summarizes the operation that failed.
    pub(crate) fn into_http(self, about: &str, correlation: Option<HeaderValue>) -> Response<Body> {
        let title = self.status.canonical_reason().unwrap_or("Error");
        let resource = match self.code.as_str() {
            "" => json!({ "errorMsg": format!("{title}: {}", self.message) }),
            code => {
                let mut reason = json!({
                    "code": code,
                    "message": self.message,
                    "status": self.status.as_u16(),
                    "moreInfo": self.next,
                });
                if let Some((kind, name)) = &self.target {
                    reason["target"] = json!({ "type": kind, "name": name });
                }
                let error =
                    format!("{title}: {about}: Please see `reasons` for more details ({code})");
                json!({ "errorMsg": error, "reasons": [reason] })
            }
        };
        let body = collection(ERROR, &[resource], None);
        RestResponse::new(self.status, ERROR, body).into_http(correlation)
    }
}

/// Converts a failure to read the request body.
impl From<StdError> for RestError {
    fn from(error: StdError) -> RestError {
        if error.is::<LengthLimitError>() {
            return too_long();
        }
        Status::from_error(error).into()
    }
}

/// Converts an error from Conclave's gRPC services.
impl From<Status> for RestError {
    fn from(status: Status) -> RestError {
        let info = status.get_details_error_info();
        let reason = |info: &ErrorInfo| Reason::ALL.iter().find(|it| it.as_str() == info.reason);
        let known = info.and_then(|info| Some((reason(&info)?, info)));
        let Some((reason, info)) = known else {
            let code = match status.code() {
                Code::Unauthenticated | Code::PermissionDenied => return denied(),
                Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
                Code::InvalidArgument => StatusCode::BAD_REQUEST,
                Code::DeadlineExceeded => StatusCode::REQUEST_TIMEOUT,
                Code::OutOfRange => return too_long(),
                _ => StatusCode::INTERNAL_SERVER_ERROR,
            };
            return RestError::new(code, "REQUEST_ERR", status.message());
        };
        let (http, code) = of_reason(*reason, &info.metadata);
        if code.is_empty() {
            return denied();
        }
        let field = info.metadata.get("field");
        let next = info.metadata.get("next").cloned().unwrap_or_default();
        let target = field.map(|name| ("field", name.clone()));
        let message = match code {
            "KEY_NOT_FOUND_ERR" => "key does not exist",
            "KEY_ROTATION_NOT_PERMITTED" => {
                "This root key has been rotated within the last hour: Only one 'rotate' action per hour is permitted"
            }
            _ => status.message(),
        };
        RestError { next, target, ..RestError::new(http, code, message) }
    }
}

fn too_long() -> RestError {
    let message = format!("the body has more than {MAX_MESSAGE} bytes");
    RestError::new(StatusCode::PAYLOAD_TOO_LARGE, "BAD_BODY_ERR", message)
}

fn denied() -> RestError {
    let message = "The user does not have access to the specified resource";
    RestError::new(StatusCode::UNAUTHORIZED, "", message)
}

/// Maps a Conclave reason to an HTTP status and Key Protect code. An empty code hides the cause from the client.
fn of_reason(reason: Reason, facts: &HashMap<String, String>) -> (StatusCode, &'static str) {
    let fact = |name: &str| facts.get(name).map_or("", String::as_str);
    let conflict = |code| (StatusCode::CONFLICT, code);
    let bad = |code| (StatusCode::BAD_REQUEST, code);
    let away = |code| (StatusCode::SERVICE_UNAVAILABLE, code);
    match reason {
        Reason::Unauthenticated | Reason::TokenExpired | Reason::PermissionDenied => {
            (StatusCode::UNAUTHORIZED, "")
        }
        Reason::NotFound => (StatusCode::NOT_FOUND, "KEY_NOT_FOUND_ERR"),
        Reason::KeyState if fact("state") == "Destroyed" => (StatusCode::GONE, "KEY_DELETED_ERR"),
        Reason::KeyState | Reason::VersionState => conflict("KEY_ACTION_INVALID_STATE_ERR"),
        Reason::KeyKind => match fact("problem") {
            "Imported" => bad("KEY_PAYLOAD_REQ_ERR"),
            "Generated" => bad("INVALID_QUERY_PARAM_ERR"),
            _ => bad("KEY_ROOT_REQ_ERR"),
        },
        Reason::TooEarly if fact("action") == "Rotate" => conflict("KEY_ROTATION_NOT_PERMITTED"),
        Reason::TooEarly => conflict("REQ_TOO_EARLY_ERR"),
        Reason::WindowOver => bad("KEY_RESTORE_EXPIRED"),
        Reason::Expired => bad("KEY_EXPIRED_ERR"),
        Reason::Retention => conflict("PREV_KEY_DEL_ERR"),
        Reason::Registered => conflict("PROTECTED_RESOURCE_ERR"),
        Reason::NotEmpty => conflict("KEY_RING_NOT_EMPTY_ERR"),
        Reason::AlreadyExists => conflict("KEY_ALIAS_NOT_UNIQUE_ERR"),
        Reason::VersionLimit => conflict("KEY_VERSION_LIMIT_ERR"),
        Reason::UsageLimit => conflict("KEY_USAGE_LIMIT_ERR"),
        Reason::ApprovalRequired | Reason::ApprovalDenied | Reason::SamePrincipal => {
            conflict("AUTHORIZATIONS_NOT_MET")
        }
        Reason::CiphertextInvalid | Reason::CiphertextWrongKey => {
            (StatusCode::UNPROCESSABLE_ENTITY, "UNPROCESSABLE_CIPHERTEXT_ERR")
        }
        Reason::TooLarge | Reason::InvalidArgument | Reason::PolicyInvalid => {
            bad("INVALID_FIELD_ERR")
        }
        Reason::RateLimited => (StatusCode::TOO_MANY_REQUESTS, "RATE_LIMIT_ERR"),
        Reason::OutcomeUnknown => (StatusCode::GATEWAY_TIMEOUT, "OUTCOME_UNKNOWN_ERR"),
        Reason::Sealed => away("SEALED_ERR"),
        _ => away("SERVICE_UNAVAILABLE_ERR"),
    }
}
