//! Accepting approvers who are newer than a policy.

use super::AcceptApprovers;
use crate::approvals::accepted_approvers;
use crate::approvals::description::format_values::list;
use crate::approvals::entitlement::{Entitlement, EntitlementKind};
use crate::approvals::privilege_impact::PrivilegeImpact;
use crate::machine::prelude::*;
use crate::{instances, keys, limits};

const NAME: CommandName = CommandName::AcceptApprovers;

impl CommandRules for AcceptApprovers {
    fn about(&self) -> CommandSpec {
        match self.scope {
            Scope::Key(key) => CommandSpec::of_key(NAME, Action::SetApprovalPolicy, key),
            place => CommandSpec::of_place(NAME, Action::SetApprovalPolicy, place),
        }
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        PrivilegeImpact::Policy(self.scope)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let id = match self.scope {
            Scope::Instance(id) => instances::find(step, id)?.id.0,
            Scope::Key(id) if step.key.is_some() => id.0,
            Scope::Key(_) => return Err(Refusal::NotFound { what: ObjectKind::Key }),
            Scope::Cluster | Scope::Ring(..) => return Err(Refusal::NothingToAccept),
        };
        LimitKind::Entitlements.check(self.entitlements.len(), limits::ENTITLEMENTS_PER_COMMAND)?;
        let is_held = |it: &Entitlement| accepted_approvers::is_held(&step.read(), it);
        if self.entitlements.is_empty() || !self.entitlements.iter().all(is_held) {
            return Err(Refusal::NothingToAccept);
        }
        accepted_approvers::accept(step, id, &self.entitlements);
        if let Some(key) = step.key.take() {
            keys::note_unchanged(step, key, NAME.as_str(), None);
        }
        Ok(Effect::ApprovalPolicy { scope: self.scope })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                scope: record.since(1, "scope", scope),
                entitlements: {
                    let allowed = entitlements.iter().take(limits::ENTITLEMENTS_PER_COMMAND);
                    let accepted: Vec<_> =
                        allowed.map(|held| format!("{}@{}", held.principal, held.index)).collect();
                    record.since(1, "accepted", &accepted.join(" "));
                    record.list("entitlements", entitlements.iter().map(kind_fact));
                },
            } = self
        );

        record.text(&|words| {
            let each = entitlements.iter().map(|Entitlement { principal, index, kind }| {
                format!("{kind} of {} (log index {index})", words.principal(principal))
            });
            format!(
                "let the following count for approvals, and for key use under an exclusive policy, in {}: {}",
                words.scope(scope),
                list(each, "nothing")
            )
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}

fn kind_fact(entitlement: &Entitlement) -> String {
    match &entitlement.kind {
        EntitlementKind::Role(role) => format!("role:{role}"),
        EntitlementKind::Group(group) => format!("group:{group}"),
        EntitlementKind::Token(id) => format!("token:{id}"),
        EntitlementKind::Credential(id) => format!("credential:{id}"),
        EntitlementKind::Issuer(name) => format!("issuer:{name}"),
    }
}
