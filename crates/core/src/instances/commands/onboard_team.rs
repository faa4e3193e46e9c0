//! Onboarding a team: its first people and its login prefixes, with one approval.

use super::OnboardTeam;
use crate::access::services;
use crate::approvals::description::format_values::quoted;
use crate::approvals::privilege_impact::PartImpact;
use crate::approvals::{PrivilegeImpact, description};
use crate::machine::command::Command;
use crate::machine::outcome::TeamProblem;
use crate::machine::parts;
use crate::machine::prelude::*;
use crate::{instances, limits};

impl CommandRules for OnboardTeam {
    fn about(&self) -> CommandSpec {
        // Not on the instance, or its team could give itself any prefix.
        CommandSpec::of_place(CommandName::OnboardTeam, Action::ManagePrincipals, Scope::Cluster)
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        let (action, scope) = (Action::ManagePrincipals, Scope::Cluster);
        let of_people =
            self.people.iter().map(|it| PartImpact { action, scope, stake: it.stake(step) });
        PrivilegeImpact::Parts(of_people.collect())
    }

    fn widens_rights(&self, _: &ApplyContext) -> bool {
        self.gives_access()
    }

    fn issues_credentials(&self) -> bool {
        self.gives_access()
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        LimitKind::People.check(self.people.len(), limits::PEOPLE_PER_ONBOARDING)?;
        parts::all_or_none(step, &|step| self.run(step, who))?;
        Ok(Effect::Instance(self.instance))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                instance: record.fact(AuditFacts::INSTANCE, instance),
                people: {
                    record.list("people", people.iter().map(|it| it.principal_id().to_string()));
                    record.exempt(people, "each part has a record of its own");
                    if people.iter().any(|it| it.token.is_some()) {
                        record.secret(people);
                    }
                },
                add_prefixes: record.list("add_prefixes", add_prefixes),
                remove_prefixes: record.list("remove_prefixes", remove_prefixes)
            } = self
        );

        record.text(&|words| {
            let people = people.iter().cloned().map(Command::OnboardPrincipal);
            let mut parts: Vec<_> =
                people.map(|it| description::describe(&it, words.names)).collect();
            parts.extend(add_prefixes.iter().map(|prefix| {
                format!(
                    "let it link every login that starts with {} to its services",
                    quoted(prefix)
                )
            }));
            parts.extend(remove_prefixes.iter().map(|prefix| {
                format!("take the login prefix {} away, with the logins under it", quoted(prefix))
            }));
            let parts = if parts.is_empty() { "no change".to_owned() } else { parts.join("; ") };
            format!("for the team of {}: {parts}", words.instance(instance))
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::InstancePolicies, ReappliedChange::Credentials])
    }
}

impl OnboardTeam {
    /// Whether the command does more than take login prefixes away.
    pub(crate) fn gives_access(&self) -> bool {
        !self.people.is_empty() || !self.add_prefixes.is_empty()
    }

    fn run(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<(), Refusal> {
        let mut instance = instances::find_open(step, self.instance)?;
        let present = instance.login_prefixes.take().unwrap_or_default();
        let prefixes = &(&present - &self.remove_prefixes) | &self.add_prefixes;
        self.check_new_prefixes(step)?;
        LimitKind::LoginPrefixes.check(prefixes.len(), limits::LOGIN_PREFIXES)?;

        instance.login_prefixes = Some(prefixes).filter(|all| !all.is_empty());
        step.state.put_instance(&instance);
        services::unlink_foreign(step, &instance);

        self.people
            .iter()
            .try_for_each(|person| person.run_parts(step, who, CommandName::OnboardTeam))
    }

    fn check_new_prefixes(&self, step: &ApplyContext) -> Result<(), Refusal> {
        let others = step.read().instances().into_iter().filter(|it| it.id != self.instance);
        let taken: Vec<String> = others.flat_map(|it| it.login_prefixes).flatten().collect();

        for new in &self.add_prefixes {
            LimitKind::CertificateBytes.check(new.len(), limits::CERTIFICATE_URI_BYTES)?;
            if let Some(old) =
                taken.iter().find(|old| old.starts_with(new) || new.starts_with(*old))
            {
                return Err(TeamProblem::PrefixTaken(old.clone()).into());
            }
        }
        Ok(())
    }
}
