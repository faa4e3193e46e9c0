//! Logins: short-lived credentials that the cluster does not store. Each carries the credential behind it, which is
//! checked with every use. Only the revocations of single logins are stored.

use super::caller::CredentialRef;
use crate::codec::Encodable;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{PrincipalId, TokenId};
use minicbor::{Decode, Decoder, Encode, decode};
use std::collections::BTreeSet;
use uuid::Uuid;

/// A login, as a node has read it from an authentic login token.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Login {
    /// The login's id, by which it is revoked.
    #[n(0)]
    pub id: TokenId,
    /// What the login is for.
    #[n(1)]
    pub kind: LoginKind,
    /// The API token, certificate or JWT behind the login.
    #[cbor(n(2), decode_with = "decode_origin")]
    pub origin: CredentialRef,
    /// The logins from which a child token descends. It ends with any of them.
    #[n(3)]
    pub parents: Vec<TokenId>,
    /// The log index at which `origin` was presented. A child token has that of its parent login.
    #[n(4)]
    pub index: u64,
    /// When the login was made, in milliseconds since the Unix epoch.
    #[n(5)]
    pub created_at_ms: u64,
    /// When the login expires, in milliseconds since the Unix epoch. Nothing extends it.
    #[n(6)]
    pub expires_at_ms: u64,
}

/// What a login is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum LoginKind {
    /// A bearer token that stands for the credential behind it, also in approvals.
    #[n(0)]
    Session,
    /// A bearer token that its creator may hand to somebody else. It never counts for an approval.
    #[n(1)]
    Child,
    /// Temporary AWS credentials, for a JWT. They never count for an approval.
    #[n(2)]
    Aws,
}

/// The revoked logins of one credential. Under the id of a login, the record revokes that login and its children.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LoginRevocations {
    /// All logins with a lower [`Login::index`] have ended. It rises when `revoked` is full.
    #[n(0)]
    pub valid_from: u64,
    /// The index and the id of each revoked login.
    #[n(1)]
    pub revoked: BTreeSet<(u64, TokenId)>,
    /// When the record is deleted, in milliseconds since the Unix epoch.
    #[n(2)]
    pub until_ms: u64,
}

impl Encodable for LoginRevocations {}

/// How the id of every login begins. With the UUID version 8, it tells a login from a mistyped id of a stored token.
const ID_PREFIX: [u8; 2] = [0x10, 0x61];

impl Login {
    /// Makes the id of a new login from a random UUID.
    pub fn new_id(random: Uuid) -> TokenId {
        let mut bytes = random.into_bytes();
        bytes[..ID_PREFIX.len()].copy_from_slice(&ID_PREFIX);
        TokenId(uuid::Builder::from_custom_bytes(bytes).into_uuid())
    }

    /// Whether `id` has the form of a login's id. Nothing records whether such a login was made.
    pub fn is_id(id: TokenId) -> bool {
        Self::new_id(id.0) == id
    }

    /// The keys of all [`LoginRevocations`] that can end this login: that of its credential, and the ids under which an
    /// Administrator revokes it or one of its parents.
    pub(crate) fn revocation_keys(&self, principal: PrincipalId) -> impl Iterator<Item = Uuid> {
        let ids = self.parents.iter().chain([&self.id]).map(|id| id.0);
        ids.chain([self.revocations_id(principal)])
    }

    /// The key of the [`LoginRevocations`] of the credential behind this login. All subjects of a pattern share them.
    pub fn revocations_id(&self, principal: PrincipalId) -> Uuid {
        let mut hasher = CanonicalHasher::new("conclave login revocations v1");
        hasher.bytes(principal.bytes());
        match &self.origin {
            CredentialRef::Token(id) => hasher.number(0).bytes(id.bytes()).id(),
            other => hasher.number(1).text(&other.credential_id().unwrap_or_default()).id(),
        }
    }
}

impl LoginRevocations {
    /// Whether `login` or one of its parents is revoked.
    pub fn cover(&self, login: &Login) -> bool {
        let mut ids = login.parents.iter().chain([&login.id]);
        login.index < self.valid_from || ids.any(|id| self.revoked.contains(&(login.index, *id)))
    }
}

/// Refuses a login inside a login, so that a peer's message cannot exhaust the stack.
fn decode_origin<C>(
    from: &mut Decoder<'_>,
    context: &mut C,
) -> Result<CredentialRef, decode::Error> {
    /// The number of [`CredentialRef::Login`].
    const LOGIN: i64 = 5;
    let mut ahead = from.probe();
    ahead.array()?;
    if ahead.i64()? == LOGIN {
        return Err(decode::Error::message("the origin of a login cannot be a login"));
    }
    from.decode_with(context)
}
