//! Revoking a token.

use super::RevokeToken;
use crate::access::principal_helpers;
use crate::machine::prelude::*;
use crate::seal;

impl CommandRules for RevokeToken {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("RevokeToken", Action::ManagePrincipals, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("token", self.token)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let token = step.read().token(self.token);
        let mut token = token.ok_or(Refusal::NotFound { what: ObjectKind::Token })?;
        if !token.revoked {
            token.revoked = true;
            principal_helpers::end(step.state, token.clone(), step.time.unscaled_ms);
        }
        Ok(Effect::Token { token: self.token, expires_at_ms: token.expires_at_ms })
    }
}
