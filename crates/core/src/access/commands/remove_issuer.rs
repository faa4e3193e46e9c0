//! Removing a trusted JWT issuer.

use super::RemoveIssuer;
use crate::access::issuers::IssuerRecord;
use crate::machine::prelude::*;

impl CommandRules for RemoveIssuer {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::RemoveIssuer, Action::ManagePrincipals, Scope::Cluster)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let issuer = step.read().issuer(&self.name);
        let issuer = issuer.ok_or(Refusal::NotFound { what: ObjectKind::Issuer })?;
        step.state.put_issuer(&IssuerRecord { keys: None, removed: true, ..issuer });
        Ok(Effect::Issuer)
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { name: record.since(1, "issuer", name) } = self);

        record.text(&|_| format!("stop trusting OIDC issuer {name}"));
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::Issuers])
    }
}
