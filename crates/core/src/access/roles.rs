//! Roles and the actions they permit: the single permission matrix.

use crate::feature_levels;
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
    /// Has the permissions of ReaderPlus, and can create and rotate keys.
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
    /// Manages principals, cluster policies and the seal. Cannot use keys.
    #[n(7)]
    Administrator = 7,
}

impl Role {
    /// All roles.
    pub const ALL: [Role; 8] = [
        Role::Reader,
        Role::ReaderPlus,
        Role::Writer,
        Role::Manager,
        Role::KeyPurge,
        Role::Auditor,
        Role::Operator,
        Role::Administrator,
    ];

    /// Whether this role permits `action`. This function is the permission matrix.
    pub fn permits(self, action: Action) -> bool {
        use Action as A;
        let reader = matches!(
            action,
            A::Encrypt
                | A::Decrypt
                | A::Rewrap
                | A::GetKey
                | A::ListKeys
                | A::GetHistory
                | A::GetInstance
                | A::Random
        );
        let reader_plus = reader || action == A::ExportKey;
        let writer =
            reader_plus || matches!(action, A::CreateKey | A::RotateKey | A::ManageAliases);
        let manager = writer
            || matches!(
                action,
                A::EnableKey
                    | A::DisableKey
                    | A::UpdateKey
                    | A::DeleteKey
                    | A::CancelDeletion
                    | A::RestoreKey
                    | A::SetKeyPolicy
                    | A::RegisterResource
                    | A::SetInstancePolicy
                    | A::ManageRings
                    | A::SetApprovalPolicy
                    | A::BindRole
                    | A::ListAccess
            );
        match self {
            Role::Reader => reader || action == A::Status,
            Role::ReaderPlus => reader_plus || action == A::Status,
            Role::Writer => writer || action == A::Status,
            Role::Manager => manager || action == A::Status,
            Role::KeyPurge => matches!(action, A::PurgeKey | A::Random | A::Status),
            Role::Auditor => matches!(
                action,
                A::Random
                    | A::Status
                    | A::ListAccess
                    | A::GetHistory
                    | A::GetInstance
                    | A::ReadAudit
            ),
            Role::Operator => matches!(action, A::Random | A::Status | A::ManageMembers),
            Role::Administrator => matches!(
                action,
                A::Random
                    | A::Status
                    | A::ListAccess
                    | A::ManagePrincipals
                    | A::BindRole
                    | A::Seal
                    | A::CreateInstance
                    | A::GetInstance
                    | A::SetInstancePolicy
                    | A::DeleteInstance
                    | A::SetDeletionFloor
                    | A::SetApprovalPolicy
                    // An Administrator could grant the Auditor role anyway.
                    | A::ReadAudit
            ),
        }
    }

    /// Whether the role is meaningful only at cluster scope, and not on an instance, key ring or key.
    pub fn is_cluster_only(self) -> bool {
        matches!(self, Role::Operator | Role::Administrator)
    }

    /// Whether this role has all the permissions of `other`.
    pub fn includes(self, other: Role) -> bool {
        let chain = [Role::Reader, Role::ReaderPlus, Role::Writer, Role::Manager];
        let place = |role: Role| chain.iter().position(|it| *it == role);
        self == other || matches!((place(self), place(other)), (Some(own), Some(of)) if own > of)
    }

    /// Whether the role permits any mutation. If so, its holder can submit a command that waits for approvals, and
    /// counts as one of the approvers.
    pub fn changes(self) -> bool {
        Action::ALL.into_iter().any(|action| action.is_change() && self.permits(action))
    }

    /// Whether a holder of this role may bind `granted` to others. Principals can grant only roles that they hold,
    /// except for the Administrator, who manages principals and makes the first grants.
    pub fn may_grant(self, granted: Role) -> bool {
        match self {
            Role::Administrator => true,
            Role::Manager => {
                matches!(granted, Role::Reader | Role::ReaderPlus | Role::Writer | Role::Manager)
            }
            _ => false,
        }
    }

    /// The roles whose holders may bind this one to others.
    pub fn granted_by(self) -> impl Iterator<Item = Role> {
        let binds = move |role: &Role| role.permits(Action::BindRole) && role.may_grant(self);
        Role::ALL.into_iter().filter(binds)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}"))
    }
}

/// The error for a string that is not the name of a role.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "there is no role {0:?}; the roles are Reader, ReaderPlus, Writer, Manager, KeyPurge, Auditor, Operator, Administrator"
)]
pub struct UnknownRole(pub String);

impl FromStr for Role {
    type Err = UnknownRole;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Role::ALL
            .into_iter()
            .find(|role| role.to_string() == name)
            .ok_or_else(|| UnknownRole(name.to_owned()))
    }
}

/// A permission that an API call requires. Roles are sets of actions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum Action {
    /// Encrypt data or generate a data key.
    #[n(0)]
    Encrypt,
    /// Decrypt.
    #[n(1)]
    Decrypt,
    /// Generate random bytes.
    #[n(2)]
    Random,
    /// Read a key's metadata.
    #[n(3)]
    GetKey,
    /// List keys.
    #[n(4)]
    ListKeys,
    /// Create a key.
    #[n(5)]
    CreateKey,
    /// Rotate a key.
    #[n(6)]
    RotateKey,
    /// Enable a key.
    #[n(7)]
    EnableKey,
    /// Disable a key.
    #[n(8)]
    DisableKey,
    /// Change a key's description and labels.
    #[n(9)]
    UpdateKey,
    /// Create and disable principals, groups, tokens.
    #[n(10)]
    ManagePrincipals,
    /// Read principals, tokens and bindings.
    #[n(11)]
    ListAccess,
    /// Bind and unbind roles.
    #[n(12)]
    BindRole,
    /// Seal the cluster.
    #[n(13)]
    Seal,
    /// Read the full status.
    #[n(14)]
    Status,
    /// Request the deletion of a key, or skip the rest of its grace period.
    #[n(15)]
    DeleteKey,
    /// Cancel a pending key deletion.
    #[n(16)]
    CancelDeletion,
    /// Restore a destroyed key.
    #[n(17)]
    RestoreKey,
    /// Purge a destroyed key.
    #[n(18)]
    PurgeKey,
    /// Add and remove aliases.
    #[n(19)]
    ManageAliases,
    /// Change a key's rotation schedule, and lengthen its windows.
    #[n(20)]
    SetKeyPolicy,
    /// Register and unregister resources.
    #[n(21)]
    RegisterResource,
    /// Read a key's history.
    #[n(22)]
    GetHistory,
    /// Create an instance.
    #[n(23)]
    CreateInstance,
    /// Read instances and key rings.
    #[n(24)]
    GetInstance,
    /// Change the policy of an instance.
    #[n(25)]
    SetInstancePolicy,
    /// Delete an instance.
    #[n(26)]
    DeleteInstance,
    /// Set the cluster's minimum key deletion delay, and confirm a jump of the wall clocks that drive deletions.
    #[n(27)]
    SetDeletionFloor,
    /// Create and delete key rings.
    #[n(28)]
    ManageRings,
    /// Set an approval policy, which defines the actions that need several approvers.
    #[n(29)]
    SetApprovalPolicy,
    /// Add members to the cluster.
    #[n(30)]
    ManageMembers,
    /// Re-encrypt a ciphertext of an older key version under the newest version.
    #[n(31)]
    Rewrap,
    /// Export the material of an exportable key.
    #[n(32)]
    ExportKey,
    /// Read the audit logs.
    #[n(33)]
    ReadAudit,
}

impl Action {
    /// All actions.
    pub const ALL: [Action; 34] = [
        Action::Encrypt,
        Action::Decrypt,
        Action::Random,
        Action::GetKey,
        Action::ListKeys,
        Action::CreateKey,
        Action::RotateKey,
        Action::EnableKey,
        Action::DisableKey,
        Action::UpdateKey,
        Action::ManagePrincipals,
        Action::ListAccess,
        Action::BindRole,
        Action::Seal,
        Action::Status,
        Action::DeleteKey,
        Action::CancelDeletion,
        Action::RestoreKey,
        Action::PurgeKey,
        Action::ManageAliases,
        Action::SetKeyPolicy,
        Action::RegisterResource,
        Action::GetHistory,
        Action::CreateInstance,
        Action::GetInstance,
        Action::SetInstancePolicy,
        Action::DeleteInstance,
        Action::SetDeletionFloor,
        Action::ManageRings,
        Action::SetApprovalPolicy,
        Action::ManageMembers,
        Action::Rewrap,
        Action::ExportKey,
        Action::ReadAudit,
    ];

    /// Returns the actions that exist at feature level `level`.
    pub fn known_at(level: u32) -> impl Iterator<Item = Action> {
        Action::ALL.into_iter().filter(move |action| action.since() <= level)
    }

    /// Returns the feature level that introduced this action.
    pub fn since(self) -> u32 {
        match self {
            Action::Rewrap | Action::ExportKey => feature_levels::IMPORTS,
            Action::ReadAudit => feature_levels::AUDIT,
            _ => 1,
        }
    }

    /// Whether the action is a cryptographic use of a key, which runs on a node outside the state machine.
    pub fn is_use(self) -> bool {
        matches!(self, Action::Encrypt | Action::Decrypt | Action::Rewrap | Action::ExportKey)
    }

    /// Whether the action mutates the replicated state.
    pub fn is_change(self) -> bool {
        use Action as A;
        !self.is_use()
            && !matches!(
                self,
                A::Random
                    | A::GetKey
                    | A::ListKeys
                    | A::ListAccess
                    | A::Status
                    | A::GetHistory
                    | A::GetInstance
                    | A::ReadAudit
            )
    }

    /// Returns the roles that permit this action. A role comes before the roles that include it.
    pub fn permitted_by(self) -> impl Iterator<Item = Role> {
        Role::ALL.into_iter().filter(move |role| role.permits(self))
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}"))
    }
}

/// The error for a string that is not the name of an action.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no action {0:?}; the actions are {list}", list = action_list())]
pub struct UnknownAction(pub String);

impl FromStr for Action {
    type Err = UnknownAction;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Action::ALL
            .into_iter()
            .find(|action| action.to_string() == name)
            .ok_or_else(|| UnknownAction(name.to_owned()))
    }
}

fn action_list() -> String {
    Action::ALL.map(|action| action.to_string()).join(", ")
}
