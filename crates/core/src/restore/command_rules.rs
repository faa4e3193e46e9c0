//! How a restore treats each command that was applied after the backup. A new command does not compile until it is
//! listed here, and tests compare each declaration with the actual behaviour of a restore.

use crate::machine::command::Command;

/// What a restore does with a command that was applied after the restored state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreRule {
    /// The command only grants, creates or reports. It is lost.
    Lost,
    /// The command can revoke a right, add a protection or make a key usable again. Those effects are reapplied if a
    /// ledger recorded them; anything else that the command grants is lost.
    Holds(&'static [ReappliedChange]),
    /// The command decides a request or drives a ceremony, or ends sessions. Every restore voids all of those.
    Voided,
    /// The approval request is voided. If the command executed the request, the requested command's rule applies.
    AsRequested,
    /// The command replaces keys that only custodians can open. The restore reports that it must be repeated, and
    /// skips the epoch of its shares.
    Reported,
}

impl Command {
    /// Returns how a restore treats this command if the restored state predates it.
    pub fn on_restore(&self) -> RestoreRule {
        use ReappliedChange as R;
        use RestoreRule::{AsRequested, Holds, Lost, Reported, Voided};
        match self {
            // Keys. A deletion that is pending in the restored state is always cancelled.
            Command::CreateKey(_) | Command::SetAlias(_) | Command::UnregisterResource(_) => Lost,
            Command::EnableKey(_) | Command::CancelDeletion(_) => Holds(&[R::EnabledKeys]),
            Command::DisableKey(_) | Command::UpdateKey(_) => Holds(&[R::DisabledKeys]),
            Command::DeleteKey(_) => Holds(&[R::DisabledKeys, R::PurgedKeys]),
            Command::DeleteNow(_) | Command::PurgeKey(_) => Holds(&[R::PurgedKeys]),
            Command::RestoreKey(_) => Holds(&[R::CancelledDeletions, R::EnabledKeys]),
            Command::RotateKey(_) | Command::ScheduledRotation(_) | Command::RotateAtLimit(_) => {
                Holds(&[R::SkippedVersions])
            }
            Command::SetVersionEnabled(_) => Holds(&[R::DisabledVersions]),
            Command::SetKeyPolicy(_) => Holds(&[R::KeyPolicies]),
            Command::ReserveUses(_) => Holds(&[R::UseCounts]),
            Command::RegisterResource(_) => Holds(&[R::Registrations]),

            // Instances.
            Command::CreateInstance(_) | Command::CreateRing(_) => Lost,
            Command::SetInstancePolicy(_) | Command::SetQuota(_) => Holds(&[R::InstancePolicies]),
            Command::SetDeletionFloor(_) => Holds(&[R::DeletionFloor]),
            Command::CloseInstance(_) => Holds(&[R::ClosedInstances]),
            Command::ReopenInstance(_) => Holds(&[R::CancelledDeletions]),
            Command::DeleteInstance(_) => {
                Holds(&[R::DeletedInstances, R::PurgedKeys, R::DeletedRings, R::ImportParams])
            }
            Command::DeleteRing(_) => Holds(&[R::DeletedRings]),
            Command::CreateImportParams(_) | Command::TakeImportParams(_) => {
                Holds(&[R::ImportParams])
            }

            // Access. Binding a role again can shorten it, and adding an issuer again replaces its keys.
            Command::CreatePrincipal(_)
            | Command::CreateToken(_)
            | Command::AddCredential(_)
            | Command::SignIn(_)
            | Command::AddSubscription(_) => Lost,
            Command::DisablePrincipal(_) => Holds(&[R::DisabledPrincipals]),
            Command::SetGroupMember(_) => Holds(&[R::Groups]),
            Command::RevokeToken(_) | Command::RenewToken(_) | Command::SignOut(_) => {
                Holds(&[R::Tokens])
            }
            Command::RevokeCredential(_) => Holds(&[R::Credentials]),
            Command::BindRole(_) | Command::UnbindRole(_) => Holds(&[R::Roles]),
            Command::AddIssuer(_) | Command::RemoveIssuer(_) => Holds(&[R::Issuers]),
            Command::SetMail(_) | Command::RemoveSubscription(_) => Holds(&[R::Recipients]),

            // Approvals.
            Command::AcceptApprovers(_) => Lost,
            Command::SetApprovalPolicy(_) => Holds(&[R::ApprovalPolicies]),
            Command::Approve(_) | Command::CompleteRecovery(_) => AsRequested,
            Command::RejectApproval(_) | Command::WithdrawApproval(_) | Command::UseKey(_) => {
                Voided
            }

            // Members. The restored cluster starts without any.
            Command::AddMember(_)
            | Command::InviteMember(_)
            | Command::AdmitMember(_)
            | Command::ChangeMember(_)
            | Command::ReadmitMember(_) => Lost,
            Command::SettleMember(_) => Holds(&[R::RemovedNodes]),
            Command::RevokeCertificate(_) => Holds(&[R::RevokedCertificates]),

            // The seal. The restored cluster starts sealed, and no backup is older than the first unseal.
            Command::InitializeSeal(_) => Lost,
            Command::RecordShare(_)
            | Command::CompleteUnseal(_)
            | Command::Seal(_)
            | Command::StartRenewal(_)
            | Command::StopRecovery(_) => Voided,
            Command::StageRenewal(_)
            | Command::ProveShare(_)
            | Command::EndRenewal(_)
            | Command::AdvanceRenewal(_) => Reported,

            // Time and housekeeping. A restore holds timers again, even if an earlier one was confirmed.
            Command::Tick(_) => Holds(&[
                R::ExpiredKeys,
                R::PurgedKeys,
                R::DeletedInstances,
                R::DeletedRings,
                R::ImportParams,
                R::Tokens,
                R::Roles,
                R::ApprovalPolicies,
            ]),
            Command::AcceptTime(_)
            | Command::SettleTime(_)
            | Command::ConfirmRestore(_)
            | Command::RaiseFeatureLevel(_)
            | Command::ScheduleBackups(_)
            | Command::AnchorAudit(_)
            | Command::CountUses(_)
            | Command::NoteBackup(_)
            | Command::NoteDeliveries(_)
            | Command::TellAlarms(_) => Lost,
        }
    }
}

macro_rules! reapplied {
    ($($variant:ident = $name:literal: $text:literal,)*) => {
        /// A kind of change that a restore takes from a ledger.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ReappliedChange {
            $(#[doc = $text] $variant,)*
        }

        impl ReappliedChange {
            /// All kinds.
            pub const ALL: &[ReappliedChange] = &[$(ReappliedChange::$variant,)*];

            /// The name of this kind in JSON output.
            pub const fn name(self) -> &'static str {
                match self {
                    $(ReappliedChange::$variant => $name,)*
                }
            }

            /// A human-readable description of this kind.
            pub const fn text(self) -> &'static str {
                match self {
                    $(ReappliedChange::$variant => $text,)*
                }
            }
        }
    };
}

reapplied! {
    DisabledKeys = "disabled_keys": "keys disabled, deleted, or moved out of a ring with roles",
    EnabledKeys = "enabled_keys": "keys enabled",
    ExpiredKeys = "expired_keys": "keys expired",
    PurgedKeys = "purged_keys": "keys purged or erased",
    CancelledDeletions = "cancelled_deletions": "destroyed keys restored and instances reopened",
    DisabledVersions = "disabled_versions": "key versions disabled",
    SkippedVersions = "skipped_versions": "keys rotated (the new versions are lost, and their numbers skipped)",
    KeyPolicies = "key_policies": "key policies tightened",
    UseCounts = "use_counts": "use counts raised",
    Registrations = "registrations": "registrations and retentions added",
    ClosedInstances = "closed_instances": "instances closed",
    DeletedInstances = "deleted_instances": "instances deleted",
    InstancePolicies = "instance_policies": "instance policies and quotas tightened",
    DeletedRings = "deleted_rings": "key rings deleted",
    ImportParams = "import_params": "import parameters used or removed",
    DeletionFloor = "deletion_floor": "deletion floor raised",
    ApprovalPolicies = "approval_policies": "approval policies set or tightened",
    DisabledPrincipals = "disabled_principals": "principals disabled",
    Groups = "groups": "principals removed from groups",
    Roles = "roles": "roles unbound or shortened",
    Tokens = "tokens": "tokens revoked, renewed or ended",
    Credentials = "credentials": "credentials revoked",
    Issuers = "issuers": "issuers removed or replaced (add a replaced one again)",
    Recipients = "recipients": "subscriptions and mail addresses removed or changed",
    RevokedCertificates = "revoked_certificates": "certificates revoked",
    RemovedNodes = "removed_nodes": "nodes removed (their numbers cannot be used)",
    SkippedEpochs = "skipped_epochs": "share epochs skipped",
}
