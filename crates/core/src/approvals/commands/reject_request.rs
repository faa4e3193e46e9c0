//! Rejecting an approval request.

use super::RejectApproval;
use crate::approvals::evidence::facts::{APPROVAL, ApprovalStage};
use crate::approvals::removal::veto;
use crate::approvals::request_record::ApprovalState;
use crate::approvals::{self, evidence, justification};
use crate::machine::prelude::*;

impl CommandRules for RejectApproval {
    fn about(&self) -> CommandSpec {
        let acts_on = CommandTarget::Approval(self.approval);
        CommandSpec {
            name: CommandName::RejectApproval,
            given_by: RequiredCaller::AnyPrincipal,
            acts_on,
        }
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let record = approvals::open(step, who, self.approval)?;
        approvals::check_vote(&step.read(), step.time, who, &record)?;
        let by = step.principal;
        veto::check(step, who, &record)?;

        evidence::record(step, &record, ApprovalStage::Rejected);
        let record = justification::closing(step, record);
        approvals::end(step, record, ApprovalState::Rejected { by });
        Ok(Effect::Approval { approval: self.approval, complete: false })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { approval: record.since(1, APPROVAL, approval) } = self);
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Voided
    }
}
