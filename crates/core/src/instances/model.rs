//! Instances and key rings.

use super::rules::InstanceRules;
use crate::access::credentials::Credential;
use crate::access::grant::Scope;
use crate::annotations::Annotations;
use crate::approvals::policy::ApprovalPolicy;
use crate::codec::Encodable;
use crate::ids::{ImportId, InstanceId, KeyId, PrincipalId, RingId};
use crate::keys::client_cache::MessageFormat;
use crate::keys::lifecycle::DeletionPolicy;
use crate::keys::wrapped::WrappedMaterial;
use conclave_formats::Algorithm;
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

/// An instance: the tenant boundary around a set of keys, with its own policies and names.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct InstanceRecord {
    /// The instance's id.
    #[n(0)]
    pub id: InstanceId,
    /// The instance's unique name.
    #[n(1)]
    pub name: String,
    /// The deletion policy that new keys copy.
    #[n(2)]
    pub policy: DeletionPolicy,
    /// The creation time, in milliseconds since the Unix epoch.
    #[n(3)]
    pub created_at_ms: u64,
    /// The principal that created the instance.
    #[n(4)]
    pub created_by: PrincipalId,
    /// The number of key rings in the instance, including `default`.
    #[n(5)]
    pub rings: u32,
    /// The instance's approval policy, which new keys copy.
    #[n(6)]
    pub approvals: Option<ApprovalPolicy>,
    /// All approval policies that the instance's keys ever had, merged by role. Superseded by the key policy index.
    #[n(7)]
    pub key_approvals: Option<Vec<ApprovalPolicy>>,
    /// Set while the instance is closing: its keys cannot be used and will be purged.
    #[n(8)]
    pub closing: Option<InstanceClosure>,
    /// The log index at which the instance was last closed or reopened.
    #[n(9)]
    pub turned_at: Option<u64>,
    /// The instance's resource limits, or `None` for the defaults.
    #[n(10)]
    pub quota: Option<Quota>,
    /// The progress of a running sweep over the approval policies of the instance's keys.
    #[n(11)]
    pub sweep: Option<KeyPolicySweepCursor>,
    /// The rules for new keys and for clients' addresses.
    #[n(12)]
    pub rules: Option<InstanceRules>,
    /// The instance's annotations.
    #[n(13)]
    pub annotations: Option<Annotations>,
    /// The starts of the logins that the team may link to its services: of `ISSUER:SUBJECT`, or of a certificate name.
    #[n(14)]
    pub login_prefixes: Option<BTreeSet<String>>,
    /// The log index since which the instance's approval policy is [exclusive](crate::access::exclusive).
    #[n(15)]
    pub exclusive_since: Option<u64>,
}

/// The progress of a sweep over the keys of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeyPolicySweepCursor {
    /// The last key that the sweep has processed.
    #[n(0)]
    pub after: Option<KeyId>,
    /// Whether keys get the instance's policy. Otherwise their own policies are only indexed.
    #[n(1)]
    pub covers: bool,
}

impl Encodable for InstanceRecord {}

impl InstanceRecord {
    /// Whether a login prefix of the instance covers `credential`. None covers a signing key or a pinned certificate.
    pub(crate) fn may_link(&self, credential: &Credential) -> bool {
        let login = match credential {
            Credential::Certificate(name) if !credential.is_pin() => name.clone(),
            // An issuer that is called `conclave` must not pass for a certificate name.
            Credential::Subject { subject, .. } if subject.starts_with("//") => return false,
            Credential::SubjectPattern { prefix, .. } if prefix.starts_with("//") => return false,
            Credential::Subject { issuer, subject: start }
            | Credential::SubjectPattern { issuer, prefix: start } => format!("{issuer}:{start}"),
            Credential::Certificate(_) | Credential::SigningKey(_) => return false,
        };
        self.login_prefixes.iter().flatten().any(|prefix| login.starts_with(prefix))
    }

    /// Whether the instance is closed and the period for reopening it has passed.
    pub fn is_over(&self, now_ms: u64) -> bool {
        self.closing.is_some_and(|closing| {
            !closing.is_held()
                && closing.awaits_acknowledgement.is_none()
                && now_ms > closing.ends_at_ms
        })
    }
}

/// The resource limits of an instance. A value of 0 selects the default: [`crate::limits::KEYS_PER_INSTANCE`] keys and
/// no rate limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Quota {
    /// The maximum number of keys. Keys in any state count until they are purged.
    #[n(0)]
    pub keys: u64,
    /// The maximum number of requests per second that each node serves for the instance.
    #[n(1)]
    pub calls_per_second: u32,
}

/// The state of a closed instance that awaits deletion. All times are in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct InstanceClosure {
    /// When the instance was closed.
    #[n(0)]
    pub closed_at_ms: u64,
    /// The principal that closed the instance.
    #[n(1)]
    pub closed_by: PrincipalId,
    /// The deadline for reopening the instance.
    #[n(2)]
    pub ends_at_ms: u64,
    /// Set by a restore from backup. The instance can then be reopened after `ends_at_ms`, until confirmation.
    #[n(3)]
    pub held: Option<bool>,
    /// Set while the purge waits until an Administrator has acknowledged that KMIP clients lose their objects.
    #[n(4)]
    pub awaits_acknowledgement: Option<bool>,
}

impl InstanceClosure {
    /// Whether the purge is paused until a restore from backup is confirmed.
    pub fn is_held(self) -> bool {
        self.held == Some(true)
    }
}

/// How many keys and versions an instance has in each state, in the order of [`crate::keys::lifecycle::KeyState::ALL`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct KeyStateCounts {
    /// The number of keys in each state.
    #[n(0)]
    pub keys: [u64; 5],
    /// The number of key versions, by the state of their key.
    #[n(1)]
    pub versions: [u64; 5],
    /// The number of keys that a registered resource protects from deletion. `None` if the record predates this field.
    #[n(2)]
    pub protected: Option<u64>,
    /// The number of keys purged since [`crate::feature_levels::TENANT_BOUNDS`]. `None` means zero.
    #[n(3)]
    pub purged: Option<u64>,
}

impl Encodable for KeyStateCounts {}

/// A key ring: a named group of keys in an instance.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RingRecord {
    /// The key ring's id.
    #[n(0)]
    pub id: RingId,
    /// The instance that contains the key ring.
    #[n(1)]
    pub instance: InstanceId,
    /// The key ring's name, unique in the instance.
    #[n(2)]
    pub name: String,
    /// The creation time, in milliseconds since the Unix epoch.
    #[n(3)]
    pub created_at_ms: u64,
    /// The principal that created the key ring.
    #[n(4)]
    pub created_by: PrincipalId,
    /// The number of keys in the key ring.
    #[n(5)]
    pub keys: u64,
    /// The imports that an approval still covers.
    #[n(6)]
    pub migration: Option<ApprovedMigration>,
    /// The settings of new keys.
    #[n(7)]
    pub defaults: Option<KeyDefaults>,
}

/// The settings that a key gets from the key ring in which it is created, where they fit its kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct KeyDefaults {
    /// See [`Self::new_algorithm`].
    #[cbor(n(0), with = "crate::codec::optional_algorithm")]
    pub algorithm: Option<Algorithm>,
    /// The rotation period, which takes precedence over that of the instance.
    #[n(1)]
    pub rotate_every_ms: Option<u64>,
    /// For how long clients may cache branch keys.
    #[n(2)]
    pub max_cache_age_s: Option<u32>,
    /// The format of local messages, unless it is the first.
    #[n(3)]
    pub message_format: Option<MessageFormat>,
}

impl KeyDefaults {
    /// The algorithm of a generated key whose request names none.
    pub fn new_algorithm(self) -> Algorithm {
        self.algorithm.unwrap_or(Algorithm::Aes256GcmSiv)
    }

    /// Returns these defaults without the caching that `other` does not allow.
    pub(crate) fn caching_within(self, other: Self) -> Self {
        Self {
            max_cache_age_s: self.max_cache_age_s.min(other.max_cache_age_s),
            message_format: other.message_format.and(self.message_format),
            ..self
        }
    }
}

impl Encodable for RingRecord {}

/// Lets one principal import another server's objects into a key ring without further approvals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApprovedMigration {
    /// Who may import.
    #[n(0)]
    pub requester: PrincipalId,
    /// The number of imports that remain, at least 1.
    #[n(1)]
    pub imports_left: u32,
    /// The time of the approval, on the unscaled clock that dates the uses of credentials.
    #[n(2)]
    pub approved_at_ms: u64,
    /// The end, on the clock by which approval requests expire.
    #[n(3)]
    pub until_ms: u64,
}

/// A key pair and nonce with which a client wraps key material for import and proves that it has the material.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportParams {
    /// The id of the parameters. Newer parameters have higher ids.
    #[n(0)]
    pub id: ImportId,
    /// The public key, as the DER of its SubjectPublicKeyInfo.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub public: Vec<u8>,
    /// The wrapped private key.
    #[n(2)]
    pub private: WrappedMaterial,
    /// The nonce that a client encrypts under the imported material to prove that it has the material.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub nonce: [u8; 12],
    /// The creation time, in milliseconds since the Unix epoch.
    #[n(4)]
    pub created_at_ms: u64,
    /// The principal that created the parameters.
    #[n(5)]
    pub created_by: PrincipalId,
    /// The expiry time, in milliseconds since the Unix epoch, on the clock that credentials expire by.
    #[n(6)]
    pub expires_at_ms: u64,
    /// The limit on how often the parameters can be retrieved, or `None` for no limit.
    #[n(7)]
    pub retrievals: Option<ImportParamsFetchLimit>,
    /// The key ring or key on which a caller needs the permission to create keys to use the parameters; `None` for the
    /// whole instance.
    #[n(8)]
    pub scope: Option<Scope>,
}

impl Encodable for ImportParams {}

/// A limit on how many times key import parameters can be retrieved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportParamsFetchLimit {
    /// The total number of retrievals allowed.
    #[n(0)]
    pub most: u32,
    /// The number of retrievals remaining.
    #[n(1)]
    pub left: u32,
}

/// The name of the instance that init creates, and of the key ring that every instance has.
pub const DEFAULT: &str = "default";
