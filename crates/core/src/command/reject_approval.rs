//! Rejecting an approval request.

use crate::access::Authenticated;
use crate::approvals::{self, ApprovalState};
use crate::facts::Facts;
use crate::ids::ApprovalId;
use crate::outcome::{Effect, Refusal};
use crate::rules::{About, ActsOn, GivenBy, Rules};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Rejects an approval request. One eligible approver's rejection is final.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RejectApproval {
    /// The request to reject.
    #[n(0)]
    pub approval: ApprovalId,
}

impl Rules for RejectApproval {
    fn about(&self) -> About {
        let acts_on = ActsOn::Approval(self.approval);
        About { name: "RejectApproval", given_by: GivenBy::AnyPrincipal, acts_on }
    }

    fn facts(&self) -> Facts {
        Facts::one("approval", self.approval)
    }

    fn apply(&self, step: &mut Step<'_, '_>, who: &Authenticated) -> Result<Effect, Refusal> {
        let record = approvals::open(step, who, self.approval)?;
        approvals::check_approver(step, who, &record, None)?;
        let by = step.principal;
        approvals::end(step, record, ApprovalState::Rejected { by });
        Ok(Effect::Approval { approval: self.approval, complete: false })
    }
}
