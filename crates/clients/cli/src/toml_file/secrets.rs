//! Refuses a file with a secret, even in a comment: every person gets a copy of the file.

use crate::error::CliError;
use conclave_formats::text::{InputText, redact, typed};
use std::convert::Infallible;
use std::path::Path;

/// In upper case, the marks of the secrets that [`redact`] does not find in a single line.
const MARKS: [&str; 6] = [
    "AGE-SECRET-KEY-1",
    "AGE-SECRET-KEY-PQ-1",
    "PRIVATE KEY-----",
    "AWS_SECRET_ACCESS_KEY=",
    "AWS_SECRET_ACCESS_KEY =",
    // A service token of Vault.
    "HVS.CAES",
];

pub(crate) fn refuse(path: &Path, text: &InputText) -> Result<(), CliError> {
    let Ok(lines) = text.parse_exact(|text| {
        let found = text.lines().enumerate().filter(|(_, line)| has_secret(line));
        Ok::<Vec<_>, Infallible>(found.map(|(at, _)| format!("line {}", at + 1)).collect())
    });
    if lines.is_empty() {
        return Ok(());
    }

    Err(CliError::usage(
        format!(
            "{}: {}: this file must not hold a secret, such as a private key, a token or a password",
            path.display(),
            lines.join(", ")
        ),
        "write the public key (age-keygen -y KEY), or the path of a file that has the secret; replace the secret if \
         anyone but its owner has seen it",
    ))
}

pub(crate) fn has_secret(line: &str) -> bool {
    let line = typed(line);
    let upper_case = line.to_ascii_uppercase();

    MARKS.iter().any(|mark| upper_case.contains(mark))
        || redact(&line) != *line
        || line.split("://").skip(1).any(starts_with_password)
}

/// Whether the part of a URL after its scheme begins with `USER:PASSWORD@`.
fn starts_with_password(url: &str) -> bool {
    let authority = url.split(['/', '?', '#', ' ', '"', '\'']).next().unwrap_or_default();
    authority.rsplit_once('@').is_some_and(|(login, _)| login.contains(':'))
}
