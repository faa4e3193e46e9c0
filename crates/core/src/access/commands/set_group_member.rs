//! Changing group membership.

use super::SetGroupMember;
use crate::access::grant::Subject;
use crate::access::{Resource, principal_helpers, services};
use crate::approvals::{PrivilegeImpact, needs_acceptance};
use crate::machine::prelude::*;
use crate::mutants::Mutant;
use crate::{limits, seal};

impl CommandRules for SetGroupMember {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::SetGroupMember, Action::ManagePrincipals, Scope::Cluster)
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        match self.member {
            true => PrivilegeImpact::As(Subject::Group(self.group.clone())),
            false => PrivilegeImpact::Nothing,
        }
    }

    fn widens_rights(&self, _: &ApplyContext) -> bool {
        self.member
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        // Joining a group confers its roles, which would bypass the rule against granting roles to oneself.
        if self.principal == step.principal && !Mutant::SelfGrant.active() {
            return Err(Refusal::SelfGrant);
        }
        seal::confirmed(step.state)?;
        let mut record = principal_helpers::find(step.state, self.principal)?;
        if self.member {
            services::find_for(step, self.principal, Resource::Cluster)?;
            LimitKind::NameBytes.check(self.group.len(), limits::NAME_BYTES)?;
            let has_roles =
                !step.read().bindings_of(&Subject::Group(self.group.clone())).is_empty();
            let is_new = record.groups.insert(self.group.clone());
            if is_new && needs_acceptance(&step.read()) {
                record.joined.get_or_insert_default().insert(self.group.clone(), step.index);
            } else if is_new && has_roles {
                record.since = step.since();
            }
            LimitKind::Groups.check(record.groups.len(), limits::GROUPS_PER_PRINCIPAL)?;
        } else {
            record.groups.remove(&self.group);
            if let Some(joined) = &mut record.joined {
                joined.remove(&self.group);
            }
        }
        step.state.put_principal(&record);
        Ok(Effect::Principal(self.principal))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                group: record.since(1, "group", group),
                principal: record.since(1, "principal", principal),
                member: record.since(1, "member", member)
            } = self
        );

        record.text(&|words| match member {
            true => format!("add {} to the group {group}", words.principal(principal)),
            false => format!("remove {} from the group {group}", words.principal(principal)),
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::Groups])
    }
}
