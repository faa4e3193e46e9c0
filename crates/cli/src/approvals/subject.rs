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
use conclave_core::machine::command::{Algorithm, Command, KeyUsePurpose};
use std::path::Path;

/// Fails unless the request is for decrypting the file at `path`.
pub(super) async fn check_ciphertext(approval: &v1::Approval, path: &Path) -> Result<(), CliError> {
    let is_it = match purpose(approval)? {
        Some(
            KeyUsePurpose::DecryptAsymmetric { ciphertext, .. }
            | KeyUsePurpose::Decapsulate { ciphertext, .. },
        ) => ciphertext == sha256(&input::decode_if_text(input::read_public(path)?)),
        found => found == Some(KeyUsePurpose::decrypt(&crypto::envelope_of(path).await?)),
    };
    report(is_it, approval, "decrypting", path)
}

/// Fails unless the request is for a signature or a MAC of the file at `path`.
pub(super) async fn check_message(approval: &v1::Approval, path: &Path) -> Result<(), CliError> {
    let wanted = match purpose(approval)? {
        Some(KeyUsePurpose::Sign { digest, .. }) => digest,
        Some(KeyUsePurpose::Mac { message, .. }) => message.to_vec(),
        _ => return report(false, approval, "signing", path),
    };
    // Each hash has its own length, and RSA takes all of them.
    let hash = format!("sha{}", wanted.len() * 8);
    let (stream, _cancel) = Input::open(Some(path))?.stream(Default::default());
    let found = blocking(move || message_digest(Algorithm::Rsa2048.name(), &hash, stream)).await?;
    report(found == wanted, approval, "signing", path)
}

fn purpose(approval: &v1::Approval) -> Result<Option<KeyUsePurpose>, CliError> {
    let statement = bundle::statement(approval).ok_or_else(bundle::missing_statement_error)?;
    Ok(match codec::decode(&statement.command) {
        Ok(Command::UseKey(command)) => Some(command.purpose),
        _ => None,
    })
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
