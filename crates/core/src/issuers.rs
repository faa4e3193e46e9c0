//! Who makes JWTs that stand for principals.

use crate::codec::Stored;
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// An issuer: what its tokens must say, and by what they are checked. Nothing of that is taken from a token.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct IssuerRecord {
    /// Its unique name here.
    #[n(0)]
    pub name: String,
    /// Its name in tokens: the claim `iss`. Its keys are found there if it has none here.
    #[n(1)]
    pub url: String,
    /// For whom its tokens must be made: the claim `aud`.
    #[n(2)]
    pub audience: String,
    /// By which algorithms they may be signed.
    #[n(3)]
    pub algorithms: BTreeSet<JwtAlgorithm>,
    /// Its public keys: a JSON Web Key Set.
    #[n(4)]
    pub keys: Option<String>,
    /// It is trusted no more. Its name stays its own, since credentials and roles of groups still have it.
    #[n(5)]
    pub removed: bool,
    /// Log index at which it was added or last changed, set by `apply`; older releases did not record it.
    #[n(6)]
    pub changed_at: Option<u64>,
}

impl Stored for IssuerRecord {}

/// An algorithm that signs JWTs: only those where whoever checks cannot sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
#[allow(missing_docs, reason = "the names of RFC 7518 and RFC 8037")]
pub enum JwtAlgorithm {
    #[n(0)]
    EdDSA,
    #[n(1)]
    ES256,
    #[n(2)]
    ES384,
    #[n(3)]
    RS256,
    #[n(4)]
    RS384,
    #[n(5)]
    RS512,
    #[n(6)]
    PS256,
    #[n(7)]
    PS384,
    #[n(8)]
    PS512,
}

impl JwtAlgorithm {
    /// All of them.
    pub const ALL: [JwtAlgorithm; 9] = [
        JwtAlgorithm::EdDSA,
        JwtAlgorithm::ES256,
        JwtAlgorithm::ES384,
        JwtAlgorithm::RS256,
        JwtAlgorithm::RS384,
        JwtAlgorithm::RS512,
        JwtAlgorithm::PS256,
        JwtAlgorithm::PS384,
        JwtAlgorithm::PS512,
    ];
}

impl fmt::Display for JwtAlgorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}"))
    }
}

impl FromStr for JwtAlgorithm {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = JwtAlgorithm::ALL.into_iter().find(|known| known.to_string() == name);
        found.ok_or_else(|| {
            let all = JwtAlgorithm::ALL.map(|known| known.to_string()).join(", ");
            format!("{name:?} does not sign JWTs here; allowed are {all}")
        })
    }
}
