//! Signing out.

use crate::access::grant::Scope;
use crate::access::{Authenticated, principals};
use crate::audit::facts::AuditFacts;
use crate::ids::TokenId;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, ObjectKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec, CommandTarget, RequiredCaller};
use minicbor::{Decode, Encode};

/// Ends one of the caller's sessions. Revoking other tokens requires permission to manage principals.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignOut {
    /// The token of the session.
    #[n(0)]
    pub token: TokenId,
}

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
        principals::end(step.state, token, step.time.unscaled_ms);
        // Delete the token at once: sign-outs are frequent, and no client needs to learn why the session ended.
        step.state.delete_token(self.token);
        Ok(Effect::Token { token: self.token, expires_at_ms })
    }
}
