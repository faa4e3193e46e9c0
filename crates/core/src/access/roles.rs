//! Roles and the actions they permit: the single permission matrix.

use super::grant::Scope;
use crate::feature_levels::{ERASURE, FORMAT_2, INSTANCE_RULES, SAFE_DEFAULTS, SIGNING};
use conclave_formats::values::name::{UnknownName, choose};
use minicbor::{Decode, Encode};
use std::fmt;
use std::str::FromStr;

/// A set of actions that can be bound to a principal or a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum Role {
    /// Uses keys and reads their metadata.
    #[n(0)]
    Reader = 0,
    /// Has the permissions of Reader, and can export the material of exportable keys.
    #[n(1)]
    ReaderPlus = 1,
    /// Has the permissions of ReaderPlus, and can create and rotate keys and manage their aliases.
    #[n(2)]
    Writer = 2,
    /// Has the permissions of Writer, and can enable and disable keys and grant roles within its scope.
    #[n(3)]
    Manager = 3,
    /// Purges destroyed keys. No other role includes this permission.
    #[n(4)]
    KeyPurge = 4,
    /// Reads the audit log, key history and usage, instances and key rings. Cannot use or change anything.
    #[n(5)]
    Auditor = 5,
    /// Manages membership, configuration, backups and metrics. Cannot use keys.
    #[n(6)]
    Operator = 6,
    /// Manages principals, cluster policies and the seal or, on an instance, its services. Cannot use keys.
    #[n(7)]
    Administrator = 7,
    /// Reads the metadata and history of keys, and uses none.
    #[n(8)]
    Viewer = 8,
    /// Encrypts and generates data keys, but cannot decrypt.
    #[n(9)]
    Encrypter = 9,
    /// Decrypts, but cannot encrypt.
    #[n(10)]
    Decrypter = 10,
    /// Moves ciphertexts to the newest key version without seeing their plaintext.
    #[n(11)]
    Rewrapper = 11,
    /// Makes signatures and MACs.
    #[n(12)]
    Signer = 12,
    /// Verifies signatures and MACs and reads public keys, but cannot sign.
    #[n(13)]
    Verifier = 13,
    /// Rotates keys, but neither uses nor exports them.
    #[n(14)]
    Rotator = 14,
    /// Has the permissions of Manager, except for using and exporting keys.
    #[n(15)]
    KeyAdmin = 15,
    /// Compares manifests with the cluster and proposes them, and nothing else. Meant for a pipeline.
    #[n(16)]
    Proposer = 16,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 17] = [
        Self::Reader,
        Self::ReaderPlus,
        Self::Writer,
        Self::Manager,
        Self::KeyPurge,
        Self::Auditor,
        Self::Operator,
        Self::Administrator,
        Self::Viewer,
        Self::Encrypter,
        Self::Decrypter,
        Self::Rewrapper,
        Self::Signer,
        Self::Verifier,
        Self::Rotator,
        Self::KeyAdmin,
        Self::Proposer,
    ];

    /// Whether the role is for one job, and otherwise only lets its holder find keys.
    pub fn is_narrow(self) -> bool {
        (Self::Viewer..=Self::Rotator).contains(&self)
    }

    /// Whether an approval policy can name the role.
    pub fn can_approve(self) -> bool {
        !self.is_narrow() && self != Self::Proposer
    }

    /// Returns the feature level that introduced this role.
    pub(crate) fn since(self) -> u32 {
        if self >= Self::KeyAdmin { SAFE_DEFAULTS } else { 1 }
    }

    /// Whether this role permits `action`.
    pub fn permits(self, action: Action) -> bool {
        if self == Self::KeyAdmin {
            return !action.is_use() && Self::Manager.permits(action);
        }
        action.spec().roles.iter().any(|lowest| self.includes(*lowest))
    }

    /// Whether the role permits any use or export of a key.
    pub fn uses_keys(self) -> bool {
        Action::ALL.into_iter().any(|action| action.is_use() && self.permits(action))
    }

    /// Whether the role manages nodes or principals, and permits nothing on a key.
    pub fn is_administrative(self) -> bool {
        matches!(self, Self::Operator | Self::Administrator)
    }

    /// Whether the role can be bound in `scope`.
    pub fn fits(self, scope: Scope) -> bool {
        match scope {
            Scope::Cluster => true,
            Scope::Instance(_) => self != Self::Operator,
            Scope::Ring(..) | Scope::Key(_) => !self.is_administrative() && self != Self::Proposer,
        }
    }

    /// Whether this role has all the permissions of `other`.
    pub fn includes(self, other: Self) -> bool {
        // The roles from Reader to Manager are declared in ascending order of their permissions.
        self == other
            || (other < self && self <= Self::Manager)
            || (self, other) == (Self::Manager, Self::KeyAdmin)
    }

    /// Whether a holder of this role approves and vetoes where `required` does.
    pub fn approves_as(self, required: Self) -> bool {
        let rank = if self == Self::KeyAdmin { Self::Manager } else { self };
        rank.includes(required)
    }

    /// Whether the role permits any mutation. If so, its holder can submit a command that waits for approvals.
    pub fn changes(self) -> bool {
        Action::ALL.into_iter().any(|action| action.is_change() && self.permits(action))
    }

    /// Whether a holder of this role may bind `granted` to others. Principals can grant only roles that they hold,
    /// except for the Administrator, who manages principals and makes the first grants, and the KeyAdmin.
    pub fn may_grant(self, granted: Self) -> bool {
        match self {
            Self::Administrator => true,
            Self::Manager | Self::KeyAdmin => {
                Self::Manager.includes(granted) || granted.is_narrow()
            }
            _ => false,
        }
    }

    /// The roles whose holders may bind this one to others.
    pub fn granted_by(self) -> impl Iterator<Item = Self> {
        let binds = move |role: &Self| role.permits(Action::BindRole) && role.may_grant(self);
        Self::ALL.into_iter().filter(binds)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}"))
    }
}

impl FromStr for Role {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        choose("role", name, Self::ALL)
    }
}

/// Declares [`Action`] together with the permission matrix, so that no action lacks a row.
macro_rules! actions {
    ($($(#[$doc:meta])* $name:ident = $number:tt:
        $effect:ident, $risk:ident, since $since:expr, [$($role:ident),+];)*) => {
        /// A permission that an API call requires. Roles are sets of actions.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
        #[cbor(index_only)]
        pub enum Action {
            $($(#[$doc])* #[n($number)] $name,)*
        }

        impl Action {
            /// All actions.
            pub const ALL: [Action; [$($number),*].len()] = [$(Action::$name),*];

            const fn spec(self) -> ActionSpec {
                match self {
                    $(Action::$name => ActionSpec {
                        effect: ActionAccessKind::$effect,
                        risk: ActionRisk::$risk,
                        since: $since,
                        roles: &[$(Role::$role),+],
                    },)*
                }
            }
        }
    };
}

// The permission matrix: name, stored number, effect, risk, feature level, and the lowest roles that permit the action.
actions! {
    /// Encrypt data, generate a data key or encapsulate a secret.
    Encrypt = 0: Use, Routine, since 1, [Reader, Encrypter];
    /// Decrypt, or recover or derive a shared secret.
    Decrypt = 1: Use, Routine, since 1, [Reader, Decrypter];
    /// Generate random bytes.
    Random = 2: Read, Routine, since 1, [Reader, KeyPurge, Auditor, Operator, Administrator, Proposer,
        Viewer, Encrypter, Decrypter, Rewrapper, Signer, Verifier, Rotator];
    /// Read a key's metadata.
    GetKey = 3: Read, Routine, since 1, [Reader,
        Viewer, Encrypter, Decrypter, Rewrapper, Signer, Verifier, Rotator];
    /// List keys.
    ListKeys = 4: Read, Routine, since 1, [Reader,
        Viewer, Encrypter, Decrypter, Rewrapper, Signer, Verifier, Rotator];
    /// Create a key.
    CreateKey = 5: Change, Routine, since 1, [Writer];
    /// Rotate a key.
    RotateKey = 6: Change, Routine, since 1, [Writer, Rotator];
    /// Enable a key.
    EnableKey = 7: Change, Routine, since 1, [Manager];
    /// Disable a key.
    DisableKey = 8: Change, Routine, since 1, [Manager];
    /// Change a key's description and labels.
    UpdateKey = 9: Change, Routine, since 1, [Manager];
    /// Create and disable principals, groups, tokens.
    ManagePrincipals = 10: Change, Routine, since 1, [Administrator];
    /// Read principals, tokens and bindings.
    ListAccess = 11: Read, Routine, since 1, [Manager, Auditor, Administrator];
    /// Bind and unbind roles.
    BindRole = 12: Change, Routine, since 1, [Manager, Administrator];
    /// Seal the cluster.
    Seal = 13: Change, Routine, since 1, [Administrator];
    /// Read the full status.
    Status = 14: Read, Routine, since 1, [Reader, KeyPurge, Auditor, Operator, Administrator, Proposer,
        Viewer, Encrypter, Decrypter, Rewrapper, Signer, Verifier, Rotator];
    /// Request the deletion of a key, or skip the rest of its grace period.
    DeleteKey = 15: Change, Destructive, since 1, [Manager];
    /// Cancel a pending key deletion.
    CancelDeletion = 16: Change, Routine, since 1, [Manager];
    /// Restore a destroyed key.
    RestoreKey = 17: Change, Routine, since 1, [Manager];
    /// Purge a destroyed key.
    PurgeKey = 18: Change, Destructive, since 1, [KeyPurge];
    /// Add and remove aliases.
    ManageAliases = 19: Change, Routine, since 1, [Writer];
    /// Change a key's rotation schedule, and lengthen its windows.
    SetKeyPolicy = 20: Change, Destructive, since 1, [Manager];
    /// Register and unregister resources.
    RegisterResource = 21: Change, Routine, since 1, [Manager];
    /// Read a key's history.
    GetHistory = 22: Read, Routine, since 1, [Reader, Auditor, Viewer, Rotator];
    /// Create an instance.
    CreateInstance = 23: Change, Routine, since 1, [Administrator];
    /// Read instances and key rings.
    GetInstance = 24: Read, Routine, since 1, [Reader, Auditor, Administrator,
        Viewer, Encrypter, Decrypter, Rewrapper, Signer, Verifier, Rotator];
    /// Change the policy of an instance.
    SetInstancePolicy = 25: Change, Destructive, since 1, [Manager, Administrator];
    /// Delete an instance.
    DeleteInstance = 26: Change, Destructive, since 1, [Administrator];
    /// Set the cluster's minimum key deletion delay, and confirm a jump of the wall clocks that drive deletions.
    SetDeletionFloor = 27: Change, Destructive, since 1, [Administrator];
    /// Create and delete key rings.
    ManageRings = 28: Change, Destructive, since 1, [Manager];
    /// Set an approval policy, which defines the actions that need several approvers.
    SetApprovalPolicy = 29: Change, Routine, since 1, [Manager, Administrator];
    /// Add members to the cluster.
    ManageMembers = 30: Change, Destructive, since 1, [Operator];
    /// Re-encrypt a ciphertext of an older key version under the newest version.
    Rewrap = 31: Use, Routine, since FORMAT_2, [Reader, Rewrapper];
    /// Export the material of an exportable key.
    ExportKey = 32: Use, Destructive, since FORMAT_2, [ReaderPlus];
    /// Read the audit logs. An Administrator may, since it could grant itself the Auditor role anyway.
    ReadAudit = 33: Read, Routine, since FORMAT_2, [Auditor, Administrator];
    /// Read erasures and their receipts.
    ReadErasure = 34: Read, Routine, since ERASURE, [KeyPurge, Auditor];
    /// Notify a key's subscribers of its state again.
    SyncKey = 35: Change, Routine, since INSTANCE_RULES, [Writer];
    /// Make a signature or a MAC.
    Sign = 36: Use, Routine, since SIGNING, [Reader, Signer];
    /// Verify a signature or a MAC, or get a public key.
    Verify = 37: Use, Routine, since SIGNING, [Reader, Verifier];
    /// Compare a manifest with the cluster, and propose it. That changes nothing until approvers make the changes.
    Propose = 38: Read, Routine, since SAFE_DEFAULTS, [Proposer];
}

/// A row of the permission matrix.
struct ActionSpec {
    effect: ActionAccessKind,
    risk: ActionRisk,
    since: u32,
    roles: &'static [Role],
}

/// Whether an action only reads, changes the replicated state, or uses a key outside the state machine.
enum ActionAccessKind {
    Read,
    Change,
    Use,
}

/// Whether an action can destroy or disclose keys, or weaken the protection against that.
enum ActionRisk {
    Routine,
    Destructive,
}

impl Action {
    /// Returns the actions that exist at feature level `level`.
    pub fn known_at(level: u32) -> impl Iterator<Item = Action> {
        Action::ALL.into_iter().filter(move |action| action.since() <= level)
    }

    /// Returns the feature level that introduced this action.
    pub fn since(self) -> u32 {
        self.spec().since
    }

    /// Whether the action is a cryptographic use of a key, which runs on a node outside the state machine.
    pub const fn is_use(self) -> bool {
        matches!(self.spec().effect, ActionAccessKind::Use)
    }

    /// Whether the action is a key use that can have an encryption context.
    pub fn has_context(self) -> bool {
        matches!(self, Self::Encrypt | Self::Decrypt | Self::Rewrap)
    }

    /// Whether a binding with a context condition cannot permit the action. Other key uses have no context. A caller that
    /// imports material or moves an alias can direct other contexts' data to a key whose material it knows.
    pub fn evades_context(self) -> bool {
        (self.is_use() && !self.has_context())
            || matches!(self, Self::CreateKey | Self::ManageAliases)
    }

    /// Returns the role to ask for in order to get this action: the narrowest, and if possible one that changes nothing.
    pub fn suggested_role(self) -> Option<Role> {
        self.permitted_by().min_by_key(|role| role.changes())
    }

    /// Whether every binding permits the action, however it is narrowed.
    pub fn is_for_every_binding(self) -> bool {
        matches!(self, Self::Status | Self::Random)
    }

    /// Whether the action mutates the replicated state.
    pub fn is_change(self) -> bool {
        matches!(self.spec().effect, ActionAccessKind::Change)
    }

    /// Whether the approval preset `dual-destructive` covers the action.
    pub fn is_destructive(self) -> bool {
        matches!(self.spec().risk, ActionRisk::Destructive)
    }

    /// Returns the roles that a refusal names for this action, the narrowest first. Of the narrow roles, only one is listed.
    pub fn permitted_by(self) -> impl Iterator<Item = Role> {
        let permitting = Role::ALL.into_iter().filter(move |role| role.permits(self));
        let narrowest = permitting.clone().find(|role| role.is_narrow());
        narrowest.into_iter().chain(permitting.filter(|role| !role.is_narrow()))
    }

    /// Describes the operations that the action covers, as the subject of "… requires the action Seal".
    pub(crate) fn activity(self) -> &'static str {
        match self {
            Self::Encrypt => "encrypting or generating data keys",
            Self::Decrypt => "decrypting",
            Self::Random => "generating random bytes",
            Self::GetKey => "reading a key's metadata",
            Self::ListKeys => "listing keys",
            Self::CreateKey => "creating or importing keys",
            Self::RotateKey => "rotating keys",
            Self::EnableKey => "enabling keys or key versions",
            Self::DisableKey => "disabling keys or key versions",
            Self::UpdateKey => "updating keys",
            Self::ManagePrincipals => "managing principals, groups, credentials and issuers",
            Self::ListAccess => "viewing principals, credentials and role bindings",
            Self::BindRole => "granting or revoking roles",
            Self::Seal => "sealing, rekeying or rotating the wrapping key",
            Self::Status => "viewing status and policies or managing subscriptions",
            Self::DeleteKey => "deleting keys",
            Self::CancelDeletion => "cancelling a key deletion or reopening an instance",
            Self::RestoreKey => "restoring keys",
            Self::PurgeKey => "purging keys",
            Self::ManageAliases => "managing aliases",
            Self::SetKeyPolicy => "changing a key's policy",
            Self::RegisterResource => "registering or unregistering resources",
            Self::GetHistory => "viewing a key's history and usage",
            Self::CreateInstance => "creating instances or setting quotas",
            Self::GetInstance => "viewing instances and key rings",
            Self::SetInstancePolicy => {
                "changing an instance's deletion policy, rules or subscriptions"
            }
            Self::DeleteInstance => "closing or deleting instances",
            Self::SetDeletionFloor => {
                "setting the deletion floor, acknowledging a deletion, accepting a clock jump or confirming a restore"
            }
            Self::ManageRings => "creating or deleting key rings",
            Self::SetApprovalPolicy => "managing approval policies",
            Self::ManageMembers => "managing nodes and backups",
            Self::Rewrap => "rewrapping ciphertexts",
            Self::ExportKey => "exporting key material",
            Self::ReadAudit => "reading the audit log",
            Self::ReadErasure => "reading erasure receipts",
            Self::SyncKey => "repeating a key's notification",
            Self::Sign => "signing or making MACs",
            Self::Verify => "verifying or reading public keys",
            Self::Propose => "proposing manifests",
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}"))
    }
}

impl FromStr for Action {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        choose("action", name, Self::ALL)
    }
}
