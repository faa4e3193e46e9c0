//! Checks the signatures of an approval against the public keys that the user trusts.

use super::trust_file;
use crate::error::CliError;
use conclave_client::{Error, Reason};
use conclave_core::approvals::signing::{ApproverSignature, SSH_NAMESPACE, SigningKey};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The distinct names of those who have signed.
pub(super) struct Signers {
    pub(super) names: Vec<String>,
    pub(super) with_security_keys: Vec<String>,
}

/// Returns the names that the file `trust` gives the signers. Fails unless every signature is a trusted one of
/// `digest`. `source` is the word for the file that the signatures are from.
pub(super) fn verify(
    signatures: &[ApproverSignature],
    digest: &[u8; 32],
    trust: &Path,
    source: &str,
) -> Result<Signers, CliError> {
    let next = "write one line per approver: their name, followed by the line from their .pub file";
    let known = trust_file::read(trust, next)?;

    let mut signers = BTreeMap::<SigningKey, &String>::new();
    for signature in signatures {
        let key = signature.key();
        let signer = known.get(key).ok_or_else(|| {
            let text = format!("the signing key {} is not listed in {}", key.to_openssh(), trust.display());
            refused(text, "if you trust the key's owner, add a line with their name and this key, and no other option than namespaces")
        })?;

        let name = &signer.name;
        if signature.is_ssh() && !signer.allows_namespace {
            let text =
                format!("{} trusts the key of {name} only for other namespaces", trust.display());
            return Err(refused(
                text,
                &format!("if you trust it for approvals, give it namespaces=\"{SSH_NAMESPACE}\""),
            ));
        }
        if !signature.is_of_digest(digest) {
            let text =
                format!("the signature of {name} does not match the command in the {source}");
            return Err(refused(text, &format!("do not trust this {source}")));
        }

        // One key pair is one signer, even if the file lists its forms under several names.
        if !signers.keys().any(|earlier| key.is_same_pair(earlier)) {
            signers.insert(key.clone(), name);
        }
    }

    let names: BTreeSet<&String> = signers.values().copied().collect();
    signers.retain(|key, _| key.is_security_key());
    let with_security_keys: BTreeSet<&String> = signers.into_values().collect();
    Ok(Signers {
        names: names.into_iter().cloned().collect(),
        with_security_keys: with_security_keys.into_iter().cloned().collect(),
    })
}

/// The result of a successful verification.
pub(super) const VALID: &str = "the signatures are valid";

/// Says on what the result of [`verify`] rests.
pub(super) const TRUST: &str = "only the file given with --trust says whose the public keys are; get them from the approvers, not from the cluster";

pub(super) fn refused(text: String, next: &str) -> CliError {
    Error::new(Reason::ApprovalDenied, text, next).into()
}
