//! Storing a member's erasure receipt.

use super::AttestErasure;
use crate::audit::key_facts;
use crate::erasure::receipt::{ErasureReceipt, SignedErasureReceipt};
use crate::ids::MemberId;
use crate::limits;
use crate::machine::prelude::*;

impl CommandRules for AttestErasure {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster(CommandName::AttestErasure)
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

    fn declare(&self, record: &mut Declaration) {
        let Self(signed) = self;
        decide!(
            SignedErasureReceipt {
                receipt: record.digest("receipt_sha256", receipt.text().as_bytes()),
                node_key: record.fact("node_key", node_key),
                signature: record.exempt(signature, "only the whole receipt can be verified")
            } = &**signed
        );

        decide!(
            ErasureReceipt {
                keyspace: record.exempt(keyspace, "the digest of the receipt covers it"),
                node: record.since(1, key_facts::NODE, node),
                member: record.fact(key_facts::MEMBER, &MemberId(*member)),
                covers: record.since(1, key_facts::LOG_INDEX, covers),
                attested_at_ms: record.fact("attested_at_ms", attested_at_ms),
                erased: record.fact("erased_files", &erased.len()),
                kept: record.fact(key_facts::KEPT_FILES, &kept.len())
            } = receipt
        );
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
