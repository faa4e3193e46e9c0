//! The contents of a plan, and what the state keeps of it.

use super::hash::{PlanHash, fingerprint};
use crate::access::roles::Role;
use crate::approvals::policy::{ApprovalPolicy, ApprovalPreset, ApprovalQuorum, CoveredActions};
use crate::approvals::signing::{SigningKey, SigningRule};
use crate::codec::canonical_hash::CanonicalHasher;
use crate::limits::DAY_MS;
use crate::machine::model::BackupSchedule;
use crate::seal::auto_unseal::UnsealDevice;
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

/// The replicated part of a cluster file. It holds no secret, and no host, because hosts change later.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetupPlan {
    /// The name of the cluster.
    #[n(0)]
    pub cluster_name: String,
    /// The number of shares needed to unseal.
    #[n(1)]
    pub threshold: u8,
    /// Everybody who gets a share or a role. The custodians get the shares in this order.
    #[n(2)]
    pub people: Vec<PlannedPerson>,
    /// The cluster's approval policy.
    #[n(3)]
    pub policy: PlannedPolicy,
    /// The backup schedule.
    #[n(4)]
    pub backups: BackupSchedule,
    /// The auto-unseal device. Submitting a share for the plan is the vote for it.
    #[n(5)]
    pub auto_unseal: Option<UnsealDevice>,
}

/// A person in a plan.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PlannedPerson {
    /// The name of the principal and of the custodian.
    #[n(0)]
    pub name: String,
    /// The age recipient, in lower case, to which the person's share and token are encrypted.
    #[n(1)]
    pub recipient: String,
    /// Whether the person gets a share.
    #[n(2)]
    pub is_custodian: bool,
    /// The roles on the whole cluster. A person without any gets neither a principal nor a token.
    #[n(3)]
    pub roles: BTreeSet<Role>,
    /// The public key with which the person signs approvals.
    #[n(4)]
    pub signing_key: Option<SigningKey>,
    /// The lifetime of the token, counted from the first unseal.
    #[n(5)]
    pub token_ttl_ms: u64,
    /// The address to which the person's notifications go.
    #[n(6)]
    pub mail: Option<String>,
}

/// The settings of the policy `dual-control`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PlannedPolicy {
    /// The number of people who must agree.
    #[n(0)]
    pub quorum: u8,
    /// The role whose holders approve.
    #[n(1)]
    pub approver_role: Role,
    /// How approvals must be signed.
    #[n(2)]
    pub signing: SigningRule,
}

/// A plan that waits for the first unseal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PendingPlan {
    /// What the custodians confirm.
    #[n(0)]
    pub contents: SetupPlan,
    /// The SHA-256 of each token's secret, in the order of [`SetupPlan::principals`].
    #[cbor(n(1), with = "crate::codec::hashes")]
    pub token_hashes: Vec<[u8; 32]>,
}

/// The plan with which the cluster was initialized.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PlanRecord {
    /// The plan's hash. It stays, so that custodians who come after the first unseal can check it too.
    #[n(0)]
    pub hash: PlanHash,
    /// The plan, until it has been applied.
    #[n(1)]
    pub pending: Option<Box<PendingPlan>>,
}

impl SetupPlan {
    /// Returns the hash that custodians confirm. Every release must compute the same one, so a new field may enter it only
    /// when it is set.
    pub fn hash(&self) -> PlanHash {
        let Self { cluster_name, threshold, people, policy, backups, auto_unseal } = self;
        let PlannedPolicy { quorum, approver_role, signing } = *policy;
        let BackupSchedule { every_ms, keep, folder } = backups;
        let device = auto_unseal.as_ref().map(UnsealDevice::id);

        let mut form = CanonicalHasher::new("conclave setup plan v1");
        form.text(cluster_name).number((*threshold).into()).number(people.len() as u64);
        for person in people {
            person.add_to(&mut form);
        }

        form.number(quorum.into()).number(approver_role as u64).number(signing.number().into());
        form.number(*every_ms).number((*keep).into()).text(folder);
        form.optional(device.as_ref().map(|id| &id.bytes()[..]));
        for person in people {
            if let Some(mail) = &person.mail {
                form.text("email").text(&person.name).text(mail);
            }
        }
        PlanHash(form.finish())
    }

    /// The people who get a share, in the order of the shares.
    pub fn custodians(&self) -> impl Iterator<Item = &PlannedPerson> {
        self.people.iter().filter(|person| person.is_custodian)
    }

    /// The people who get a principal and a token.
    pub fn principals(&self) -> impl Iterator<Item = &PlannedPerson> {
        self.people.iter().filter(|person| !person.roles.is_empty())
    }

    /// The people who can approve requests.
    pub fn approvers(&self) -> impl Iterator<Item = &PlannedPerson> {
        self.people.iter().filter(|person| person.holds(self.policy.approver_role))
    }
}

impl PlannedPerson {
    /// The lifetime of a token for which the plan's author states none.
    pub const DEFAULT_TOKEN_TTL_MS: u64 = 365 * DAY_MS;

    /// Returns the fingerprint of the person's age key.
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.recipient)
    }

    /// Whether the person has `role`, or one that approves in its place.
    pub fn holds(&self, role: Role) -> bool {
        self.roles.iter().any(|held| held.approves_as(role))
    }

    fn add_to(&self, form: &mut CanonicalHasher) {
        let Self { name, recipient, is_custodian, roles, signing_key, token_ttl_ms, mail: _ } =
            self;
        let roles: Vec<u8> = roles.iter().map(|role| *role as u8).collect();

        form.text(name).text(recipient).number((*is_custodian).into()).bytes(&roles);
        let signing_key = signing_key.as_ref().map(SigningKey::to_bytes);
        form.optional(signing_key.as_deref()).number(*token_ttl_ms);
    }
}

impl Default for PlannedPolicy {
    fn default() -> Self {
        Self {
            quorum: ApprovalQuorum::TWO.get(),
            approver_role: Role::Manager,
            signing: SigningRule::Optional,
        }
    }
}

impl PlannedPolicy {
    /// Returns the policy, or `None` if the quorum is invalid.
    pub fn approval_policy(&self) -> Option<ApprovalPolicy> {
        Some(ApprovalPolicy {
            quorum: ApprovalQuorum::new(self.quorum)?,
            role: self.approver_role,
            signing: self.signing,
            ..ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualControl))
        })
    }
}
