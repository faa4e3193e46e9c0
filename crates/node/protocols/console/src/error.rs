//! Errors that prevent the console from showing a page or making a change.

use crate::display::{in_words, sentence};
use crate::response::ConsoleResponse;
use crate::single_sign_on::SsoError;
use conclave_core::ports::preview::Preview;
use conclave_formats::Reason;
use conclave_front::CallError;
use http::StatusCode;
use tonic::Code;

/// The outcome of a request for a page, or of a form submission.
pub(crate) type PageResult = Result<ConsoleResponse, ConsoleError>;

pub(crate) enum ConsoleError {
    /// There is no valid session: none was started, or it has ended.
    Session,
    /// The node is sealed or uninitialized, or has no quorum.
    Outage(PageError),
    /// The change requires approval; holds the id of the approval request.
    Waits(String),
    /// The user has yet to confirm this change. Has what was wrong with an attempt to do so.
    Unconfirmed(Box<Preview>, Option<PageError>),
    Refused(PageError),
}

/// An error to show to the user, with its HTTP status.
#[derive(Clone, Debug)]
pub(crate) struct PageError {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
    /// Advice on what to do next; may be empty.
    pub(crate) next: String,
}

impl PageError {
    fn new(status: StatusCode, message: &str, next: &str) -> PageError {
        PageError { status, message: message.to_owned(), next: next.to_owned() }
    }

    pub(crate) fn nothing_here() -> PageError {
        PageError::new(
            StatusCode::NOT_FOUND,
            "This page does not exist, or you do not have permission to view it.",
            "",
        )
    }

    pub(crate) fn not_permitted() -> PageError {
        PageError::new(StatusCode::FORBIDDEN, "Your roles do not permit what this form does.", "")
    }

    pub(crate) fn other_effect() -> PageError {
        let message =
            "The change would now have another effect than the page showed. Nothing was changed.";
        PageError::new(StatusCode::CONFLICT, message, "Read it again.")
    }

    pub(crate) fn only_session() -> PageError {
        let message = "A session cannot make this change. Nothing was changed.";
        PageError::new(StatusCode::FORBIDDEN, message, "Paste your token.")
    }

    pub(crate) fn foreign() -> PageError {
        let message = "This form was submitted from another site. Nothing was changed.";
        PageError::new(
            StatusCode::FORBIDDEN,
            message,
            "Open the form in the console and try again.",
        )
    }

    pub(crate) fn other_session() -> PageError {
        let message = "This form belongs to another session. Nothing was changed.";
        PageError::new(StatusCode::FORBIDDEN, message, "Check who is signed in and try again.")
    }

    pub(crate) fn other_principal() -> PageError {
        let message = "This credential belongs to another principal. Nothing was changed.";
        PageError::new(StatusCode::FORBIDDEN, message, "Use a credential of your own.")
    }

    pub(crate) fn wrong_name(name: &str) -> PageError {
        let message = format!("The name does not match. Type {name} to confirm.");
        PageError::new(StatusCode::BAD_REQUEST, &message, "")
    }

    pub(crate) fn field(message: &str) -> PageError {
        PageError::new(StatusCode::BAD_REQUEST, message, "")
    }
}

impl From<CallError> for PageError {
    fn from(error: CallError) -> PageError {
        if error.reason() == Some(Reason::RequestIdReused) {
            let message = "This form was already submitted with different values.";
            return PageError::new(
                StatusCode::CONFLICT,
                message,
                "Check the values and try again.",
            );
        }
        let http = match error.code() {
            Code::InvalidArgument | Code::OutOfRange => StatusCode::BAD_REQUEST,
            Code::Unauthenticated => StatusCode::UNAUTHORIZED,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            Code::FailedPrecondition | Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        let of_field = error.field().and_then(|field| {
            let problem = error.message().strip_prefix(field)?.strip_prefix(": ")?;
            Some(format!("{}: {problem}", label(field)))
        });
        let message = of_field.as_deref().unwrap_or(error.message());
        PageError::new(http, &sentence(message), &sentence(&in_words(error.advice())))
    }
}

/// Returns what the forms call a field of the API.
fn label(field: &str) -> String {
    let field = field.split('[').next().unwrap_or(field);
    match field.rsplit('.').next().unwrap_or(field) {
        "set_labels" | "remove_labels" => "Labels".to_owned(),
        "rotate_every_s" => "Rotation period".to_owned(),
        "expires_at" | "until" => "Expiry".to_owned(),
        "life_s" => "Time to approve".to_owned(),
        "requested_by" => "Requester".to_owned(),
        other => other.replace('_', " "),
    }
}

impl From<SsoError> for PageError {
    fn from(error: SsoError) -> PageError {
        let (status, message, next) = match error {
            SsoError::UnknownIssuer => (
                StatusCode::SERVICE_UNAVAILABLE,
                "Single sign-on is not set up: the cluster has no issuer with the name in console.sso_issuer.",
                "An Administrator can add it with: conclave issuer add",
            ),
            SsoError::Provider => (
                StatusCode::BAD_GATEWAY,
                "The identity provider is unreachable, or did not confirm the sign-in.",
                "Try again. The node's log has the cause.",
            ),
            SsoError::Busy => (
                StatusCode::TOO_MANY_REQUESTS,
                "Too many sign-ins are waiting for the identity provider.",
                "Wait a few seconds, then reload this page.",
            ),
            SsoError::Denied(why) => (
                StatusCode::UNAUTHORIZED,
                &*format!("The identity provider did not sign you in: {why}"),
                "Try again, or sign in with a token.",
            ),
            SsoError::NotStartedHere => (
                StatusCode::BAD_REQUEST,
                "This sign-in has expired, or was not started in this browser.",
                "Try again.",
            ),
        };
        PageError::new(status, message, next)
    }
}

impl From<PageError> for ConsoleError {
    fn from(refused: PageError) -> ConsoleError {
        ConsoleError::Refused(refused)
    }
}

impl From<CallError> for ConsoleError {
    fn from(error: CallError) -> ConsoleError {
        use Reason::{NoQuorum, NotInitialized, Sealed, TokenExpired, Unauthenticated};
        match (error.pending_approval(), error.reason()) {
            (Some(approval), _) => ConsoleError::Waits(approval.to_owned()),
            (_, Some(Unauthenticated | TokenExpired)) => ConsoleError::Session,
            (_, Some(Sealed | NotInitialized | NoQuorum)) => ConsoleError::Outage(error.into()),
            _ => ConsoleError::Refused(error.into()),
        }
    }
}
