//! Instances and key rings.

use crate::approvals::policy::ApprovalPolicy;
use crate::codec::Stored;
use crate::ids::{ImportId, InstanceId, KeyId, PrincipalId, RingId};
use crate::lifecycle::DeletionPolicy;
use crate::wrapped::WrappedMaterial;
use minicbor::{Decode, Encode};

/// An instance.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct InstanceRecord {
    /// Its id.
    #[n(0)]
    pub id: InstanceId,
    /// Its unique name.
    #[n(1)]
    pub name: String,
    /// What new keys copy.
    #[n(2)]
    pub policy: DeletionPolicy,
    /// When it was created, in milliseconds since the Unix epoch.
    #[n(3)]
    pub created_at_ms: u64,
    /// By whom.
    #[n(4)]
    pub created_by: PrincipalId,
    /// How many key rings it has, `default` included.
    #[n(5)]
    pub rings: u32,
    /// Who must agree to what is done to it; new keys copy it.
    #[n(6)]
    pub approvals: Option<ApprovalPolicy>,
    /// The policies that its keys have ever had, merged for each role. The index of key policies replaces this.
    #[n(7)]
    pub key_approvals: Option<Vec<ApprovalPolicy>>,
    /// Whether it closes: then no key in it can be used, and in the end all are purged.
    #[n(8)]
    pub closing: Option<Closing>,
    /// Log index at which it was last closed or reopened.
    #[n(9)]
    pub turned_at: Option<u64>,
    /// What it may take of the cluster; `None`: the defaults.
    #[n(10)]
    pub quota: Option<Quota>,
    /// The sweep over its keys' policies that is under way.
    #[n(11)]
    pub sweep: Option<PolicySweep>,
}

/// The progress of a sweep over the keys of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PolicySweep {
    /// The last key that is done.
    #[n(0)]
    pub after: Option<KeyId>,
    /// Whether keys get the instance's policy. Otherwise their own policies are only indexed.
    #[n(1)]
    pub covers: bool,
}

impl Stored for InstanceRecord {}

impl InstanceRecord {
    /// Whether it was closed and cannot be reopened any more.
    pub(crate) fn is_over(&self, now_ms: u64) -> bool {
        self.closing.is_some_and(|closing| !closing.is_held() && now_ms > closing.ends_at_ms)
    }
}

/// What an instance may take of the cluster. 0: the default, which is [`crate::limits::KEYS_PER_INSTANCE`] keys and any
/// number of calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Quota {
    /// How many keys may be in it, in whatever state: they count until they are purged.
    #[n(0)]
    pub keys: u64,
    /// How many calls about it a node answers in a second.
    #[n(1)]
    pub calls_per_second: u32,
}

/// An instance on its way out. All times are in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Closing {
    /// When it was closed.
    #[n(0)]
    pub closed_at_ms: u64,
    /// On whose behalf.
    #[n(1)]
    pub closed_by: PrincipalId,
    /// Until when it can be reopened.
    #[n(2)]
    pub ends_at_ms: u64,
    /// Set by a restore: the instance can be reopened past that time, until the restore is confirmed.
    #[n(3)]
    pub held: Option<bool>,
}

impl Closing {
    /// Whether the purge waits for the confirmation of a restore.
    pub fn is_held(self) -> bool {
        self.held == Some(true)
    }
}

/// How many keys and versions an instance has in each state, in the order of [`crate::lifecycle::KeyState::ALL`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Counts {
    /// Keys.
    #[n(0)]
    pub keys: [u64; 5],
    /// Their versions.
    #[n(1)]
    pub versions: [u64; 5],
    /// How many keys are protected from deletion by a resource; `None`: older than that count.
    #[n(2)]
    pub protected: Option<u64>,
    /// How many keys were purged since [`crate::features::TENANT_BOUNDS`]; `None`: none.
    #[n(3)]
    pub purged: Option<u64>,
}

impl Stored for Counts {}

/// A key ring.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RingRecord {
    /// Its id.
    #[n(0)]
    pub id: RingId,
    /// The instance it belongs to.
    #[n(1)]
    pub instance: InstanceId,
    /// Its name, unique in the instance.
    #[n(2)]
    pub name: String,
    /// When it was created, in milliseconds since the Unix epoch.
    #[n(3)]
    pub created_at_ms: u64,
    /// By whom.
    #[n(4)]
    pub created_by: PrincipalId,
    /// How many keys lie in it.
    #[n(5)]
    pub keys: u64,
}

impl Stored for RingRecord {}

/// Parameters for imports into an instance: with them others wrap what they bring, and prove that they have it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportParams {
    /// Their id; the newest ones have the highest.
    #[n(0)]
    pub id: ImportId,
    /// The public key, as the DER of its SubjectPublicKeyInfo.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub public: Vec<u8>,
    /// The private one.
    #[n(2)]
    pub private: WrappedMaterial,
    /// What somebody encrypts under the material to show that they have it.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub nonce: [u8; 12],
    /// When they were made, in milliseconds since the Unix epoch.
    #[n(4)]
    pub created_at_ms: u64,
    /// By whom.
    #[n(5)]
    pub created_by: PrincipalId,
    /// When they end, by the clock for rights, in milliseconds since the Unix epoch.
    #[n(6)]
    pub expires_at_ms: u64,
    /// How often they can be looked at; `None`: always.
    #[n(7)]
    pub retrievals: Option<Retrievals>,
}

impl Stored for ImportParams {}

/// How often something can be looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Retrievals {
    /// In all …
    #[n(0)]
    pub most: u32,
    /// … and from now on.
    #[n(1)]
    pub left: u32,
}
