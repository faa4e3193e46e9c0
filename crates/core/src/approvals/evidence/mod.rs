//! Copies the evidence of an approval into the audit log, which outlasts the request.
//!
//! The record of an execution stands by itself, because a purge or the log's retention can drop the earlier ones.

// Layer: records
pub mod facts;

use super::request_record::ApprovalRecord;
use crate::audit::attributes::AuditFacts;
use crate::audit::fact_value::join_list;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::ApprovalId;
use crate::machine::command::Command;
use crate::machine::context::ApplyContext;
use facts::{ApprovalEvidence, ApprovalStage};

/// The largest encoded command that a record keeps. A whole record must stay below 64 KiB.
const COMMAND_BYTES: usize = 8 * 1_024;
/// The most signatures that a record keeps: four times the largest quorum. Each takes up to 550 bytes.
const SIGNATURES: usize = 32;
/// For how many of those the signature of a passkey counts.
const PASSKEY_SIZE: usize = 3;

/// Adds the caller's reason to the record of the current command.
pub(crate) fn record_reason(step: &mut ApplyContext) {
    if let Some(reason) = step.reason {
        step.record_result(facts::JUSTIFICATION, &facts::bounded(reason));
    }
}

/// Adds the request for which `command` waits to its record.
pub(crate) fn record_request(step: &mut ApplyContext, id: ApprovalId, command: &Command) {
    if !step.has_complete_records() {
        return;
    }
    let Some(mut request) = step.read().approval(id) else { return };

    if request.requested_index == step.index {
        salt(step, &mut request, command);
        record(step, &request, ApprovalStage::Requested);
    } else {
        record(step, &request, ApprovalStage::Repeated);
    }
}

/// Adds `request` to the record of the current command.
pub(crate) fn record(step: &mut ApplyContext, request: &ApprovalRecord, stage: ApprovalStage) {
    let facts = of_request(step, request, stage);
    step.result_facts.0.extend(facts.0);
}

/// Returns the request or the reason of the running command, for the record of one of its parts.
pub(crate) fn of_part(step: &ApplyContext) -> AuditFacts {
    if !step.has_complete_records() {
        return AuditFacts::default();
    }

    match step.approval.and_then(|id| step.read().approval(id)) {
        Some(request) => of_request(step, &request, ApprovalStage::Part),
        None => {
            AuditFacts::default().and_some(facts::JUSTIFICATION, step.reason.map(facts::bounded))
        }
    }
}

/// Returns the facts that a record of `stage` has about `request`.
pub(super) fn of_request(
    step: &ApplyContext,
    request: &ApprovalRecord,
    stage: ApprovalStage,
) -> AuditFacts {
    if !step.has_complete_records() {
        return AuditFacts::default();
    }
    let Some(seal) = step.read().seal() else { return AuditFacts::default() };

    let statement = request.statement(seal.keyspace);
    let keeps_command = (stage == ApprovalStage::Requested || stage.is_execution())
        && request.command.len() <= COMMAND_BYTES
        && request.command().may_be_recorded();

    let signed =
        request.approvals.iter().filter_map(|vote| Some((vote.principal, vote.signature.clone()?)));
    let fitting = signed.scan(SIGNATURES, |room, (signer, signature)| {
        *room = room.checked_sub(if signature.key().is_passkey() { PASSKEY_SIZE } else { 1 })?;
        Some((signer, signature))
    });
    let mut signatures: Vec<_> = fitting.collect();

    let with_passkeys = signatures.iter().filter(|(_, signature)| signature.key().is_passkey());
    let with_passkeys = Some(join_list(with_passkeys.map(|it| it.0))).filter(|it| !it.is_empty());

    // A request can have thousands of parts. They name only the signers, and their digest leads to the signatures.
    let signers = (stage == ApprovalStage::Part && !signatures.is_empty())
        .then(|| join_list(signatures.drain(..).map(|(signer, _)| signer)));

    let evidence = ApprovalEvidence {
        approval: request.id,
        stage,
        digest: statement.digest(),
        requested_by: request.requested_by,
        command_name: request.name.clone(),
        quorum: request.quorum,
        expires_at_ms: request.expires_at_ms,
        reason: request.reason.clone(),
        signatures,
        statement: keeps_command.then_some(statement),
    };
    let approvers = if stage.is_execution() { request.approvers() } else { Vec::new() };
    evidence
        .to_facts()
        .and_some(facts::SIGNED_BY, signers)
        .and_some(facts::PASSKEY_SIGNERS, with_passkeys)
        .with_approvers(&approvers)
}

/// Makes the statement of a new request unpredictable, if its command stays out of the audit log. A reader could otherwise
/// test guesses of a purged key's labels against the digest.
fn salt(step: &mut ApplyContext, request: &mut ApprovalRecord, command: &Command) {
    let Some(salt) = step.salt.filter(|_| !command.may_be_recorded()) else {
        return;
    };

    let mut hasher = CanonicalHasher::new("conclave salted approval basis v1");
    hasher.bytes(request.id.bytes()).bytes(&request.basis).bytes(salt);
    request.salted_basis = Some(hasher.finish());
    step.state.put_approval(request);
}
