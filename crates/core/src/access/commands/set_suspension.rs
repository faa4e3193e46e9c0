//! Suspending a principal, and resuming one that is suspended or disabled.

use super::SetSuspension;
use crate::access::grant::Subject;
use crate::access::principal_helpers;
use crate::access::services;
use crate::approvals::PrivilegeImpact;
use crate::machine::outcome::PreconditionProblem;
use crate::machine::prelude::*;
use crate::seal;
use crate::state::State;

impl CommandRules for SetSuspension {
    fn about(&self) -> CommandSpec {
        let name = match self.suspended {
            true => CommandName::SuspendPrincipal,
            false => CommandName::ResumePrincipal,
        };
        CommandSpec::of_place(name, Action::ManagePrincipals, Scope::Cluster)
    }

    fn target(&self, state: &State<'_>) -> CommandTarget {
        services::target(state, Some(self.principal))
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        match self.suspended {
            true => PrivilegeImpact::Nothing,
            false => PrivilegeImpact::As(Subject::Principal(self.principal)),
        }
    }

    fn widens_rights(&self, _: &ApplyContext) -> bool {
        !self.suspended
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        // The last Administrator would leave nobody who can resume it.
        if self.suspended && self.principal == step.principal {
            return Err(Refusal::SelfGrant);
        }
        seal::confirmed(step.state)?;
        let mut record = principal_helpers::find(step.state, self.principal)?;
        if record.disabled && !self.suspended {
            record
                .disabled_at
                .take()
                .ok_or(Refusal::Precondition(PreconditionProblem::PrincipalDisabled))?;
            record.disabled = false;
            step.record_result("enabled", &true);
        }

        if self.suspended && !record.is_suspended() && step.has_safe_defaults() {
            record.suspended_at = Some(step.index);
        }
        record.suspended = self.suspended.then_some(true);
        step.state.put_principal(&record);
        Ok(Effect::Principal(self.principal))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                principal: record.since(1, "principal", principal),
                suspended: record.fact("suspended", suspended)
            } = self
        );

        record.text(&|words| {
            let principal = words.principal(principal);

            match suspended {
                true => format!("suspend {principal}, so that its roles count only for approvals"),
                false => format!("resume {principal}, so that all its roles apply again"),
            }
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::SuspendedPrincipals])
    }
}
