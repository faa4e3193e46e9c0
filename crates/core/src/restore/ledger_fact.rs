//! Ledger facts: the parts of a record that revoke a right or add a protection, which a restore must not lose.
//!
//! A fact never contains key material or a secret. Only that of a renewed token has the hash of a secret.

use super::origin::ClusterOrigin;
use super::origin_record::OriginRecord;
use crate::access::issuers::IssuerRecord;
use crate::access::model::{BindingRecord, HomeRings, PrincipalRecord, TokenRecord};
use crate::access::restriction::Restriction;
use crate::access::signed_renewal::SignedRenewal;
use crate::annotations::Annotations;
use crate::approvals::policy::ApprovalPolicy;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::codec::{self, Encodable};
use crate::events::model::SubscriptionRecord;
use crate::ids::{RecipientId, RingId};
use crate::instances::model::{
    ImportParams, InstanceClosure, InstanceRecord, KeyDefaults, KeyStateCounts, Quota, RingRecord,
};
use crate::instances::rules::InstanceRules;
use crate::keys::client_cache::MessageFormat;
use crate::keys::history::Tombstone;
use crate::keys::lifecycle::{DeletionPolicy, KeyState};
use crate::keys::lost_versions::LostVersion;
use crate::keys::model::{KeyRecord, RegistrationRecord, VersionRecord};
use crate::keys::object::ObjectStatus;
use crate::keys::publication::Publication;
use crate::machine::model::MachineRecord;
use crate::membership::{MembersRecord, RevokedCertificate};
use crate::seal::endorsement::Endorsement;
use crate::seal::model::SealRecord;
use crate::state::ORIGIN;
use crate::state::record_store::Table;
use crate::state::{MACHINE, MEMBERS, SEAL, decode_record};
use conclave_formats::names::DISABLE_UPSERT;
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

/// The part of one record that the ledger (revocation log) stores.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) enum LedgerFact {
    /// A tombstone, a key ring or an access document, for which only existence matters.
    #[n(0)]
    Exists,
    #[n(1)]
    Cluster {
        #[n(0)]
        deletion_floor_ms: u64,
        #[n(1)]
        approvals: Option<ApprovalPolicy>,
    },
    #[n(2)]
    Members {
        #[n(0)]
        removed: BTreeSet<u32>,
        #[n(1)]
        revoked: Vec<RevokedCertificate>,
        #[n(2)]
        witnesses: Option<BTreeSet<u32>>,
    },
    #[n(3)]
    Seal {
        #[n(0)]
        epoch: u32,
        #[n(1)]
        dealt_epoch: Option<u32>,
        #[n(2)]
        wrapping_generation: u32,
        /// The chain that leads from an older command key to those that have signed later renewals of tokens.
        #[n(3)]
        endorsements: Option<Vec<Endorsement>>,
    },
    #[n(4)]
    Key(#[n(0)] KeyLedgerFact),
    #[n(5)]
    Version {
        #[n(0)]
        enabled: bool,
        #[n(1)]
        reserved: Option<u64>,
        /// Whether the version is still a public key alone.
        #[n(2)]
        public_only: Option<bool>,
    },
    #[n(6)]
    Registration(#[n(0)] RegistrationRecord),
    #[n(7)]
    Instance {
        #[n(0)]
        closing: Option<InstanceClosure>,
        #[n(1)]
        windows: DeletionWindows,
        #[n(2)]
        approvals: Option<ApprovalPolicy>,
        #[n(3)]
        quota: Option<Quota>,
        /// Whether the instance's approval policy is still being extended to its existing keys.
        #[n(4)]
        covers_keys: bool,
        #[n(5)]
        rules: Option<InstanceRules>,
        /// Whether transit creates no key on its first use. Format 2 does not record it.
        #[n(6)]
        disables_upsert: Option<bool>,
        /// Format 2 does not record it, because no instance could be renamed.
        #[n(7)]
        name: Option<String>,
        #[n(8)]
        login_prefixes: Option<BTreeSet<String>>,
        #[n(9)]
        exclusive: Option<bool>,
    },
    /// The number of keys in an instance, used to report how many a backup lacks.
    #[n(8)]
    KeyCount(#[n(0)] u64),
    #[n(9)]
    ImportParams {
        #[n(0)]
        retrievals_left: Option<u32>,
    },
    #[n(10)]
    Principal {
        #[n(0)]
        disabled: bool,
        #[n(1)]
        groups: BTreeSet<String>,
        /// The ids of the principal's certificates, JWT subjects and signing keys.
        #[n(2)]
        credentials: BTreeSet<String>,
        #[n(3)]
        mail: Option<String>,
        #[n(4)]
        home_rings: Option<HomeRings>,
        #[n(5)]
        suspended: Option<bool>,
        /// Set if the principal is disabled, but not permanently.
        #[n(6)]
        can_resume: Option<bool>,
    },
    /// A token's status. A renewal, which replaces the secret, is detected by a change in the two times.
    #[n(11)]
    Token {
        #[n(0)]
        revoked: bool,
        #[n(1)]
        expires_at_ms: Option<u64>,
        #[n(2)]
        renewed_at_ms: Option<u64>,
        #[n(3)]
        renewal: Option<Box<SignedRenewal>>,
    },
    #[n(12)]
    Binding {
        #[n(0)]
        until_ms: Option<u64>,
        #[n(1)]
        restriction: Option<Box<Restriction>>,
    },
    /// A digest of the issuer's public settings.
    #[n(13)]
    Issuer(#[cbor(n(0), with = "minicbor::bytes")] [u8; 32]),
    #[n(14)]
    Subscription(#[n(0)] RecipientId),
    /// The tombstone of a key whose history was dropped.
    #[n(15)]
    DroppedHistory,
    /// The origin of the cluster, followed by those of its ancestors.
    #[n(16)]
    Ancestry(#[n(0)] Vec<ClusterOrigin>),
    /// A key ring whose defaults were set.
    #[n(17)]
    RingDefaults(#[n(0)] KeyDefaults),
}

impl Encodable for LedgerFact {}

/// The ledger's data about a key that has changed since its creation.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct KeyLedgerFact {
    #[n(0)]
    pub(super) state: KeyState,
    #[n(1)]
    pub(super) erased: bool,
    /// The highest version number that is taken.
    #[n(2)]
    pub(super) last_version: u32,
    #[n(3)]
    pub(super) ring: RingId,
    #[n(4)]
    pub(super) windows: DeletionWindows,
    #[n(5)]
    pub(super) approvals: Option<ApprovalPolicy>,
    /// Uses per version, and whether the key rotates at the limit.
    #[n(6)]
    pub(super) usage_limit: Option<(u64, bool)>,
    #[n(7)]
    pub(super) rotate_every_ms: Option<u64>,
    /// The minimum versions for encryption and decryption, and the version below which all are erased.
    #[n(8)]
    pub(super) min_versions: Option<[u32; 3]>,
    /// `u64::MAX` for never. Earlier releases, in which the date cannot change, do not record it.
    #[n(9)]
    pub(super) expires_at_ms: Option<u64>,
    /// What an earlier restore knew about the versions that it lost.
    #[n(10)]
    pub(super) lost_versions: Option<Vec<LostVersion>>,
    /// Format 2 does not record these.
    #[n(11)]
    pub(super) settings: Option<KeySettings>,
    #[n(12)]
    pub(super) export_locked: Option<bool>,
    #[n(13)]
    pub(super) max_versions: Option<u32>,
    #[n(16)]
    pub(super) material_expires: Option<bool>,
    #[n(17)]
    pub(super) publication: Option<Box<Publication>>,
    #[n(18)]
    pub(super) max_cache_age_s: Option<u32>,
    #[n(19)]
    pub(super) object: Option<ObjectStatus>,
    #[n(20)]
    pub(super) message_format: Option<MessageFormat>,
    /// Only for the report. A ledger is not signed, so it must not decide which key a name selects.
    #[n(21)]
    pub(super) aliases: Option<Vec<String>>,
    /// The grace period that the request for a deletion has asked for.
    #[n(22)]
    pub(super) min_grace_ms: Option<u64>,
    /// Present if it is below `last_version`, because a restore has skipped numbers.
    #[n(23)]
    pub(super) primary_version: Option<u32>,
}

/// What a ledger knows about a key's names and transit settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct KeySettings {
    #[n(0)]
    pub(super) has_alias: bool,
    #[n(1)]
    pub(super) deletion_allowed: bool,
    /// Whether a trim is pending.
    #[n(2)]
    pub(super) has_trim: bool,
}

/// The part of a [`DeletionPolicy`] that delays destruction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct DeletionWindows {
    #[n(0)]
    grace_ms: u64,
    #[n(1)]
    restore_window_ms: u64,
    #[n(2)]
    purge_floor_ms: u64,
    #[n(3)]
    auto_purge_ms: u64,
    #[n(4)]
    delete_now: bool,
    #[n(5)]
    drops_history: Option<bool>,
    #[n(6)]
    locks_grants: Option<bool>,
}

impl DeletionWindows {
    fn of(policy: &DeletionPolicy) -> Self {
        let DeletionPolicy {
            grace_ms,
            restore_window_ms,
            purge_floor_ms,
            auto_purge_ms,
            delete_now,
            drops_history,
            locks_grants,
            // Changes of these are lost. None of them delays a destruction.
            rotate_while_disabled: _,
            rotate_while_pending: _,
            restore_to: _,
            disable_deactivated: _,
            enable_cooldown_ms: _,
            restore_cooldown_ms: _,
            rotate_cooldown_ms: _,
            rotation_restarts: _,
        } = *policy;
        Self {
            grace_ms,
            restore_window_ms,
            purge_floor_ms,
            auto_purge_ms,
            delete_now,
            drops_history,
            locks_grants,
        }
    }

    /// Returns `policy` with each window lengthened to at least the value in `self`.
    pub(super) fn lengthen(self, policy: &DeletionPolicy) -> DeletionPolicy {
        DeletionPolicy {
            grace_ms: policy.grace_ms.max(self.grace_ms),
            restore_window_ms: policy.restore_window_ms.max(self.restore_window_ms),
            purge_floor_ms: policy.purge_floor_ms.max(self.purge_floor_ms),
            auto_purge_ms: policy.auto_purge_ms.max(self.auto_purge_ms),
            delete_now: policy.delete_now && self.delete_now,
            drops_history: policy.drops_history.and(self.drops_history),
            locks_grants: policy.locks_grants.or(self.locks_grants),
            ..policy.clone()
        }
    }
}

/// Derives a record's ledger fact from its key and value; `None` if the ledger need not store anything.
pub(super) type DeriveFactFn = fn(&[u8], &[u8]) -> Option<LedgerFact>;

/// How the facts of a table are derived; `None` if it has none.
pub(super) fn of_table(table: Table) -> Option<DeriveFactFn> {
    let derive: DeriveFactFn = match table {
        Table::Meta => meta,
        Table::Keys => |_, value| key(&decode_record(value)),
        Table::Versions => |_, value| {
            let VersionRecord { enabled, reserved, public_only, .. } = decode_record(value);
            (!enabled || reserved.is_some() || public_only.is_some())
                .then_some(LedgerFact::Version { enabled, reserved, public_only })
        },
        Table::Registrations => |_, value| Some(LedgerFact::Registration(decode_record(value))),
        Table::AccessDocuments => |_, _| Some(LedgerFact::Exists),
        Table::Rings => |_, value| {
            let defaults = decode_record::<RingRecord>(value).defaults;
            Some(defaults.map_or(LedgerFact::Exists, LedgerFact::RingDefaults))
        },
        Table::Tombstones => |_, value| match decode_record::<Tombstone>(value).drops_history {
            Some(true) => Some(LedgerFact::DroppedHistory),
            _ => Some(LedgerFact::Exists),
        },
        Table::Instances => |_, value| {
            let InstanceRecord {
                name,
                closing,
                policy,
                approvals,
                quota,
                sweep,
                rules,
                annotations,
                login_prefixes,
                exclusive_since,
                ..
            } = decode_record(value);
            let covers_keys = sweep.is_some_and(|sweep| sweep.covers);
            Some(LedgerFact::Instance {
                closing,
                windows: DeletionWindows::of(&policy),
                approvals,
                quota,
                covers_keys,
                rules,
                disables_upsert: Some(disables_upsert(annotations.as_ref())),
                name: Some(name),
                login_prefixes,
                exclusive: exclusive_since.map(|_| true),
            })
        },
        Table::InstanceCounts => |_, value| {
            Some(LedgerFact::KeyCount(decode_record::<KeyStateCounts>(value).keys.iter().sum()))
        },
        Table::ImportParams => |_, value| {
            let ImportParams { retrievals, .. } = decode_record(value);
            Some(LedgerFact::ImportParams { retrievals_left: retrievals.map(|it| it.left) })
        },
        Table::Principals => |_, value| {
            let principal: PrincipalRecord = decode_record(value);
            let credentials = principal.credentials().map(|it| it.id()).collect();
            let PrincipalRecord { disabled, groups, mail, home_rings, suspended, .. } = principal;
            Some(LedgerFact::Principal {
                disabled,
                groups,
                credentials,
                mail,
                home_rings,
                suspended,
                can_resume: principal.disabled_at.map(|_| true),
            })
        },
        Table::Tokens => |_, value| Some(token(&decode_record(value))),
        Table::Bindings => |_, value| {
            let BindingRecord { until_ms, restriction, .. } = decode_record(value);
            Some(LedgerFact::Binding { until_ms, restriction })
        },
        Table::Issuers => |_, value| Some(issuer(&decode_record(value))),
        Table::Subscriptions => {
            |_, value| Some(LedgerFact::Subscription(decode_record::<SubscriptionRecord>(value).id))
        }
        // A restore voids all pending approval requests, regardless of their later outcome.
        Table::Approvals | Table::ApprovalsOf | Table::ApprovalEnds => return None,
        Table::ArchivedApprovals | Table::BulkKeys | Table::BulkQueue => return None,
        // A restore starts a new lineage, which ends all logins, whether they were revoked or not.
        Table::LoginRevocations | Table::LoginRevocationEnds => return None,
        // Indexes of the tables above.
        Table::Aliases
        | Table::PrincipalNames
        | Table::CertificateNames
        | Table::InstanceNames
        | Table::RingNames
        | Table::InstanceKeys
        | Table::RingKeys
        | Table::ObjectAttributes
        | Table::DuplicateNames
        | Table::Deadlines
        | Table::Rotations
        | Table::TokenEnds
        | Table::KeyPolicies
        | Table::ScopeBindings
        | Table::BindingEnds
        | Table::BindingExpiries
        | Table::Warnings => return None,
        // The keys that newer fingerprints belong to are lost, and their files must be importable again.
        Table::ImportFingerprints => return None,
        // Acceptances only grant rights, and a restore takes no grants from a ledger.
        Table::Accepted => return None,
        // A certificate neither grants a right nor protects a key.
        Table::CertificateChains => return None,
        // Historical records, which neither grant rights nor protect keys.
        Table::Requests
        | Table::RequestOrder
        | Table::Memories
        | Table::MemoryEnds
        | Table::OrderedRequests
        | Table::RequestSegments
        | Table::Audit
        | Table::Changes
        | Table::ChangeSegments
        | Table::History
        | Table::Events
        | Table::Usage
        | Table::KeyUsers
        | Table::KeyUsersByDay
        | Table::SecretParts
        | Table::Marks
        | Table::LastUses
        | Table::CredentialUses
        | Table::Erasures
        | Table::ErasureReceipts
        | Table::Deliveries => return None,
    };
    Some(derive)
}

fn meta(name: &[u8], value: &[u8]) -> Option<LedgerFact> {
    match name {
        MACHINE => {
            let MachineRecord { deletion_floor_ms, approvals, .. } = decode_record(value);
            Some(LedgerFact::Cluster { deletion_floor_ms, approvals })
        }
        MEMBERS => {
            let MembersRecord { removed, revoked, sites, .. } = decode_record(value);
            Some(LedgerFact::Members {
                removed,
                revoked,
                witnesses: sites.map(|it| it.witnesses).filter(|it| !it.is_empty()),
            })
        }
        SEAL => {
            let seal: SealRecord = decode_record(value);
            let (epoch, dealt_epoch) = (seal.epoch, seal.dealt_epoch);
            Some(LedgerFact::Seal {
                epoch,
                dealt_epoch,
                wrapping_generation: seal.wrapping_generation(),
                endorsements: seal.endorsements,
            })
        }
        ORIGIN => {
            // Nodes of release 0.3.0 cannot read this fact, and can be members only if that release made the recovery.
            let record: OriginRecord = decode_record(value);
            record.earlier.is_some().then(|| LedgerFact::Ancestry(record.ancestry()))
        }
        _ => None,
    }
}

/// Returns a key's fact, or `None` if it never changed, so that any backup has it as is. Never reverts to `None`.
///
/// The pattern has no `..`, so a new field does not compile until it has a rule for restores. A field that revokes a right or
/// protects the key belongs in [`KeyLedgerFact`], and in `reapply_keys`.
fn key(key: &KeyRecord) -> Option<LedgerFact> {
    let KeyRecord {
        // Recorded, so that a restore reapplies the revocations and protections among them.
        state,
        expires_at_ms,
        material_expires,
        policy,
        rotation,
        approvals,
        usage_limit,
        transit,
        lost_versions,
        export_locked,
        max_versions,
        publication,
        max_cache_age_s,
        message_format,
        // A move is lost, but a key that left a ring with role bindings is disabled.
        ring,
        // Recorded as `last_version`, so that no version number is used twice.
        primary_version,
        skipped_versions,
        // Recorded as `erased` and `min_grace_ms`. A restore holds the timers of a deletion.
        deletion,
        // Recorded as `has_trim`, for the report. A restore cancels pending trims.
        trims: _,
        // The status is recorded. Changed attributes are lost.
        object: _,
        aliases,
        alias_dates: _,
        // Each registration has a fact of its own, from which a restore updates these counts.
        registrations: _,
        protecting: _,
        // Making a key exportable is a grant, and is lost. Only `export_locked` revokes it.
        origin: _,
        // These describe key material, and are lost with the material that the backup lacks.
        awaits_import: _,
        holds_copy: _,
        outgoing_versions: _,
        rotated_at_ms: _,
        rollout: _,
        // Lost. It only starts the cooldown before a permitted caller can enable the key.
        disabled_at_ms: _,
        // Lost. They neither grant rights nor protect the key.
        description: _,
        labels: _,
        annotations: _,
        // Lost, so an expiry warning may be repeated.
        told_end_ms: _,
        // It invalidates approval requests, all of which a restore voids.
        turned_at: _,
        // Bookkeeping, which continues from the backup.
        revision,
        history: _,
        latest_change: _,
        changed_at: _,
        updated_at_ms: _,
        // These never change, so every backup of the key has them.
        id: _,
        instance: _,
        algorithm: _,
        created_at_ms: _,
        created_by: _,
    } = key;

    if *revision <= 1 && approvals.is_none() && skipped_versions.is_none() {
        return None;
    }

    let transit = transit.unwrap_or_default();
    let min_versions =
        [transit.min_encryption_version, transit.min_decryption_version, transit.erased_below];
    Some(LedgerFact::Key(KeyLedgerFact {
        state: *state,
        erased: key.is_erased(),
        last_version: key.next_version() - 1,
        ring: *ring,
        windows: DeletionWindows::of(policy),
        approvals: approvals.clone(),
        usage_limit: usage_limit.map(|limit| (limit.uses, limit.rotates)),
        rotate_every_ms: rotation.map(|rotation| rotation.every_ms),
        min_versions: (min_versions != [0; 3]).then_some(min_versions),
        expires_at_ms: Some(expires_at_ms.unwrap_or(u64::MAX)),
        lost_versions: lost_versions.clone(),
        export_locked: *export_locked,
        material_expires: *material_expires,
        publication: publication.clone(),
        max_cache_age_s: *max_cache_age_s,
        message_format: *message_format,
        object: key.object_status(),
        max_versions: *max_versions,
        min_grace_ms: deletion.as_ref().and_then(|deletion| deletion.min_grace_ms),
        primary_version: Some(*primary_version).filter(|version| version + 1 < key.next_version()),
        aliases: Some(aliases.clone()).filter(|aliases| !aliases.is_empty()),
        settings: Some(KeySettings {
            has_alias: !aliases.is_empty(),
            deletion_allowed: transit.deletion_allowed,
            has_trim: key.trim_due_ms().is_some(),
        }),
    }))
}

pub(super) fn disables_upsert(annotations: Option<&Annotations>) -> bool {
    annotations.and_then(|all| all.get(DISABLE_UPSERT)).is_some_and(|it| it.value == "true")
}

pub(super) fn token(token: &TokenRecord) -> LedgerFact {
    let renewed_at_ms = token.former.map(|former| former.replaced_ms);
    // An extension keeps the secret, so the token of an older backup is still the holder's.
    let expires_at_ms = token.extended_from_ms.or(token.expires_at_ms);
    LedgerFact::Token {
        revoked: token.revoked,
        expires_at_ms,
        renewed_at_ms,
        renewal: token.renewal.clone(),
    }
}

pub(super) fn issuer(issuer: &IssuerRecord) -> LedgerFact {
    let issuer = &IssuerRecord { changed_at: None, added_again_at: None, ..issuer.clone() };
    LedgerFact::Issuer(
        CanonicalHasher::new("conclave ledger issuer v1").bytes(&codec::encode(issuer)).finish(),
    )
}
