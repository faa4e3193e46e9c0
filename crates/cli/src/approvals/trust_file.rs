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
///
/// `next` is the advice for a file that cannot be read.
pub(crate) fn read(path: &Path, next: &str) -> Result<Approvers, CliError> {
    let text = text_file::read(path)?;
    let approvers = text.parse(entries).and_then(|approvers| match approvers.is_empty() {
        true => Err(text.missing("Ed25519 key")),
        false => Ok(approvers),
    });
    approvers.map_err(|error| text_file::invalid(path, error, next))
}

fn entries(mut rest: &str) -> Result<Approvers, InputError> {
    let mut approvers = Approvers::new();
    for (line, text) in (1..).zip(rest.split_inclusive('\n')) {
        let wrong = |problem| InputError::Line { line, problem };
        if let Some((before, after)) = around_key_type(text) {
            if around_key_type(after).is_some() {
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

/// Splits a line at the word `ssh-ed25519`, which is also a part of other key types and of comments.
fn around_key_type(line: &str) -> Option<(&str, &str)> {
    let mut parts =
        line.match_indices(OPENSSH_TYPE).map(|(at, word)| (&line[..at], &line[at + word.len()..]));
    parts.find(|(before, after)| {
        (before.is_empty() || before.ends_with(' ')) && after.starts_with([' ', '\n'])
    })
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
    match is_supported
        && !options.contains("cert-authority")
        && !name.contains('=')
        && !name.starts_with(['!', '@'])
    {
        true => Ok(name.trim_start_matches(['\'', '`'])),
        false => Err(
            "expected a name and at most the option `namespaces`; other options are not supported",
        ),
    }
}

#[cfg(test)]
mod tests {
    use conclave_formats::text::InputText;

    use super::*;
    use crate::access::ed25519_key_file::to_openssh;

    fn names(text: &str) -> Result<Vec<String>, InputError> {
        let text = text.replace("KEY", &to_openssh(&[9; 32]));
        InputText::from(&*text).parse(entries).map(|approvers| approvers.into_values().collect())
    }

    #[test]
    fn entries_are_read_as_ssh_keygen_writes_them() {
        for (text, name) in [
            ("ann namespaces=\"git,file\" KEY my-ssh-ed25519-key", "ann"),
            ("\"Ann Lee\" KEY", "Ann Lee"),
            ("bob sk-ssh-ed25519@openssh.com AAAA\nCORP\\nancy KEY", "CORP\\nancy"),
        ] {
            assert_eq!(names(text).unwrap(), [name], "{text}");
        }
    }

    #[test]
    fn an_entry_that_limits_or_withdraws_trust_is_refused() {
        for text in [
            "KEY",
            "!ann KEY",
            "@revoked KEY",
            "ann cert-authority KEY",
            "ann valid-before=\"20200101\" KEY",
        ] {
            assert!(matches!(names(text), Err(InputError::Line { line: 1, .. })), "{text}");
        }
    }
}
