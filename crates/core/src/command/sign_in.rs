//! Signing in: a token for a browser.

use super::CreateToken;
use crate::access::Authenticated;
use crate::caller::CredentialRef;
use crate::facts::Facts;
use crate::grant::Scope;
use crate::ids::TokenId;
use crate::model::Session;
use crate::outcome::{Effect, Refusal};
use crate::rules::{About, ActsOn, GivenBy, Rules};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Begins a session: a token of the caller that is over with what it was begun with, and with the next seal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignIn {
    /// Id, made by the node.
    #[n(0)]
    pub token: TokenId,
    /// SHA-256 of the secret.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub hash: [u8; 32],
    /// Life from the stamp on.
    #[n(2)]
    pub ttl_ms: u64,
    /// SHA-256 of the client certificate of the browser.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub bound_certificate: Option<[u8; 32]>,
    /// Without one: the network of the browser.
    #[n(4)]
    pub network: Option<String>,
    /// SHA-256 of the secret of the token that was shown, if it was one.
    #[cbor(n(5), with = "minicbor::bytes")]
    pub shown: Option<[u8; 32]>,
}

impl Rules for SignIn {
    fn about(&self) -> About {
        let acts_on = ActsOn::Place(Scope::Cluster);
        About { name: "SignIn", given_by: GivenBy::AnyPrincipal, acts_on }
    }

    fn facts(&self) -> Facts {
        Facts::one("token", self.token)
    }

    fn gives_credentials(&self) -> bool {
        true
    }

    fn apply(&self, step: &mut Step<'_, '_>, who: &Authenticated) -> Result<Effect, Refusal> {
        let begun_with = who.credential().ok_or(Refusal::CredentialInvalid)?.clone();
        if let CredentialRef::Token(id) = begun_with {
            // Somebody who has found a former secret must not get another one with it.
            let newest = step.read().token(id).map(|token| token.hash);
            if newest != self.shown {
                return Err(Refusal::CredentialInvalid);
            }
        }
        let generation = step.read().seal().ok_or(Refusal::NotInitialized)?.generation;
        let SignIn { token, hash, ttl_ms, bound_certificate, ref network, .. } = *self;
        let token =
            CreateToken { token, principal: step.principal, hash, ttl_ms, bound_certificate };
        token.create(step, who, Some(Session { begun_with, generation, network: network.clone() }))
    }
}
