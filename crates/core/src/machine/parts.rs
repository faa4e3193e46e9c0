//! Runs several commands in one log entry, so that all or none of them take effect.

use super::command::Command;
use super::command_facts;
use super::command_name::CommandName;
use super::context::ApplyContext;
use super::outcome::Refusal;
use crate::approvals::description::irreversible::EffectDescriber;
use crate::approvals::evidence::facts::ApprovalStage;
use crate::approvals::{self, evidence};
use crate::audit::attributes::AuditFacts;
use crate::audit::{self, AuditRecordDraft};
use conclave_formats::Reason;

/// Does `work` if a dry run of it succeeds. A part depends on those before it, so nothing else shows whether all will.
pub(crate) fn all_or_none(
    step: &mut ApplyContext,
    work: &dyn Fn(&mut ApplyContext) -> Result<(), Refusal>,
) -> Result<(), Refusal> {
    approvals::rehearse(step, |rehearsal| {
        rehearsal.approved_by.clone_from(&step.approved_by);
        work(rehearsal)
    })?;
    work(step)
}

/// Calls `apply` with the position of each part, and audits the part.
pub(crate) fn run(
    step: &mut ApplyContext,
    whole: CommandName,
    parts: &[Command],
    apply: &mut dyn FnMut(&mut ApplyContext, usize) -> Result<(), Refusal>,
) -> Result<(), Refusal> {
    let evidence = evidence::of_part(step);
    for (position, part) in parts.iter().enumerate() {
        apply(step, position)?;
        audit_with(step, whole, part, None, &evidence);
    }
    Ok(())
}

/// Joins the sentences of the parts about what cannot be undone.
pub(crate) fn irreversible_effects(parts: &[Command], effects: &EffectDescriber) -> Option<String> {
    let mut sentences = Vec::new();
    for sentence in parts.iter().filter_map(|part| part.rules().irreversible_effects(effects)) {
        if !sentences.contains(&sentence) {
            sentences.push(sentence);
        }
    }
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

/// Records `part` under its own name and with its own facts, so that a search for every `BindRole` finds it. The record of
/// the `whole` command follows with the same log index.
pub(crate) fn audit(
    step: &mut ApplyContext,
    whole: CommandName,
    part: &Command,
    refused: Option<Reason>,
) {
    audit_with(step, whole, part, refused, &evidence::of_part(step));
}

fn audit_with(
    step: &mut ApplyContext,
    whole: CommandName,
    part: &Command,
    refused: Option<Reason>,
    evidence: &AuditFacts,
) {
    let draft = AuditRecordDraft {
        index: step.index,
        principal: step.principal,
        action: part.name(),
        key: part.key(),
        refused: refused.map(|reason| reason.as_str()),
        request: step.request,
    };
    let mut facts = command_facts::facts(step, part, refused.is_some());
    // A part that opens a request names that one, not the request of the whole.
    if ApprovalStage::of(&facts).is_none() {
        facts.0.extend(evidence.0.clone());
    }
    let facts = facts.and("part_of", whole.as_str()).with_approvers(&step.approved_by);

    let held = step.take_held_parts();
    audit::append_with_parts(step.state, step.machine, draft, facts, held);
}
