//! Reads the list of trusted approvers, in the format of ssh-keygen's `allowed_signers`: `NAME [OPTIONS] ssh-ed25519 KEY`.

use std::collections::BTreeMap;
use std::path::Path;

use conclave_formats::text::InputError;

use crate::access::ed25519_key_file::{OPENSSH_TYPE, of_openssh};
use crate::error::CliError;
use crate::io::text_file;

/// The names of trusted approvers, by public key.
type Approvers = BTreeMap<[u8; 32], String>;

/// Reads the Ed25519 entries. Other lines are ignored: keys of other types cannot sign approvals.
pub(super) fn read(path: &Path) -> Result<Approvers, CliError> {
    let text = text_file::read(path)?;
    let approvers = text.parse(entries).and_then(|approvers| match approvers.is_empty() {
        true => Err(text.missing("Ed25519 key")),
        false => Ok(approvers),
    });
    let next =
        "write one line per approver: NAME ssh-ed25519 AAAA…, with the key from their .pub file";
    approvers.map_err(|error| text_file::invalid(path, error, next))
}

fn entries(mut rest: &str) -> Result<Approvers, InputError> {
    let mut approvers = Approvers::new();
    for (line, text) in (1..).zip(rest.split_inclusive('\n')) {
        let wrong = |problem| InputError::Line { line, problem };
        if let Some((before, after)) = text.split_once(OPENSSH_TYPE) {
            if after.contains(OPENSSH_TYPE) {
                return Err(wrong("several keys are on one line"));
            }
            // The key may continue on the next lines.
            let key = rest.get(text.len() - after.len()..).and_then(of_openssh);
            let key = key.ok_or(wrong("the Ed25519 key is damaged"))?;
            approvers.insert(key, name(before).map_err(wrong)?.to_owned());
        }
        rest = rest.get(text.len()..).unwrap_or_default();
    }
    Ok(approvers)
}

/// Returns the name in the part of a line before the key.
fn name(before: &str) -> Result<&str, &'static str> {
    let quoted = before.strip_prefix('"').and_then(|rest| rest.split_once('"'));
    let (name, options) =
        quoted.or(before.split_once(' ')).ok_or("the name before the key is missing")?;
    // Namespaces tell apart signatures in SSH's own format. An approval has its own domain separation.
    let namespaces = options.trim().strip_prefix("namespaces=").map(|it| it.trim_matches('"'));
    let is_supported =
        options.trim().is_empty() || namespaces.is_some_and(|it| !it.contains(['"', '=', ' ']));
    match is_supported && !options.contains("cert-authority") && !name.contains('=') {
        true => Ok(name),
        false => Err(
            "expected a name and at most the option `namespaces`; other options are not supported",
        ),
    }
}
