//! Withdrawing an approval request.

use super::WithdrawApproval;
use crate::approvals::evidence::facts::{APPROVAL, ApprovalStage};
use crate::approvals::removal::veto;
use crate::approvals::request_record::ApprovalState;
use crate::approvals::{self, evidence, justification};
use crate::machine::prelude::*;

impl CommandRules for WithdrawApproval {
    fn about(&self) -> CommandSpec {
        let acts_on = CommandTarget::Approval(self.approval);
        CommandSpec {
            name: CommandName::WithdrawApproval,
            given_by: RequiredCaller::AnyPrincipal,
            acts_on,
        }
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let record = approvals::open(step, who, self.approval)?;
        let by = step.principal;
        if record.requested_by != by {
            if record.action.is_use() {
                return Err(Refusal::PermissionDenied { action: record.action });
            }
            let on = crate::access::Resource::of_scope(&step.read(), record.scope);
            approvals::may_request(&step.read(), who, record.action, on, step.time.rights_ms())?;
        }
        veto::check(step, who, &record)?;

        evidence::record(step, &record, ApprovalStage::Withdrawn);
        let record = justification::closing(step, record);
        approvals::end(step, record, ApprovalState::Withdrawn { by });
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
