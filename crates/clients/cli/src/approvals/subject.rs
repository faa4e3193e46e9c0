//! Checks that an approval request is about a file that the approver has.

use super::bundle;
use crate::crypto;
use crate::error::CliError;
use crate::io::blocking::blocking;
use crate::io::input::{self, Input};
use crate::io::output;
use conclave_client::{Error, Reason, message_digest, v1};
use conclave_core::codec;
use conclave_core::keys::use_purpose::sha256;
use conclave_core::machine::command::{Algorithm, Command, KeyUsePurpose, UseKey};
use conclave_formats::signature::jws_algorithms;
use conclave_formats::signature::jwt::{jwk_id, signing_input};
use std::path::Path;

/// Fails unless the request is for decrypting or re-encrypting the file at `path`.
pub(super) async fn check_ciphertext(approval: &v1::Approval, path: &Path) -> Result<(), CliError> {
    let (action, wanted, is_envelope) = match purpose(approval)? {
        Some(KeyUsePurpose::Decrypt { ciphertext }) => ("decrypting", ciphertext, true),
        Some(KeyUsePurpose::DecryptMessage { header, .. }) => ("decrypting", header, true),
        Some(
            KeyUsePurpose::DecryptAsymmetric { ciphertext, .. }
            | KeyUsePurpose::Decapsulate { ciphertext, .. },
        ) => ("decrypting", ciphertext, false),
        Some(KeyUsePurpose::ReEncrypt { ciphertext, version, .. }) => {
            ("re-encrypting", ciphertext, version.is_none())
        }
        Some(KeyUsePurpose::Rewrap { ciphertext }) => ("rewrapping", ciphertext, true),
        _ => return report(false, approval, "decrypting", path),
    };

    if !is_envelope {
        let found = sha256(&input::decode_if_text(input::read_public(path)?));
        return report(found == wanted, approval, action, path);
    }

    let envelopes = crypto::envelopes_of(path).await?;
    let requested = envelopes.iter().find(|envelope| sha256(&envelope.bytes) == wanted);
    let action = match requested.is_some_and(|envelope| envelope.is_branch_key) {
        true => format!("{action} every message that has the same branch key as"),
        false => action.to_owned(),
    };
    report(requested.is_some(), approval, &action, path)
}

/// Fails unless the request is for a signature or a MAC of the file at `path`.
pub(super) async fn check_message(approval: &v1::Approval, path: &Path) -> Result<(), CliError> {
    let wanted = match purpose(approval)? {
        Some(KeyUsePurpose::Sign { digest, .. }) => digest,
        Some(KeyUsePurpose::Mac { message, .. }) => message.to_vec(),
        _ => return report(false, approval, "signing", path),
    };
    let (stream, _cancel) = Input::open(Some(path))?.stream(Default::default());
    report(blocking(move || has_digest(stream, &wanted)).await?, approval, "signing", path)
}

/// Fails unless the request is for a JWT of type `typ` with the claims in the file at `path`.
pub(super) async fn check_claims(
    approval: &v1::Approval,
    path: &Path,
    typ: &str,
) -> Result<(), CliError> {
    let (claims, mut is_it) = (crypto::jwt::read_claims(Some(path), None).await?, false);
    if let Some(UseKey { key, purpose: KeyUsePurpose::Sign { version, digest, .. }, .. }) =
        key_use(approval)?
    {
        // The request does not name the key's algorithm.
        for alg in Algorithm::ALL.iter().flat_map(|it| jws_algorithms(*it)) {
            is_it |= has_digest(
                signing_input(alg, &jwk_id(key, version), typ, &claims).as_bytes(),
                &digest,
            )?;
        }
    }
    report(is_it, approval, "a JWT with the claims in", path)
}

fn has_digest(message: impl std::io::Read, digest: &[u8]) -> Result<bool, Error> {
    // Each hash has its own length, and RSA takes all of them.
    let hash = format!("sha{}", digest.len() * 8);
    Ok(message_digest(Algorithm::Rsa2048.name(), &hash, message)? == digest)
}

fn purpose(approval: &v1::Approval) -> Result<Option<KeyUsePurpose>, CliError> {
    Ok(key_use(approval)?.map(|it| it.purpose))
}

fn key_use(approval: &v1::Approval) -> Result<Option<UseKey>, CliError> {
    if is_for_several_signatures(approval) {
        let text = format!("request {} is for signatures of any messages", approval.id);
        let next = "approve it without a file if you trust the requester with that, or reject it";
        return Err(Error::new(Reason::ApprovalDenied, text, next).into());
    }

    let statement = bundle::statement(approval).ok_or_else(bundle::missing_statement_error)?;
    Ok(match codec::decode(&statement.command) {
        Ok(Command::UseKey(command)) => Some(command),
        _ => None,
    })
}

pub(super) fn is_for_several_signatures(approval: &v1::Approval) -> bool {
    let command = bundle::statement(approval).and_then(|it| codec::decode(&it.command).ok());
    matches!(
        command,
        Some(Command::UseKey(UseKey { purpose: KeyUsePurpose::Signatures { .. }, .. }))
    )
}

fn report(is_it: bool, approval: &v1::Approval, action: &str, path: &Path) -> Result<(), CliError> {
    if is_it {
        output::note(&format!("The request is for {action} {}.", path.display()));
        return Ok(());
    }
    let text = format!("request {} is not for {action} {}", approval.id, path.display());
    Err(Error::new(
        Reason::ApprovalDenied,
        text,
        "ask the requester what the request is for, or reject it",
    )
    .into())
}
