//! Revoking a token or a login.

use super::RevokeToken;
use crate::access::login::Login;
use crate::access::services;
use crate::access::{login_rules, principal_helpers};
use crate::machine::prelude::*;
use crate::state::State;
use crate::{feature_levels, seal};

impl CommandRules for RevokeToken {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::RevokeToken, Action::ManagePrincipals, Scope::Cluster)
    }

    fn target(&self, state: &State<'_>) -> CommandTarget {
        services::target(state, state.token(self.token).map(|token| token.principal))
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let token = step.read().token(self.token);
        let has_logins = step.machine.feature_level() >= feature_levels::LOGINS;
        if token.is_none() && has_logins && Login::is_id(self.token) {
            login_rules::revoke_by_id(step, self.token);
            return Ok(Effect::Token { token: self.token, expires_at_ms: None });
        }
        let mut token = token.ok_or(Refusal::NotFound { what: ObjectKind::Token })?;
        step.record_result("principal", &token.principal);

        if !token.revoked {
            token.revoked = true;
            principal_helpers::end(step.state, token.clone(), step.time.unscaled_ms);
        }
        Ok(Effect::Token { token: self.token, expires_at_ms: token.expires_at_ms })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { token: record.since(1, "token", token) } = self);

        record.text(&|words| {
            format!("revoke the token {token}{}", words.of_owner(words.names.token_owner(*token)))
        });
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        // The owner of a session or a login can sign in again.
        let token = effects.state.token(self.token).filter(|token| token.session.is_none())?;
        let kind = if token.access_key.is_some() { "access key" } else { "token" };

        token.over_ms.is_none().then(|| format!("A revoked {kind} can never be used again."))
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::Tokens])
    }
}
