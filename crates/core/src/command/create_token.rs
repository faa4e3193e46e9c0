//! Creating a token.

use crate::access::Authenticated;
use crate::approvals::{Stake, acceptance};
use crate::facts::Facts;
use crate::grant::Scope;
use crate::grant::Subject;
use crate::ids::{PrincipalId, TokenId};
use crate::limits;
use crate::model::{Session, TokenRecord};
use crate::outcome::{Bounded, Effect, ObjectKind, Refusal};
use crate::principals;
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::seal;
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Creates a token; the command holds only its hash.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CreateToken {
    /// Id, made by the node.
    #[n(0)]
    pub token: TokenId,
    /// Whose token.
    #[n(1)]
    pub principal: PrincipalId,
    /// SHA-256 of the secret.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub hash: [u8; 32],
    /// Life from the stamp on.
    #[n(3)]
    pub ttl_ms: u64,
    /// SHA-256 of the client certificate it is bound to.
    #[cbor(n(4), with = "minicbor::bytes")]
    pub bound_certificate: Option<[u8; 32]>,
}

impl Rules for CreateToken {
    fn about(&self) -> About {
        About::of_place("CreateToken", Action::ManagePrincipals, Scope::Cluster)
    }

    fn stake(&self, step: &Step<'_, '_>) -> Stake {
        // One's own tokens give nothing that one does not have.
        match self.principal == step.principal {
            true => Stake::Nothing,
            false => Stake::As(Subject::Principal(self.principal)),
        }
    }

    fn facts(&self) -> Facts {
        Facts::one("token", self.token).and("principal", self.principal)
    }

    fn gives_credentials(&self) -> bool {
        true
    }

    fn apply(&self, step: &mut Step<'_, '_>, who: &Authenticated) -> Result<Effect, Refusal> {
        self.create(step, who, None)
    }
}

impl CreateToken {
    /// Creates it, as a session or not.
    pub(super) fn create(
        &self,
        step: &mut Step<'_, '_>,
        who: &Authenticated,
        session: Option<Session>,
    ) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let mut owner = principals::find(step.state, self.principal)?;
        if step.read().token(self.token).is_some() {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Token });
        }
        let expires_at_ms = Some(step.end_of_right(self.ttl_ms)?);
        owner.tokens += 1;
        Bounded::Tokens.check(owner.tokens as usize, limits::TOKENS_PER_PRINCIPAL)?;
        step.state.put_principal(&owner);
        let token = TokenRecord {
            id: self.token,
            principal: self.principal,
            hash: self.hash,
            created_at_ms: step.time.unscaled_ms,
            expires_at_ms,
            revoked: false,
            over_ms: None,
            bound_certificate: self.bound_certificate,
            since: step.since(),
            former: None,
            inherited: acceptance::inherited(step, who, &owner).filter(|_| session.is_none()),
            session: session.map(Box::new),
        };
        step.state.put_token(&token);
        Ok(Effect::Token { token: token.id, expires_at_ms: token.expires_at_ms })
    }
}
