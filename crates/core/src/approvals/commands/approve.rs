//! Approving a pending request.

use super::Approve;
use crate::approvals::evidence::facts::{APPROVAL, ApprovalStage};
use crate::approvals::signing::ApproverSignature;
use crate::approvals::{self, Approval, ApprovalRecord, ApprovalState, evidence};
use crate::audit::fact_value::sha256;
use crate::keys::rotation;
use crate::machine::command::Command;
use crate::machine::prelude::*;
use crate::mutants::Mutant;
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
        self.signature.as_ref().map_or(1, ApproverSignature::since)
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
        if who.credential().is_some_and(|it| it.never_votes()) {
            return Err(Refusal::CredentialInvalid);
        }
        let principal = step.principal;
        let is_requester = record.requested_by == principal;
        let has_agreed = record.approvals.iter().any(|approval| approval.principal == principal);
        // Making the request counts as the requester's approval, unless a policy requires a signature.
        let has_agreed =
            has_agreed || (is_requester && !approvals::awaits_requester(step, &record));
        if has_agreed && !Mutant::SamePrincipal.active() {
            return Err(Refusal::AgreedBefore);
        }
        if !is_requester || Mutant::SamePrincipal.active() {
            approvals::check_approver(step, who, &record, self.signature.as_ref())?;
        } else {
            approvals::check_requester(step, who, &record, self.signature.as_ref())?;
        }
        approvals::check_signature(step, who, &record, self.signature.as_ref())?;
        approvals::preconditions::check(step, &record)?;
        let credential = who.credential().ok_or(Refusal::WrongCaller)?.clone();
        let signature = self.signature.clone();
        record.approvals.push(Approval { principal, at_ms: step.now_ms, signature, credential });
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
    if !matches!(record.command(), Command::AcceptTime(_)) {
        step.check_clock_confirmed()?;
    }
    match rewrap::in_request(&step.read(), record) {
        Some((_, wrapped)) => rotation::accept_generation(&seal::confirmed(step.state)?, &wrapped),
        None => Ok(()),
    }
}
