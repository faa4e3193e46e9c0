//! Revoking a token.

use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::access::{Authenticated, principals};
use crate::audit::facts::AuditFacts;
use crate::ids::TokenId;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, ObjectKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::seal;
use minicbor::{Decode, Encode};

/// Revokes a token. Revoking an already revoked token succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RevokeToken {
    /// The token to revoke.
    #[n(0)]
    pub token: TokenId,
}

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
            principals::end(step.state, token.clone(), step.time.unscaled_ms);
        }
        Ok(Effect::Token { token: self.token, expires_at_ms: token.expires_at_ms })
    }
}
