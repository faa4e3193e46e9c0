//! Withdrawing an approval request.

use crate::access::Authenticated;
use crate::approvals::{self, ApprovalState};
use crate::facts::Facts;
use crate::ids::ApprovalId;
use crate::outcome::{Effect, Refusal};
use crate::rules::{About, ActsOn, GivenBy, Rules};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Withdraws an approval request. The requester may do so, as may any principal that could request the same change. A
/// request to use a key can be withdrawn only by its requester.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct WithdrawApproval {
    /// The request to withdraw.
    #[n(0)]
    pub approval: ApprovalId,
}

impl Rules for WithdrawApproval {
    fn about(&self) -> About {
        let acts_on = ActsOn::Approval(self.approval);
        About { name: "WithdrawApproval", given_by: GivenBy::AnyPrincipal, acts_on }
    }

    fn facts(&self) -> Facts {
        Facts::one("approval", self.approval)
    }

    fn apply(&self, step: &mut Step<'_, '_>, who: &Authenticated) -> Result<Effect, Refusal> {
        let record = approvals::open(step, who, self.approval)?;
        let by = step.principal;
        if record.requested_by != by {
            if record.action.is_use() {
                return Err(Refusal::PermissionDenied { action: record.action });
            }
            let on = crate::access::Resource::of_scope(&step.read(), record.scope);
            approvals::may_ask(&step.read(), who, record.action, on, step.time.rights_ms())?;
        }
        approvals::end(step, record, ApprovalState::Withdrawn { by });
        Ok(Effect::Approval { approval: self.approval, complete: false })
    }
}
