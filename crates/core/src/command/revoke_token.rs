//! Revoking a token.

use crate::access::Authenticated;
use crate::facts::AuditFacts;
use crate::grant::Scope;
use crate::ids::TokenId;
use crate::outcome::{Effect, ObjectKind, Refusal};
use crate::principals;
use crate::roles::Action;
use crate::rules::{CommandRules, CommandSpec};
use crate::seal;
use crate::step::ApplyContext;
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
