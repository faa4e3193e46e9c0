//! Revoking a token.

use crate::access::Authenticated;
use crate::facts::Facts;
use crate::grant::Scope;
use crate::ids::TokenId;
use crate::outcome::{Effect, ObjectKind, Refusal};
use crate::principals;
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::seal;
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Revokes a token. Revoking an already revoked token succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RevokeToken {
    /// The token to revoke.
    #[n(0)]
    pub token: TokenId,
}

impl Rules for RevokeToken {
    fn about(&self) -> About {
        About::of_place("RevokeToken", Action::ManagePrincipals, Scope::Cluster)
    }

    fn facts(&self) -> Facts {
        Facts::one("token", self.token)
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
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
