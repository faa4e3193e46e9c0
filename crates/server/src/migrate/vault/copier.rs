//! The two ends of a migration, and the reasons why a key is not copied.

use super::source::{Source, SourceError};
use conclave_client::{Client, Error, Reason};
use conclave_conventions::advice::with_cli_names;
use tonic::Code;

pub(super) struct KeyCopier<'a> {
    pub(super) source: &'a Source,
    pub(super) client: &'a Client,
    pub(super) lock_export: bool,
    /// The cluster's feature level, which is low until all nodes are upgraded.
    pub(super) level: u32,
}

pub(super) enum CopyError {
    /// This key cannot be copied, for this reason.
    Key(String),
    /// No further key can be copied.
    Fatal(Box<Error>),
}

impl From<Error> for CopyError {
    fn from(error: Error) -> Self {
        match error.code {
            Code::Unavailable | Code::Unauthenticated | Code::DeadlineExceeded => {
                Self::Fatal(Box::new(error))
            }
            // The approval makes one change, but the copy may need more, and must still be verified.
            _ if error.reason == Reason::ApprovalRequired => {
                let id = error.metadata.get("approval").map_or("ID", String::as_str);
                Self::Key(format!(
                    "a step waits for approval; run this command again after the approvers have run: conclave approval approve {id}"
                ))
            }
            _ => Self::Key(format!("{}; {}", error.message, with_cli_names(&error.next))),
        }
    }
}

impl KeyCopier<'_> {
    /// Converts the failure of the request with which the source should `action`.
    pub(super) fn of_source(&self, action: &str, error: SourceError) -> CopyError {
        match error {
            SourceError::Refused(status, message) => {
                CopyError::Key(format!("the source refuses to {action}: {status}: {message}"))
            }
            SourceError::Unavailable(problem) => {
                CopyError::Fatal(Box::new(self.source.unavailable(&problem)))
            }
        }
    }
}
