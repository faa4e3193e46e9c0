//! Revoking a credential.

use super::RevokeCredential;
use crate::access::principal_helpers;
use crate::access::services;
use crate::approvals::description::format_values::quoted;
use crate::machine::prelude::*;
use crate::state::State;

impl CommandRules for RevokeCredential {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::RevokeCredential,
            Action::ManagePrincipals,
            Scope::Cluster,
        )
    }

    fn target(&self, state: &State<'_>) -> CommandTarget {
        services::target(state, state.owner_of(&self.credential))
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let owner = step.read().owner_of(&self.credential);
        let owner = owner.ok_or(Refusal::NotFound { what: ObjectKind::Credential })?;
        let mut owner = principal_helpers::find(step.state, owner)?;
        principal_helpers::remove_credential(step.state, &mut owner, &self.credential);
        step.state.put_principal(&owner);

        step.record_result("principal", &owner.id);
        // The credential no longer leads to the instance of a service.
        step.record_result(AuditFacts::INSTANCE, &owner.instance);
        Ok(Effect::Principal(owner.id))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { credential: record.since(1, "credential", credential) } = self);

        record.text(&|words| {
            let owner = words.of_owner(words.names.credential_owner(credential));
            format!("revoke the credential {}{owner}", quoted(credential))
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::Credentials])
    }
}
