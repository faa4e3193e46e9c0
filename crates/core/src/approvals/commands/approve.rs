//! Approving a pending request.

use super::Approve;
use crate::approvals::evidence::facts::{APPROVAL, ApprovalStage};
use crate::approvals::manifest::makers;
use crate::approvals::request_record::{Approval, ApprovalRecord, ApprovalState};
use crate::approvals::{self, evidence};
use crate::audit::fact_value::sha256;
use crate::keys::rotation;
use crate::machine::prelude::*;
use crate::seal::{self, rewrap};

impl CommandRules for Approve {
    fn about(&self) -> CommandSpec {
        CommandSpec {
            name: CommandName::Approve,
            given_by: RequiredCaller::AnyPrincipal,
            acts_on: CommandTarget::Approval(self.approval),
        }
    }

    fn since(&self) -> u32 {
        self.signature.as_ref().map_or(1, |signature| signature.key().since())
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let mut record = approvals::open(step, who, self.approval)?;
        if record.state == ApprovalState::Granted {
            return Err(Refusal::ApprovalOver { state: record.state.name().to_owned() });
        }
        if step.time.approvals_ms() >= record.expires_at_ms {
            // Voting has closed; only a custodian recovery keeps the request open.
            return Err(Refusal::ApprovalOver { state: ApprovalState::Expired.name().to_owned() });
        }
        check_executable(step, &record)?;
        approvals::check_approval(step, who, &record, self.signature.as_ref())?;
        if self.signature.is_none() {
            makers::check_session(step, who, &record)?;
        }
        approvals::preconditions::check(step, &record)?;
        let credential = who.credential().ok_or(Refusal::WrongCaller)?.clone();
        let signature = self.signature.clone();
        record.approvals.push(Approval {
            principal: step.principal,
            at_ms: step.now_ms,
            signature,
            credential,
        });
        record.unmade = makers::unmade(step, &record);
        step.state.put_approval(&record);
        evidence::record(step, &record, ApprovalStage::Approved);

        let complete = approvals::has_enough_approvals(step, &record);
        Ok(Effect::Approval { approval: record.id, complete })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                approval: record.since(1, APPROVAL, approval),
                signature: if let Some(signature) = signature {
                    record.fact("signing_key", &signature.key().id());
                    // An accepted signature is in the record's evidence, and is too long to store twice.
                    record.fact("signature_sha256", &sha256(signature.bytes()));
                },
            } = self
        );
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::AsRequested
    }
}

/// Refuses the approval while the command would fail for a transient reason, which would waste the collected votes.
pub(crate) fn check_executable(
    step: &ApplyContext,
    record: &ApprovalRecord,
) -> Result<(), Refusal> {
    if record.command().accepted_jump_ms().is_none() {
        step.check_clock_confirmed()?;
    }
    for (_, wrapped) in rewrap::all_in_request(&step.read(), record) {
        rotation::accept_generation(&seal::confirmed(step.state)?, &wrapped)?;
    }
    Ok(())
}
