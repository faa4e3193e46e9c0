//! Checks the signatures of an approval against the public keys that the user trusts.

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::approvals::policy::ApprovalQuorum;
use conclave_core::approvals::signing::{ApproverSignature, SigningKey};

use crate::trust_file::TrustedKeys;

/// The distinct names of those who have signed, as the trust file gives them.
#[derive(Debug)]
pub struct Signers {
    /// All of them.
    pub names: Vec<String>,
    /// Those who have used a security key.
    pub with_security_keys: Vec<String>,
    /// Those who have used a passkey, and so have trusted a node to show what they signed.
    pub with_passkeys: Vec<String>,
}

/// Why signatures do not approve a statement.
#[derive(Debug)]
pub enum SignatureError {
    /// The trust file does not list this key.
    UntrustedKey(SigningKey),
    /// It trusts this person's key only for other purposes than approvals.
    OtherNamespace(String),
    /// This person's signature is not of the statement.
    WrongSignature(String),
    /// All signatures are valid, but too few people have made them.
    TooFew {
        /// The number of different signers.
        signed: usize,
        /// The number that the statement requires.
        needed: usize,
    },
}

/// Fails unless every signature is a trusted one of `digest`, and different people have made `quorum` of them.
pub fn verify(
    signatures: &[ApproverSignature],
    digest: &[u8; 32],
    quorum: ApprovalQuorum,
    trusted: &TrustedKeys,
) -> Result<Signers, SignatureError> {
    let mut signers = BTreeMap::<SigningKey, &String>::new();
    for signature in signatures {
        let key = signature.key();
        let signer = trusted.get(key).ok_or_else(|| SignatureError::UntrustedKey(key.clone()))?;

        let name = &signer.name;
        if signature.is_ssh() && !signer.allows_namespace {
            return Err(SignatureError::OtherNamespace(name.clone()));
        }
        if !signature.is_of_digest(digest) {
            return Err(SignatureError::WrongSignature(name.clone()));
        }

        // One key pair is one signer, even if the file lists its forms under several names.
        if !signers.keys().any(|earlier| key.is_same_pair(earlier)) {
            signers.insert(key.clone(), name);
        }
    }

    let names: BTreeSet<&String> = signers.values().copied().collect();
    let needed = usize::from(quorum.get());
    if names.len() < needed {
        return Err(SignatureError::TooFew { signed: names.len(), needed });
    }

    let with = |has_kind: fn(&SigningKey) -> bool| {
        let names = signers.iter().filter(|(key, _)| has_kind(key)).map(|(_, name)| *name);
        names.collect::<BTreeSet<_>>().into_iter().cloned().collect()
    };
    Ok(Signers {
        names: names.into_iter().cloned().collect(),
        with_security_keys: with(SigningKey::is_security_key),
        with_passkeys: with(SigningKey::is_passkey),
    })
}
