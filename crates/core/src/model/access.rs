//! Principals, their tokens, and the roles that are bound.

use crate::caller::CredentialRef;
use crate::codec::Stored;
use crate::credentials::CredentialRecord;
use crate::grant::Grant;
use crate::ids::{PrincipalId, TokenId};
use crate::limits;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// A principal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PrincipalRecord {
    /// Its id.
    #[n(0)]
    pub id: PrincipalId,
    /// Its unique name.
    #[n(1)]
    pub name: String,
    /// Whether its credentials are switched off.
    #[n(2)]
    pub disabled: bool,
    /// Groups kept in the cluster.
    #[n(3)]
    pub groups: BTreeSet<String>,
    /// SAN URI of client certificates that stand for it.
    #[n(4)]
    pub certificate: Option<String>,
    /// How many tokens it has that were not revoked and have not expired.
    #[n(5)]
    pub tokens: u32,
    /// Log index at which it was made, or last joined a group without `joined`; `None`: before there were approvals.
    #[n(6)]
    pub since: Option<u64>,
    /// What else stands for it, the oldest first.
    #[n(7)]
    pub credentials: Option<Vec<CredentialRecord>>,
    /// Where it gets mail.
    #[n(8)]
    pub mail: Option<String>,
    /// From when on none of its credentials works, in milliseconds since the Unix epoch. Only a recovery sets it.
    #[n(9)]
    pub until_ms: Option<u64>,
    /// Log index at which it joined each group; older releases did not record it.
    #[n(10)]
    pub joined: Option<BTreeMap<String, u64>>,
}

impl Stored for PrincipalRecord {}

impl PrincipalRecord {
    pub(crate) fn joined_at(&self, group: &str) -> Option<u64> {
        self.joined.as_ref()?.get(group).copied()
    }
}

/// A token.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TokenRecord {
    /// Its id.
    #[n(0)]
    pub id: TokenId,
    /// Whose it is.
    #[n(1)]
    pub principal: PrincipalId,
    /// SHA-256 of the secret.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub hash: [u8; 32],
    /// When it was made, in milliseconds since the Unix epoch.
    #[n(3)]
    pub created_at_ms: u64,
    /// When it ends; `None`: never (development only).
    #[n(4)]
    pub expires_at_ms: Option<u64>,
    /// Whether it was revoked.
    #[n(5)]
    pub revoked: bool,
    /// Since when it does not count among those of its principal, in milliseconds since the Unix epoch.
    #[n(6)]
    pub over_ms: Option<u64>,
    /// SHA-256 of the client certificate it is bound to.
    #[cbor(n(7), with = "minicbor::bytes")]
    pub bound_certificate: Option<[u8; 32]>,
    /// Log index at which it was made; `None`: before there were approvals.
    #[n(8)]
    pub since: Option<u64>,
    /// The secret that was replaced last: it works for a while.
    #[n(9)]
    pub former: Option<FormerSecret>,
    /// If it is a session: what that hangs on.
    #[n(10)]
    pub session: Option<Box<Session>>,
    /// If its holder created it: see [`crate::approvals::acceptance::Entitlement::index`].
    #[n(11)]
    pub inherited: Option<BTreeSet<u64>>,
}

impl Stored for TokenRecord {}

/// What a session hangs on, beside its own end.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Session {
    /// What its holder has signed in with: the session is over with that.
    #[n(0)]
    pub begun_with: CredentialRef,
    /// Generation of the seal then: the session is over with the next seal.
    #[n(1)]
    pub generation: u64,
    /// The network from which alone it works, as nodes name it; `None`: it is bound to a certificate.
    #[n(2)]
    pub network: Option<String>,
}

/// A secret that was replaced by another one of the same token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FormerSecret {
    /// Its SHA-256.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub hash: [u8; 32],
    /// From when on it does not work any more, in milliseconds since the Unix epoch.
    #[n(1)]
    pub until_ms: u64,
    /// When it was replaced, in milliseconds since the Unix epoch.
    #[n(2)]
    pub replaced_ms: u64,
}

impl TokenRecord {
    /// The hashes of the secrets that work at a time in milliseconds since the Unix epoch.
    pub fn hashes(&self, now_ms: u64) -> impl Iterator<Item = [u8; 32]> {
        let former = self.former.filter(|former| now_ms < former.until_ms);
        [self.hash].into_iter().chain(former.map(|former| former.hash))
    }

    /// When time changes something about it: it ends, and some days later nothing is left of it.
    pub fn next_ms(&self) -> Option<u64> {
        match self.over_ms {
            None => self.expires_at_ms,
            Some(over_ms) => over_ms.checked_add(limits::DEAD_TOKEN_MS),
        }
    }
}

/// A role binding.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BindingRecord {
    /// Its id.
    #[cbor(n(0), with = "crate::codec::uuid")]
    pub id: Uuid,
    /// What is bound to whom, where.
    #[n(1)]
    pub grant: Grant,
    /// When it ends, in milliseconds since the Unix epoch.
    #[n(2)]
    pub until_ms: Option<u64>,
    /// Log index at which it was bound; `None`: before there were approvals.
    #[n(3)]
    pub since: Option<u64>,
}

impl Stored for BindingRecord {}

impl BindingRecord {
    /// Whether it has not expired at a time in milliseconds since the Unix epoch.
    pub fn is_current(&self, now_ms: u64) -> bool {
        self.until_ms.is_none_or(|end| now_ms < end)
    }
}
