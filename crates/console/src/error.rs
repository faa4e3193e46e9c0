//! Errors that prevent the console from showing a page or making a change.

use crate::layout::PageLayout;
use crate::request::{ConsoleRequest, ROOT};
use crate::response::ConsoleResponse;
use crate::session;
use askama::Template;
use conclave_formats::Reason;
use http::StatusCode;
use std::collections::HashMap;
use tonic::{Code, Status};
use tonic_types::{ErrorInfo, StatusExt};

pub(crate) enum ConsoleError {
    /// There is no valid session: none was started, it has expired, or the cluster is sealed or uninitialized.
    Session,
    /// The change requires approval; holds the id of the approval request.
    Waits(String),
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

#[derive(Template)]
#[template(path = "refused.html")]
struct ErrorPage {
    frame: PageLayout,
}

impl PageError {
    fn new(status: StatusCode, message: &str, next: &str) -> PageError {
        PageError { status, message: message.to_owned(), next: next.to_owned() }
    }

    /// Whether the error means that the user may not see the resource (403 or 404), as opposed to an outage.
    pub(crate) fn hides(&self) -> bool {
        matches!(self.status, StatusCode::FORBIDDEN | StatusCode::NOT_FOUND)
    }

    pub(crate) fn nothing_here() -> PageError {
        PageError::new(StatusCode::NOT_FOUND, "There is nothing here, or you may not see it.", "")
    }

    pub(crate) fn foreign() -> PageError {
        let message = "This form does not come from a page of this console. Nothing was changed.";
        PageError::new(StatusCode::FORBIDDEN, message, "Open the page here, and fill it in again.")
    }

    pub(crate) fn other_session() -> PageError {
        let message = "This form was made for another session. Nothing was changed.";
        PageError::new(StatusCode::FORBIDDEN, message, "Check who is signed in, and send it again.")
    }

    pub(crate) fn wrong_name(name: &str) -> PageError {
        let message = format!("The name does not match. Type {name} to confirm.");
        PageError::new(StatusCode::BAD_REQUEST, &message, "")
    }

    pub(crate) fn field(message: &str) -> PageError {
        PageError::new(StatusCode::BAD_REQUEST, message, "")
    }
}

fn info(status: &Status) -> ErrorInfo {
    status.get_details_error_info().unwrap_or_else(|| ErrorInfo::new("", "", HashMap::new()))
}

impl From<&Status> for PageError {
    fn from(status: &Status) -> PageError {
        let info = info(status);
        if info.reason == Reason::RequestIdReused.as_str() {
            let message = "This form was sent before with something else in it.";
            return PageError::new(StatusCode::CONFLICT, message, "Check it, and send it again.");
        }
        let next = info.metadata.get("next").map_or("", String::as_str);
        let http = match status.code() {
            Code::InvalidArgument | Code::OutOfRange => StatusCode::BAD_REQUEST,
            Code::Unauthenticated => StatusCode::UNAUTHORIZED,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            Code::FailedPrecondition | Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        PageError::new(http, &sentence(status.message()), &sentence(&in_words(next)))
    }
}

impl From<PageError> for ConsoleError {
    fn from(refused: PageError) -> ConsoleError {
        ConsoleError::Refused(refused)
    }
}

impl From<Status> for ConsoleError {
    fn from(status: Status) -> ConsoleError {
        let info = info(&status);
        let is = |reason: Reason| info.reason == reason.as_str();
        let no_session =
            [Reason::Unauthenticated, Reason::TokenExpired, Reason::Sealed, Reason::NotInitialized];
        match info.metadata.get("approval") {
            Some(approval) if is(Reason::ApprovalRequired) => ConsoleError::Waits(approval.clone()),
            _ if no_session.into_iter().any(is) => ConsoleError::Session,
            _ => ConsoleError::Refused(PageError::from(&status)),
        }
    }
}

impl ConsoleError {
    pub(crate) async fn into_answer(self, visit: &ConsoleRequest) -> ConsoleResponse {
        match self {
            ConsoleError::Session => session::missing(visit),
            ConsoleError::Waits(id) => {
                ConsoleResponse::go(format!("{ROOT}/approvals/{id}?said=waits"))
            }
            ConsoleError::Refused(refused) => {
                let status = refused.status;
                let frame = match PageLayout::of(visit, "").await {
                    Ok(frame) => frame,
                    Err(_) => PageLayout::empty(visit),
                };
                let frame = PageLayout { refused: Some(refused), said: None, ..frame };
                ConsoleResponse::page(&ErrorPage { frame }).with_status(status)
            }
        }
    }
}

/// Replaces backticked API names in advice with readable labels: `EnableKey` becomes "Enable key".
pub(crate) fn in_words(advice: &str) -> String {
    let parts = advice.split('`').enumerate();
    parts.map(|(at, part)| if at % 2 == 0 { part.to_owned() } else { words(part) }).collect()
}

/// Converts an API name to a readable label: `DisableKey` becomes "Disable key".
pub(crate) fn words(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !words.is_empty() {
            words.push(' ');
            words.extend(letter.to_lowercase());
        } else {
            words.push(letter);
        }
    }
    words
}

/// Capitalizes an API message and adds a full stop, since API messages have neither.
pub(crate) fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    let Some(first) = letters.next() else { return String::new() };
    let mut text: String = first.to_uppercase().chain(letters).collect();
    if !text.ends_with(['.', '!', '?']) {
        text.push('.');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_the_api_become_sentences() {
        for (text, expected) in [
            ("", ""),
            ("enable it: `EnableKey`", "Enable it: Enable key."),
            ("wait, or use `force`", "Wait, or use force."),
            ("Is it?", "Is it?"),
        ] {
            assert_eq!(sentence(&in_words(text)), expected);
        }
    }
}
