//! Onboarding a principal: several commands that are approved together, and of which all or none take effect.

use super::OnboardPrincipal;
use crate::access::credentials::Credential;
use crate::access::onboarding::{NewRole, Newcomer};
use crate::access::services;
use crate::approvals::PrivilegeImpact;
use crate::approvals::description::NameResolver;
use crate::approvals::description::parts::NewNames;
use crate::approvals::manifest::marks;
use crate::approvals::privilege_impact::PartImpact;
use crate::machine::command::Command;
use crate::machine::prelude::*;
use crate::machine::{parts, permission};
use crate::state::State;
use crate::{access, limits};

impl CommandRules for OnboardPrincipal {
    fn about(&self) -> CommandSpec {
        let name = CommandName::OnboardPrincipal;
        CommandSpec::of_place(name, Action::ManagePrincipals, Scope::Cluster)
    }

    fn target(&self, state: &State<'_>) -> CommandTarget {
        match &self.principal {
            Newcomer::New { name, .. } => services::target_of_name(state, name),
            Newcomer::Existing(id) => services::target(state, Some(*id)),
        }
    }

    fn since(&self) -> u32 {
        self.parts().iter().map(|part| part.rules().since()).max().unwrap_or(1)
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        // A new service is not in the state yet, so the parts that manage it cannot find its instance.
        let own = self.target(&step.read()).scope();
        let impact = |part: &Command| {
            let scope = Some(part.scope(&step.read())).filter(|it| *it != Scope::Cluster);
            let scope = scope.unwrap_or(own);
            Some(PartImpact { action: part.action()?, scope, stake: part.rules().stake(step) })
        };
        PrivilegeImpact::Parts(self.parts().iter().filter_map(impact).collect())
    }

    fn issues_credentials(&self) -> bool {
        true
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        parts::all_or_none(step, &|step| self.run_parts(step, who, CommandName::OnboardPrincipal))?;
        Ok(Effect::Principal(self.principal_id()))
    }

    fn declare(&self, record: &mut Declaration) {
        // Each part also has an audit record of its own, once it has run.
        record.fact("principal", &self.principal_id());
        decide!(
            Self {
                seed: record.fact("seed", seed),
                principal: principal.declare(record),
                credentials: record.list("credentials", credentials.iter().map(Credential::id)),
                token: if let Some(token) = token {
                    token.declare(record)
                },
                groups: record.list("groups", groups),
                home: if let Some(home) = home {
                    home.declare(record)
                },
                roles: NewRole::declare_all(roles, record),
                pin: if let Some(pin) = pin {
                    pin.declare(record)
                }
            } = self
        );

        record.text(&|words| {
            let commands = self.parts();
            let names = NewNames::of(&commands, words.names);
            let mut parts: Vec<_> = commands.iter().map(|part| names.describe(part)).collect();
            if let Some(pin) = pin {
                parts.push(format!(
                    "record that the certificate of {} expires at {}",
                    names.principal(self.principal_id()),
                    names.time(pin.details.validity.until_ms)
                ));
            }
            if parts.is_empty() {
                return format!("leave {} unchanged", words.principal(&self.principal_id()));
            }
            parts.join("; ")
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}

impl OnboardPrincipal {
    /// Runs the parts, and audits them as those of the command `whole`.
    pub(crate) fn run_parts(
        &self,
        step: &mut ApplyContext,
        who: &Authenticated,
        whole: CommandName,
    ) -> Result<(), Refusal> {
        if let Newcomer::Existing(id) = self.principal {
            access::principal_helpers::find(step.state, id)?;
        }
        if self.home.is_none() && self.roles.iter().any(|role| role.scope.is_none()) {
            return Err(Refusal::NotFound { what: ObjectKind::Ring });
        }
        LimitKind::Bindings.check(self.roles.len(), limits::ROLES_PER_ONBOARDING)?;

        let all = self.parts();
        parts::run(step, whole, &all, &mut |step, at| {
            let (part, rules) = (&all[at], all[at].rules());
            step.key = rules.about().acts_on.existing_key().and_then(|id| step.settle(id));
            permission::permit(step, who, rules)?;
            permission::permit_widening(step, who, rules)?;

            // Replacing a binding could narrow it, and removals have approval rules of their own.
            if let Command::BindRole(bind) = part
                && let Some(former) = step.read().binding(&bind.grant)
                && former.is_current(step.time.rights_ms())
            {
                return Err(Refusal::AlreadyExists { what: ObjectKind::Binding });
            }

            marks::apply(step, who, part).map(drop)
        })?;

        if let Some(pin) = &self.pin {
            let mut owner = access::principal_helpers::find(step.state, self.principal_id())?;
            if !owner.describe_pin(pin) {
                return Err(Refusal::NotFound { what: ObjectKind::Credential });
            }
            step.state.put_principal(&owner);
        }

        step.key = None;
        Ok(())
    }
}
