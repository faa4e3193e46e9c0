//! The exit codes, part of the contract with scripts.

use conclave_client::Error;

/// The command succeeded.
pub const DONE: u8 = 0;
/// Refused or failed; nothing was changed.
pub const REFUSED: u8 = 1;
/// Wrong usage or configuration; nothing was sent.
pub const USAGE: u8 = 2;
/// Sealed, no quorum, unreachable, deadline exceeded, or outcome unknown.
pub const UNAVAILABLE: u8 = 3;
/// The command is waiting for approval by other principals.
pub const WAITING: u8 = 4;
/// The cluster differs from a manifest.
pub const DRIFT: u8 = 5;
/// Ctrl-C or SIGTERM.
pub const INTERRUPTED: u8 = 130;

/// The exit code of a call that failed.
pub fn of(error: &Error) -> u8 {
    if error.reason == conclave_client::Reason::Interrupted {
        INTERRUPTED
    } else if error.reason == conclave_client::Reason::ApprovalRequired {
        WAITING
    } else if error.is_unavailable() {
        UNAVAILABLE
    } else {
        REFUSED
    }
}

#[cfg(test)]
mod tests {
    use conclave_client::Reason;

    use super::*;

    #[test]
    fn each_reason_has_its_code() {
        for reason in Reason::KNOWN {
            let expected = match reason.as_str() {
                "SEALED" | "NO_QUORUM" | "UNREACHABLE" | "DEADLINE_EXCEEDED"
                | "OUTCOME_UNKNOWN" | "AUDIT_BLOCKED" => 3,
                "APPROVAL_REQUIRED" => 4,
                "INTERRUPTED" => 130,
                _ => 1,
            };
            assert_eq!(of(&Error::new(reason.clone(), "m", "n")), expected, "{reason}");
        }
    }

    /// `.ci/api` compares these tables with the tables of earlier releases, so they must match the code.
    #[test]
    fn the_manual_lists_the_exit_code_of_every_reason() {
        let manual = include_str!("../../../../docs/errors/README.md");
        for reason in Reason::KNOWN {
            let starts = [format!("| [{reason}]"), format!("| `{reason}`")];
            let row = manual.lines().find(|line| starts.iter().any(|it| line.starts_with(it)));
            let row = row.unwrap_or_else(|| panic!("{reason} is not listed"));
            let mut error = Error::new(reason.clone(), "m", "n");
            if row.contains("| `UNAVAILABLE` |") {
                error.code = tonic::Code::Unavailable;
            }
            let listed = row.rsplit('|').nth(1).and_then(|cell| cell.split(',').next());
            assert_eq!(listed.map(str::trim), Some(of(&error).to_string().as_str()), "{reason}");
        }
    }
}
