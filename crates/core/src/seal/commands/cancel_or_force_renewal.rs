//! Cancelling or force-finishing a renewal (a rekey or wrapping-key rotation) that is waiting for custodians.

use super::EndRenewal;
use crate::approvals::PrivilegeImpact;
use crate::machine::outcome::CeremonyProblem;
use crate::machine::prelude::*;
use crate::seal::{self, facts, renewal};

impl CommandRules for EndRenewal {
    fn about(&self) -> CommandSpec {
        let name = if self.accept_epoch.is_some() {
            CommandName::FinishRekey
        } else {
            CommandName::CancelRenewal
        };
        CommandSpec::of_place(name, Action::Seal, Scope::Cluster)
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        PrivilegeImpact::Promise
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut seal = seal::confirmed(step.state)?;
        let running = seal.open_renewal(self.renewal, step.time.rights_ms())?;
        let dealt = running.next_epoch().map(|next| next.epoch);
        match self.accept_epoch {
            None => seal.end_renewal(),
            epoch if epoch == dealt => renewal::switch(step, &mut seal)?,
            Some(_) => return Err(CeremonyProblem::TooFewProofs.into()),
        }
        step.state.put_seal(&seal);
        Ok(Effect::Ceremony(self.renewal))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                renewal: record.since(1, facts::CEREMONY, renewal),
                accept_epoch: record.fact(facts::NEW_EPOCH, accept_epoch),
            } = self
        );

        record.text(&|_| match accept_epoch {
            Some(epoch) => format!(
                "complete the ceremony {renewal} and switch to the shares of epoch {epoch}, although not all have been verified"
            ),
            None => format!("cancel the ceremony {renewal}"),
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        self.accept_epoch.is_some().then(|| {
            "The current shares can never unseal this cluster again, although some of the new ones may be lost."
                .to_owned()
        })
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Reported
    }
}
