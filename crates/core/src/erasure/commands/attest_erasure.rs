//! Storing a member's erasure receipt.

use super::AttestErasure;
use crate::limits;
use crate::machine::prelude::*;

impl CommandRules for AttestErasure {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster(CommandName::AttestErasure)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("node", self.0.receipt.node).and("log_index", self.0.receipt.covers)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let receipt = &self.0.receipt;
        let is_of_cluster = step.read().seal().is_some_and(|it| it.keyspace == receipt.keyspace);
        if !is_of_cluster || !self.0.is_valid() {
            return Err(Refusal::SignatureInvalid);
        }
        let mut log = step.read().erasure_log().ok_or(Refusal::NotDue)?;
        if receipt.covers > log.ready || receipt.covers <= log.covered_by(receipt.member) {
            return Err(Refusal::NotDue);
        }
        let progress = log.members.entry(receipt.member).or_default();
        (progress.node, progress.covers) = (receipt.node, receipt.covers);
        match progress.receipts < limits::RECEIPTS_PER_MEMBER {
            true => progress.receipts += 1,
            false => step.state.delete_oldest_erasure_receipt(receipt.member),
        }
        step.state.put_erasure_receipt(&self.0);
        step.state.put_erasure_log(&log);
        Ok(Effect::Member { node_id: receipt.node })
    }

    fn describe(&self, words: &CommandDescriber) -> String {
        words.never_needs_approvals(self.about().name)
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
