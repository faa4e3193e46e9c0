//! Checks the signatures of an approval against the public keys that the user trusts.

use super::trust_file;
use crate::access::ed25519_key_file;
use crate::error::CliError;
use conclave_client::{Error, Reason};
use conclave_core::approvals::statement::ApproverSignature;
use std::collections::BTreeSet;
use std::path::Path;

/// Returns the distinct names that the file `trust` gives the signers. Fails unless every signature is a trusted one of
/// `digest`. `source` is the word for the file that the signatures are from.
pub(super) fn verify(
    signatures: &[ApproverSignature],
    digest: &[u8; 32],
    trust: &Path,
    source: &str,
) -> Result<Vec<String>, CliError> {
    let next =
        "write one line per approver: NAME ssh-ed25519 AAAA…, with the key from their .pub file";
    let known = trust_file::read(trust, next)?;

    let mut names = BTreeSet::new();
    for signature in signatures {
        let name = known.get(&signature.key).ok_or_else(|| {
            let key = ed25519_key_file::to_openssh(&signature.key);
            let text = format!("the signing key {key} is not listed in {}", trust.display());
            refused(text, "if you trust the key's owner, add a line with their name and this key")
        })?;
        if !signature.is_of_digest(digest) {
            let text =
                format!("the signature of {name} does not match the command in the {source}");
            return Err(refused(text, &format!("do not trust this {source}")));
        }
        names.insert(name.clone());
    }
    Ok(names.into_iter().collect())
}

/// The result of a successful verification.
pub(super) const VALID: &str = "the signatures are valid";

/// Says on what the result of [`verify`] rests.
pub(super) const TRUST: &str = "only the file given with --trust says whose the public keys are; get them from the approvers, not from the cluster";

pub(super) fn refused(text: String, next: &str) -> CliError {
    Error::new(Reason::ApprovalDenied, text, next).into()
}
