//! `conclave approval verify --approval`: verifies a signed approval from the records in an audit export.

use super::signers::{self, Source, refused};
use crate::error::CliError;
use crate::io::output::{CliResult, CommandOutput};
use crate::io::table;
use conclave_client::{Error, Reason};
use conclave_core::approvals::evidence::facts::ApprovalStage;
use conclave_core::codec;
use conclave_verify::approvals::exported::{DecisiveRecord, ExportError, ExportedApproval};
use conclave_verify::approvals::signers::Signers;
use serde_json::json;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use uuid::Uuid;

const ONLY_DIGEST: &str = "only the digest, because the export lacks the encoded command. The audit log alone says which \
     request that digest stands for, so check the export with `conclave audit verify`";
const WHOLE_COMMAND: &str = "the whole command. The reason and the outcome are not signed; `conclave audit verify` checks \
     their record";

/// Verifies the signatures of the request `id` in an export's directory, or in a file of records as JSON lines.
pub(super) fn verify(export: &Path, id: Uuid, trust: &Path) -> CliResult {
    let path = if export.is_dir() { export.join("changes.jsonl") } else { export.to_owned() };
    let approval = File::open(&path)
        .map_err(ExportError::Io)
        .and_then(|file| ExportedApproval::find(BufReader::new(file), id))
        .map_err(|error| unusable(error, &path, id))?;
    let Signers { names, with_security_keys, with_passkeys } =
        approval.verify(&signers::read_trusted(trust)?).map_err(|error| {
            signers::refusal(error, trust, Source::Export, if_too_few(&approval.record))
        })?;

    let ExportedApproval { record, command, keys, lacks_keys } = approval;
    let evidence = &record.evidence;
    let statement = evidence.statement.as_ref();
    let missing_list = lacks_keys.then_some(
        "not checked, because the records in the export do not add up to the signed list",
    );

    let digest = codec::hex(&evidence.digest);
    let keyspace = statement.map(|statement| statement.keyspace.to_string());
    let outcome = record.outcome();
    let mut text: String = keys.iter().map(|key| format!("key {key}\n")).collect();
    text += &table::fields(&[
        ("command", command.clone().unwrap_or_else(|| evidence.command_name.clone())),
        ("keys", missing_list.unwrap_or_default().to_owned()),
        ("signed by", names.join(", ")),
        ("security keys", with_security_keys.join(", ")),
        ("passkeys", with_passkeys.join(", ")),
        ("result", signers::VALID.to_owned()),
        ("keyspace", keyspace.clone().unwrap_or_default()),
        ("digest", digest.clone()),
        ("requester", evidence.requested_by.to_string()),
        ("reason", evidence.reason.clone().unwrap_or_default()),
        ("outcome", format!("{outcome} (record {}, {})", record.seq, record.at)),
        ("checked", if command.is_some() { WHOLE_COMMAND } else { ONLY_DIGEST }.to_owned()),
        ("trust", signers::TRUST.to_owned()),
    ]);

    let json = json!({
        "valid": true,
        "checked": if command.is_some() { "command" } else { "digest" },
        "trust": signers::TRUST,
        "signed_with_security_keys": with_security_keys,
        "signed_with_passkeys": with_passkeys,
        "approval": id,
        "keyspace": keyspace,
        "command": command,
        "command_name": evidence.command_name,
        "digest": digest,
        "signed_by": names,
        "needed": evidence.quorum.get(),
        "keys": keys.iter().map(|key| key.0).collect::<Vec<_>>(),
        "requested_by": evidence.requested_by.0,
        "reason": evidence.reason,
        "outcome": outcome,
        "record": record.seq,
    });
    Ok(CommandOutput::new(json, text))
}

/// Returns the advice for a request with too few signatures.
fn if_too_few(record: &DecisiveRecord) -> &'static str {
    if record.is_overridden {
        "custodians replaced the missing approvals; see their recovery in `conclave audit report`"
    } else if record.evidence.stage.is_execution() {
        "check whether its policy required signatures, and whether two keys have one name in the --trust file"
    } else if record.evidence.stage == ApprovalStage::Rejected {
        "the request was rejected and never ran, so there is no approval to verify"
    } else if record.evidence.stage == ApprovalStage::Withdrawn {
        "the request was withdrawn and never ran, so there is no approval to verify"
    } else {
        "the export has no execution of this request; if it was approved later, export the audit log again"
    }
}

fn unusable(error: ExportError, file: &Path, id: Uuid) -> CliError {
    let path = file.display();
    match error {
        ExportError::Io(error) => CliError::file(file, "read", &error),
        ExportError::Malformed { line } => CliError::usage(
            format!("line {line} of {path} is not a valid audit record"),
            "pass the unchanged result of `conclave audit export`, or a bundle without --approval",
        ),
        ExportError::NotFound => not_found(
            format!("{path} has no record of request {id}"),
            "check the ID and the period of the export; a purge that drops a key's history removes such records too",
        ),
        ExportError::NoStatement => not_found(
            format!("the records of request {id} in {path} hold no statement"),
            "export the time of its last approval too; a request that ended below feature level 15 can be verified only from a bundle",
        ),
        ExportError::OtherStatement(record) => refused(
            format!("the statement in record {record} does not match its digest"),
            "do not trust this export",
        ),
        ExportError::UnknownCommand(record) => refused(
            format!("this version of conclave cannot decode the command in record {record}"),
            "use the same version as the nodes",
        ),
    }
}

fn not_found(text: String, next: &str) -> CliError {
    Error::new(Reason::NotFound, text, next).into()
}
