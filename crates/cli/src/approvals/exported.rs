//! Verifies a signed approval from the records in an audit export.

use super::signers::{self, Signers, refused};
use super::{bundle, key_list};
use crate::error::CliError;
use crate::io::output::{CliResult, CommandOutput};
use crate::io::table;
use conclave_client::{Error, Reason};
use conclave_core::approvals::bulk::model::KeyListDigest;
use conclave_core::approvals::evidence::facts::{APPROVAL, ApprovalEvidence, ApprovalStage};
use conclave_core::approvals::statement::ApprovalStatement;
use conclave_core::audit::attributes::AuditFacts;
use conclave_core::codec;
use conclave_core::ids::{KeyId, PrincipalId};
use conclave_core::limits::KEYS_PER_REQUEST;
use conclave_core::machine::command::Command;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use uuid::Uuid;

/// No record has a longer line, even if all its characters are escaped.
const LINE_BYTES: u64 = 1 << 20;

const DISTRUST: &str = "do not trust this export";
const ONLY_DIGEST: &str = "only the digest, because the export lacks the encoded command. The audit log alone says which \
     request that digest stands for, so check the export with `conclave audit verify`";
const WHOLE_COMMAND: &str = "the whole command. The reason and the outcome are not signed; `conclave audit verify` checks \
     their record";

/// Verifies the signatures of the request `id` in an export's directory, or in a file of records as JSON lines.
pub(super) fn verify(export: &Path, id: Uuid, trust: &Path) -> CliResult {
    let path = if export.is_dir() { export.join("changes.jsonl") } else { export.to_owned() };
    let (record, mut keys) = read(&path, id)?;
    let evidence = &record.evidence;
    let statement = evidence.statement.as_ref();

    let command = statement.map(|statement| signed_command(&record, statement)).transpose()?;
    let signatures: Vec<_> = evidence.signatures.iter().map(|(_, signed)| signed.clone()).collect();
    let Signers { names, with_security_keys } =
        signers::verify(&signatures, &evidence.digest, trust, "export")?;
    check_quorum(&record, names.len())?;

    // The signed list of a bulk request can be rebuilt only if every key still has its record.
    let signed_list = statement.and_then(key_list::signed_digest);
    if signed_list != Some(KeyListDigest::of(&keys)) {
        keys.clear();
    }
    let missing_list = (signed_list.is_some() && keys.is_empty()).then_some(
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

/// The fields of an exported record that verification reads.
#[derive(Deserialize)]
struct ExportedLine {
    seq: u64,
    at: String,
    key_id: Option<Uuid>,
    reason: Option<String>,
    about: Option<BTreeMap<String, String>>,
}

/// The record that says how far a request got.
struct DecisiveRecord {
    seq: u64,
    at: String,
    has_error: bool,
    is_overridden: bool,
    evidence: ApprovalEvidence,
}

impl DecisiveRecord {
    fn outcome(&self) -> &'static str {
        match self.evidence.stage {
            stage if stage.is_execution() && self.has_error => "failed",
            stage => stage.as_str(),
        }
    }

    fn followed_by(self, mut next: Self) -> Self {
        // The last vote is recorded after the execution that it causes.
        if self.evidence.stage.is_execution() && next.evidence.stage == ApprovalStage::Approved {
            return self;
        }

        next.evidence.statement = next.evidence.statement.or(self.evidence.statement);
        next
    }
}

/// Returns the decisive record of a request, and the keys of its parts.
fn read(path: &Path, id: Uuid) -> Result<(DecisiveRecord, Vec<KeyId>), CliError> {
    let unreadable = |error: std::io::Error| CliError::file(path, "read", &error);
    let mut file = BufReader::new(File::open(path).map_err(unreadable)?);
    let id = id.to_string();
    let mut decisive: Option<DecisiveRecord> = None;
    let mut keys = Vec::new();
    let mut is_mentioned = false;

    let mut bytes = Vec::new();
    for number in 1_u64.. {
        bytes.clear();
        let length =
            (&mut file).take(LINE_BYTES).read_until(b'\n', &mut bytes).map_err(unreadable)?;
        if length == 0 {
            break;
        }
        if length as u64 == LINE_BYTES {
            return Err(malformed(path, number));
        }

        let text = str::from_utf8(&bytes).map_err(|_| malformed(path, number))?;
        if !text.contains(&id) {
            continue;
        }
        let line: ExportedLine = serde_json::from_str(text.trim_start_matches('\u{feff}'))
            .map_err(|_| malformed(path, number))?;
        let facts = AuditFacts(line.about.unwrap_or_default());
        if facts.0.get(APPROVAL) != Some(&id) {
            continue;
        }

        is_mentioned = true;
        if ApprovalStage::of(&facts).is_none() {
            continue;
        }
        let evidence = ApprovalEvidence::parse(&facts).ok_or_else(|| malformed(path, number))?;
        if evidence.stage == ApprovalStage::Part {
            let key = line.key_id.filter(|_| keys.len() <= KEYS_PER_REQUEST);
            keys.extend(key.map(KeyId));
            continue;
        }

        let record = DecisiveRecord {
            seq: line.seq,
            at: line.at,
            has_error: line.reason.is_some(),
            is_overridden: facts.approvers().any(|approver| approver == PrincipalId::NOBODY),
            evidence,
        };
        decisive = Some(match decisive {
            Some(earlier) => earlier.followed_by(record),
            None => record,
        });
    }

    Ok((decisive.ok_or_else(|| not_found(path, &id, is_mentioned))?, keys))
}

/// Describes the command of `statement`, which must be the one that the record's digest and name stand for.
fn signed_command(
    record: &DecisiveRecord,
    statement: &ApprovalStatement,
) -> Result<String, CliError> {
    let evidence = &record.evidence;
    let name = codec::decode::<Command>(&statement.command).map(|command| command.name());
    if statement.digest() != evidence.digest
        || statement.quorum != evidence.quorum
        || statement.requested_by != evidence.requested_by
        || name.is_ok_and(|name| name != evidence.command_name)
    {
        let text = format!("the statement in record {} does not match its digest", record.seq);
        return Err(refused(text, DISTRUST));
    }

    bundle::command(statement).ok_or_else(|| {
        let text =
            format!("this version of conclave cannot decode the command in record {}", record.seq);
        refused(text, "use the same version as the nodes")
    })
}

fn check_quorum(record: &DecisiveRecord, signers: usize) -> Result<(), CliError> {
    let needed = usize::from(record.evidence.quorum.get());
    if signers >= needed {
        return Ok(());
    }

    let text = format!("the request is signed by only {signers} of {needed} required approvers");
    let next = if record.is_overridden {
        "custodians replaced the missing approvals; see their recovery in `conclave audit report`"
    } else if record.evidence.stage.is_execution() {
        "check whether its policy required signatures, and whether two keys have one name in the --trust file"
    } else if record.evidence.stage == ApprovalStage::Rejected {
        "the request was rejected and never ran, so there is no approval to verify"
    } else if record.evidence.stage == ApprovalStage::Withdrawn {
        "the request was withdrawn and never ran, so there is no approval to verify"
    } else {
        "the export has no execution of this request; if it was approved later, export the audit log again"
    };
    Err(refused(text, next))
}

fn malformed(path: &Path, line: u64) -> CliError {
    let text = format!("line {line} of {} is not a valid audit record", path.display());
    CliError::usage(
        text,
        "pass the unchanged result of `conclave audit export`, or a bundle without --approval",
    )
}

fn not_found(path: &Path, id: &str, is_mentioned: bool) -> CliError {
    let path = path.display();
    let (text, next) = if is_mentioned {
        (
            format!("the records of request {id} in {path} hold no statement"),
            "export the time of its last approval too; a request that ended below feature level 15 can be verified only from a bundle",
        )
    } else {
        (
            format!("{path} has no record of request {id}"),
            "check the ID and the period of the export; a purge that drops a key's history removes such records too",
        )
    };
    Error::new(Reason::NotFound, text, next).into()
}
