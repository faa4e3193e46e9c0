//! Signing out.

use super::SignOut;
use crate::access::principal_helpers;
use crate::machine::prelude::*;

impl CommandRules for SignOut {
    fn about(&self) -> CommandSpec {
        let acts_on = CommandTarget::Place(Scope::Cluster);
        CommandSpec { name: "SignOut", given_by: RequiredCaller::AnyPrincipal, acts_on }
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("token", self.token)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let token = step.read().token(self.token);
        let own = token.filter(|it| it.principal == step.principal && it.session.is_some());
        let token = own.ok_or(Refusal::NotFound { what: ObjectKind::Token })?;
        let expires_at_ms = token.expires_at_ms;
        principal_helpers::end(step.state, token, step.time.unscaled_ms);
        // Delete the token at once: sign-outs are frequent, and no client needs to learn why the session ended.
        step.state.delete_token(self.token);
        Ok(Effect::Token { token: self.token, expires_at_ms })
    }
}
