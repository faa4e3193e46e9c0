//! Writes approval bundles, and `conclave approval verify` for such a file.

use crate::error::CliError;
use crate::io::output::{CliResult, CommandOutput};
use crate::io::output_file::{OutputFile, OverwritePolicy};
use crate::io::{table, text_file};
use conclave_client::{Error, Reason, v1};
use conclave_core::approvals::policy::ApprovalQuorum;
use conclave_core::approvals::statement::ApprovalStatement;
use conclave_core::codec;
use conclave_core::ids::{ApprovalId, KeyId, KeyspaceId, PrincipalId};
use conclave_core::machine::command::Command;
use conclave_verify::approvals::bundle::{
    ApprovalBundle, BundleError, BundleSignature, VerifiedBundle,
};
use conclave_verify::approvals::signers::Signers;
use serde_json::json;
use std::path::Path;

use super::signers::{self, refused};

/// Builds the statement that approvers sign from the request's fields: the node's own digest is not trusted.
pub(super) fn statement(approval: &v1::Approval) -> Option<ApprovalStatement> {
    let given = approval.statement.as_ref()?;
    Some(ApprovalStatement {
        keyspace: KeyspaceId(given.keyspace.parse().ok()?),
        approval: ApprovalId(approval.id.parse().ok()?),
        command: given.command.clone(),
        requested_by: PrincipalId(given.requested_by.parse().ok()?),
        quorum: ApprovalQuorum::new(u8::try_from(given.approvers).ok()?)?,
        expires_at_ms: given.expires_at_ms,
        basis: given.basis.as_slice().try_into().ok()?,
    })
}

/// Returns the SSH fingerprints of the signing keys that the command registers. Uses only the signed bytes.
pub(super) fn new_signing_keys(statement: &ApprovalStatement) -> Vec<String> {
    let parts = codec::decode::<Command>(&statement.command).map(|command| command.access_parts());
    let fingerprint = |part| match part {
        Command::AddCredential(new) => Some(new.credential.signing_key()?.ssh_fingerprint()),
        _ => None,
    };
    parts.unwrap_or_default().into_iter().filter_map(fingerprint).collect()
}

/// The error for a response without a usable statement.
pub(super) fn missing_statement_error() -> Error {
    let text = "the node did not return the statement that approvers sign";
    Error::new(
        Reason::ApprovalDenied,
        text,
        "try again, or pass the address of another node with --addr",
    )
}

/// Writes the signed approvals of a request to a file.
pub(super) fn write(approval: &v1::Approval, keys: &[KeyId], path: &Path) -> Result<(), CliError> {
    let statement = statement(approval).ok_or_else(missing_statement_error)?;
    let signed = approval.agreements.iter().filter_map(|agreement| {
        let signature = agreement.signature.as_ref()?;
        Some(BundleSignature::new(&agreement.principal, &signature.key, &signature.signature))
    });
    let bundle = ApprovalBundle::new(&statement, &approval.description, signed.collect(), keys);

    let text = serde_json::to_string_pretty(&bundle).unwrap_or_default();
    let file = OutputFile::create(path, OverwritePolicy::Replace)?;
    file.finish_with_line(&text, OverwritePolicy::Replace)?;
    Ok(())
}

/// Verifies the signatures in a bundle against the trusted public keys in the file `trust`.
pub(crate) fn verify(bundle: &Path, trust: &Path) -> CliResult {
    const CREATE_ONE: &str = "create one: conclave approval show ID --bundle FILE";
    let path = bundle;
    let damaged = || {
        let text = format!("{} is not a valid approval bundle", path.display());
        CliError::usage(text, CREATE_ONE)
    };
    let bundle: ApprovalBundle =
        text_file::json(&text_file::read(path)?, "not a valid approval bundle")
            .map_err(|error| text_file::invalid(path, error, CREATE_ONE))?;
    let bundle = bundle.decode().ok_or_else(damaged)?;

    let verified = bundle.verify(&signers::read_trusted(trust)?).map_err(|error| match error {
        BundleError::Signatures(error) => {
            let wait = "wait for the remaining approvals, then create the bundle again";
            signers::refusal(error, trust, signers::Source::Bundle, wait)
        }
        BundleError::OtherKeys => {
            let text = "the list of keys in the bundle is not the one that was signed".to_owned();
            refused(text, "do not trust this bundle")
        }
        BundleError::UnknownCommand => damaged(),
    })?;
    let VerifiedBundle {
        command,
        command_name,
        signers: Signers { names, with_security_keys, with_passkeys },
    } = verified;
    let statement = &bundle.statement;

    let listed: String = bundle.keys.iter().map(|key| format!("key {key}\n")).collect();
    let text = listed
        + &table::fields(&[
            ("command", command.clone()),
            ("signed by", names.join(", ")),
            ("security keys", with_security_keys.join(", ")),
            ("passkeys", with_passkeys.join(", ")),
            ("result", signers::VALID.to_owned()),
            ("keyspace", statement.keyspace.to_string()),
            ("trust", signers::TRUST.to_owned()),
        ]);
    let json = json!({
        "valid": true,
        "approval": statement.approval.0,
        "keyspace": statement.keyspace.0,
        "command": command,
        "command_name": command_name,
        "digest": codec::hex(&statement.digest()),
        "signed_by": names,
        "needed": statement.quorum.get(),
        "keys": bundle.keys.iter().map(|key| key.0).collect::<Vec<_>>(),
        "checked": "command",
        "trust": signers::TRUST,
        "signed_with_security_keys": with_security_keys,
        "signed_with_passkeys": with_passkeys,
    });
    Ok(CommandOutput::new(json, text))
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
    use conclave_core::machine::command::DeleteKey;
    use conclave_verify::approvals::bundle::FORMAT;
    use ssh_key::PublicKey;
    use ssh_key::public::{Ed25519PublicKey, KeyData};
    use uuid::Uuid;

    use super::*;

    /// Returns an approval request signed by `signers`.
    fn signed(signers: &[u8]) -> v1::Approval {
        let key = KeyId(Uuid::from_u128(1));
        let command =
            Command::DeleteKey(DeleteKey { key, force: false, aliases: None, min_grace_ms: None });
        let mut approval = v1::Approval {
            id: Uuid::from_u128(2).to_string(),
            statement: Some(v1::Statement {
                keyspace: Uuid::from_u128(3).to_string(),
                command: codec::encode(&command),
                requested_by: Uuid::from_u128(4).to_string(),
                approvers: 2,
                expires_at_ms: 5,
                basis: vec![6; 32],
            }),
            ..Default::default()
        };
        let message = statement(&approval).unwrap().message();
        approval.agreements = signers
            .iter()
            .map(|seed| {
                let pair = pair(*seed);
                let signature = v1::Signature {
                    key: pair.public_key().as_ref().to_vec(),
                    signature: pair.sign(&message).as_ref().to_vec(),
                };
                v1::Agreement { signature: Some(signature), ..Default::default() }
            })
            .collect();
        approval
    }

    fn pair(seed: u8) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
    }

    fn line(name: &str, seed: u8) -> String {
        let public = Ed25519PublicKey(pair(seed).public_key().as_ref().try_into().unwrap());
        let key = PublicKey::new(KeyData::Ed25519(public), "");
        format!("{name} {}\n", key.to_openssh().unwrap())
    }

    #[test]
    fn a_bundle_needs_two_trusted_signatures_of_the_same_command() {
        let dir = tempfile::tempdir().unwrap();
        let (bundle, trust) = (dir.path().join("bundle.json"), dir.path().join("trust"));
        let team = [line("mary", 1), line("max", 2), line("mary", 3)].concat();
        let code = |signers: &[u8], trusted: &str, change: (&str, &str)| {
            write(&signed(signers), &[], &bundle).unwrap();
            let text = std::fs::read_to_string(&bundle).unwrap();
            assert!(text.contains(change.0));
            std::fs::write(&bundle, text.replace(change.0, change.1)).unwrap();
            std::fs::write(&trust, format!("# team\n\n{trusted}")).unwrap();
            verify(&bundle, &trust)
                .map_or_else(|failure| failure.exit_code(), |answer| answer.code())
        };
        let none = ("", "");
        assert_eq!(code(&[1, 2], &team, none), 0);
        assert_eq!(code(&[1], &team, none), 1, "one alone");
        assert_eq!(code(&[1, 3], &team, none), 1, "one with two keys");
        assert_eq!(code(&[1, 2, 4], &team, none), 1, "somebody unknown");
        assert_eq!(code(&[1, 2], &line("mary", 1), none), 1, "somebody unknown");
        assert_eq!(code(&[1, 2], &team, ("\"expires_at_ms\": 5", "\"expires_at_ms\": 6")), 1);
        assert_eq!(code(&[1, 2], &team, ("\"approvers\": 2", "\"approvers\": 1")), 2);
        assert_eq!(code(&[1, 2], &team, (FORMAT, "something else")), 2);
        assert_eq!(code(&[1, 2], "mary ssh-rsa AAAA", none), 2);
        let limited = team.replacen("mary ", "mary namespaces=\"git\" ", 1);
        assert_eq!(code(&[1, 2], &limited, none), 0);
    }
}
