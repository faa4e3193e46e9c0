//! Records of principals, their tokens and their role bindings.

use super::caller::CredentialRef;
use super::credentials::CredentialRecord;
use super::grant::{Grant, Scope};
use super::restriction::{Restriction, Rights};
use crate::codec::Encodable;
use crate::ids::{InstanceId, PrincipalId, RingId, TokenId};
use crate::keys::wrapped::WrappedMaterial;
use crate::limits;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// A principal: a person or workload that can authenticate and hold roles.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PrincipalRecord {
    /// The principal's id.
    #[n(0)]
    pub id: PrincipalId,
    /// The principal's unique name.
    #[n(1)]
    pub name: String,
    /// Whether the principal is disabled, in which case all its credentials are rejected.
    #[n(2)]
    pub disabled: bool,
    /// The cluster-managed groups that the principal belongs to.
    #[n(3)]
    pub groups: BTreeSet<String>,
    /// The SAN URI of client certificates that authenticate as this principal.
    #[n(4)]
    pub certificate: Option<String>,
    /// The number of the principal's tokens that are neither revoked nor expired.
    #[n(5)]
    pub tokens: u32,
    /// Log index of creation, or of the last group join not recorded in `joined`. `None` if it predates approvals.
    #[n(6)]
    pub since: Option<u64>,
    /// The principal's additional credentials, oldest first.
    #[n(7)]
    pub credentials: Option<Vec<CredentialRecord>>,
    /// The email address for notifications.
    #[n(8)]
    pub mail: Option<String>,
    /// When all the principal's credentials expire, in milliseconds since the Unix epoch. Set only by a recovery.
    #[n(9)]
    pub until_ms: Option<u64>,
    /// The log index at which the principal joined each group. Older releases did not record it.
    #[n(10)]
    pub joined: Option<BTreeMap<String, u64>>,
    /// For each instance, the key ring of the principal's new keys that name none. The ring may have been deleted.
    #[n(11)]
    pub home_rings: Option<HomeRings>,
    /// The instance of its first home ring, for a protocol that cannot name an instance.
    #[n(12)]
    pub home_instance: Option<InstanceId>,
    /// Set while the principal is suspended, so that its roles count only for approvals.
    #[n(13)]
    pub suspended: Option<bool>,
    /// The log index at which the principal was disabled, if it can be resumed.
    #[n(14)]
    pub disabled_at: Option<u64>,
    /// The log index at which the principal was last suspended, unless that was below feature level 16.
    #[n(15)]
    pub suspended_at: Option<u64>,
    /// Set for a [service](super::services): the instance to which it belongs.
    #[n(16)]
    pub instance: Option<InstanceId>,
}

impl Encodable for PrincipalRecord {}

/// A principal's home ring in each instance in which it has one.
pub type HomeRings = BTreeMap<InstanceId, RingId>;

impl PrincipalRecord {
    /// Returns an enabled principal without credentials or groups.
    pub(crate) fn new(id: PrincipalId, name: String) -> Self {
        Self {
            id,
            name,
            disabled: false,
            groups: BTreeSet::new(),
            certificate: None,
            tokens: 0,
            since: None,
            credentials: None,
            mail: None,
            until_ms: None,
            joined: None,
            home_rings: None,
            home_instance: None,
            suspended: None,
            disabled_at: None,
            suspended_at: None,
            instance: None,
        }
    }

    /// The scope in which the principal is managed: the instance of a service, or else the cluster.
    pub fn scope(&self) -> Scope {
        self.instance.map_or(Scope::Cluster, Scope::Instance)
    }

    /// Whether the principal belongs to an instance.
    pub fn is_service(&self) -> bool {
        self.instance.is_some()
    }

    /// Whether a policy can rely on the principal: it is enabled, no service, and not the Administrator of a recovery.
    pub(crate) fn can_approve(&self) -> bool {
        !self.disabled && self.until_ms.is_none() && !self.is_service()
    }

    /// Whether the principal is suspended.
    pub fn is_suspended(&self) -> bool {
        self.suspended == Some(true)
    }

    /// The principal's home ring in an instance, if one was set.
    pub fn home_ring(&self, instance: InstanceId) -> Option<RingId> {
        self.home_rings.as_ref()?.get(&instance).copied()
    }

    /// The key ring in which the principal finds its objects over KMIP: its home ring in its home instance.
    pub fn object_ring(&self) -> Option<(InstanceId, RingId)> {
        let instance = self.home_instance?;
        Some((instance, self.home_ring(instance)?))
    }

    /// Whether the principal finds its objects in this key ring.
    pub fn is_client_of(&self, instance: InstanceId, ring: RingId) -> bool {
        self.object_ring() == Some((instance, ring))
    }

    /// The key ring of the principal's new keys that name none.
    pub fn ring_for_new_keys(&self, instance: InstanceId) -> RingId {
        self.home_ring(instance).unwrap_or(instance.default_ring())
    }

    pub(crate) fn joined_at(&self, group: &str) -> Option<u64> {
        self.joined.as_ref()?.get(group).copied()
    }
}

/// An API token, a console session token or an access key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TokenRecord {
    /// The token's id.
    #[n(0)]
    pub id: TokenId,
    /// The principal that owns the token.
    #[n(1)]
    pub principal: PrincipalId,
    /// SHA-256 of the secret. Zero for an access key, which is no bearer token.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub hash: [u8; 32],
    /// The creation time, in milliseconds since the Unix epoch.
    #[n(3)]
    pub created_at_ms: u64,
    /// The expiry time, or `None` if the token never expires (development only).
    #[n(4)]
    pub expires_at_ms: Option<u64>,
    /// Whether the token was revoked.
    #[n(5)]
    pub revoked: bool,
    /// When the token stopped counting towards its owner's token limit, in milliseconds since the Unix epoch.
    #[n(6)]
    pub over_ms: Option<u64>,
    /// SHA-256 of the client certificate that the token is bound to.
    #[cbor(n(7), with = "minicbor::bytes")]
    pub bound_certificate: Option<[u8; 32]>,
    /// The log index at which the token was created. `None` if it predates approvals.
    #[n(8)]
    pub since: Option<u64>,
    /// The secret that the last renewal replaced, which stays valid for a short time.
    #[n(9)]
    pub former: Option<PreviousTokenSecret>,
    /// The conditions for the session's validity, if this is a session token.
    #[n(10)]
    pub session: Option<Box<SessionConstraints>>,
    /// Inherited log indexes, if the owner created the token; see [`crate::approvals::entitlement::Entitlement::index`].
    #[n(11)]
    pub inherited: Option<BTreeSet<u64>>,
    /// The expiry time that the secret had at first, if the token was extended since without a new secret.
    #[n(12)]
    pub extended_from_ms: Option<u64>,
    /// Set if this is an access key.
    #[n(13)]
    pub access_key: Option<Box<AccessKey>>,
    /// The time beyond which no renewal extends the token, if its creator has set a maximum lifetime.
    #[n(14)]
    pub max_expires_at_ms: Option<u64>,
    /// The proof of the last renewal, for the ledger.
    #[n(15)]
    pub renewal: Option<Box<super::signed_renewal::SignedRenewal>>,
}

impl Encodable for TokenRecord {}

/// What an access key has beyond a token. A node needs the secret itself to verify a signature.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AccessKey {
    /// The only instance in which the access key works.
    #[n(0)]
    pub instance: InstanceId,
    /// The AWS account ID of that instance.
    #[n(1)]
    pub account: u64,
    /// The secret, under a wrapping key.
    #[n(2)]
    pub secret: WrappedMaterial,
}

/// The conditions on which a console session depends, in addition to its own expiry time.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SessionConstraints {
    /// The credential used to sign in. The session becomes invalid when that credential does.
    #[n(0)]
    pub begun_with: CredentialRef,
    /// The seal generation at sign-in. Sealing the cluster invalidates the session.
    #[n(1)]
    pub generation: u64,
    /// The only client network from which the session is valid, as nodes format it. `None` if bound to a certificate.
    #[n(2)]
    pub network: Option<String>,
}

/// A token's previous secret, which a renewal has replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PreviousTokenSecret {
    /// SHA-256 of the previous secret.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub hash: [u8; 32],
    /// When the previous secret stops being valid, in milliseconds since the Unix epoch.
    #[n(1)]
    pub until_ms: u64,
    /// When the secret was replaced, in milliseconds since the Unix epoch.
    #[n(2)]
    pub replaced_ms: u64,
}

impl TokenRecord {
    /// Returns a plain API token that never expires.
    pub(crate) fn new(
        id: TokenId,
        principal: PrincipalId,
        hash: [u8; 32],
        created_at_ms: u64,
    ) -> Self {
        Self {
            id,
            principal,
            hash,
            created_at_ms,
            expires_at_ms: None,
            revoked: false,
            over_ms: None,
            bound_certificate: None,
            session: None,
            since: None,
            former: None,
            inherited: None,
            extended_from_ms: None,
            access_key: None,
            max_expires_at_ms: None,
            renewal: None,
        }
    }

    /// Returns the time beyond which no renewal extends the token.
    pub fn latest_expiry_ms(&self) -> u64 {
        let longest_ms = self.created_at_ms.saturating_add(crate::limits::TOKEN_LIFE_MS);
        self.max_expires_at_ms.map_or(longest_ms, |max_ms| max_ms.min(longest_ms))
    }

    /// Whether this is an API token, with which its owner can log in anywhere: neither a session nor an access key.
    pub fn is_api_token(&self) -> bool {
        self.session.is_none() && self.access_key.is_none()
    }

    /// Whether this is an API token that is neither revoked nor expired at `now_ms`.
    pub fn is_live_api_token(&self, now_ms: u64) -> bool {
        self.is_api_token() && !self.revoked && self.expires_at_ms.is_none_or(|end| now_ms < end)
    }

    /// Returns the hashes of the secrets that are valid at `now_ms`, in milliseconds since the Unix epoch.
    pub fn hashes(&self, now_ms: u64) -> impl Iterator<Item = [u8; 32]> {
        let former = self.former.filter(|former| now_ms < former.until_ms);
        [self.hash].into_iter().chain(former.map(|former| former.hash))
    }

    /// Returns the token's next deadline: its expiry or, once it is expired or revoked, the deletion of its record.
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
    /// The binding's id.
    #[cbor(n(0), with = "crate::codec::uuid")]
    pub id: Uuid,
    /// The role, subject and scope of the binding.
    #[n(1)]
    pub grant: Grant,
    /// When the binding expires, in milliseconds since the Unix epoch.
    #[n(2)]
    pub until_ms: Option<u64>,
    /// The log index at which the binding was created. `None` if it predates approvals.
    #[n(3)]
    pub since: Option<u64>,
    /// What the binding permits less than its role.
    #[n(4)]
    pub restriction: Option<Box<Restriction>>,
}

impl Encodable for BindingRecord {}

impl BindingRecord {
    /// What the binding permits.
    pub fn rights(&self) -> Rights<'_> {
        Rights { role: self.grant.role, restriction: self.restriction.as_deref() }
    }

    /// Whether the binding is still valid at `now_ms`, in milliseconds since the Unix epoch.
    pub fn is_current(&self, now_ms: u64) -> bool {
        self.until_ms.is_none_or(|end| now_ms < end)
    }
}
