//! A Manager's veto of a custodian recovery.

use super::StopRecovery;
use crate::access::roles::Role;
use crate::access::{HeldRoles, Resource};
use crate::machine::outcome::CeremonyProblem;
use crate::machine::prelude::*;
use crate::seal::recovery_model::RecoveryGoal;
use crate::seal::{self, custodian_recovery};

impl CommandRules for StopRecovery {
    fn about(&self) -> CommandSpec {
        let acts_on = CommandTarget::Place(Scope::Cluster);
        CommandSpec {
            name: CommandName::StopRecovery,
            given_by: RequiredCaller::AnyPrincipal,
            acts_on,
        }
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("ceremony", self.recovery)
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let mut seal = seal::confirmed(step.state)?;
        let (state, now_ms) = (step.read(), step.time.rights_ms());
        let goal = custodian_recovery::find(&mut seal, self.recovery, now_ms)?.goal;
        let mut places = vec![Scope::Cluster];
        if let RecoveryGoal::Approval(id) = goal
            && let Some(request) = state.approval(id)
        {
            places.push(request.scope);
            places.extend(request.needs(&state).iter().map(|need| need.place));
        }
        let held = HeldRoles::of(&state, who, now_ms);
        let mut roles = places.into_iter().flat_map(|it| held.on(Resource::of_scope(&state, it)));
        if !roles.any(|it| it.role == Role::Manager && it.is_unrestricted()) {
            return Err(CeremonyProblem::NoManager.into());
        }
        custodian_recovery::stop(step, &mut seal, |it| it.goal == goal);
        step.state.put_seal(&seal);
        Ok(Effect::Ceremony(self.recovery))
    }

    fn describe(&self, words: &CommandDescriber) -> String {
        words.never_needs_approvals(self.about().name)
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Voided
    }
}
