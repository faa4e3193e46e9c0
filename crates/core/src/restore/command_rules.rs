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
            Self::CreateKey(_)
            | Self::SetAlias(_)
            | Self::SetCertificate(_)
            | Self::UnregisterResource(_)
            | Self::SyncKey(_) => Lost,
            Self::EnableKey(_) | Self::CancelDeletion(_) => Holds(&[R::EnabledKeys]),
            Self::DisableKey(_) | Self::UpdateKey(_) => Holds(&[R::DisabledKeys]),
            Self::DeleteKey(_) => Holds(&[R::DisabledKeys, R::PurgedKeys]),
            Self::ReplaceKey(_) => {
                Holds(&[R::DisabledKeys, R::PurgedKeys, R::Roles, R::ExportLocks])
            }
            Self::LockKeyExport(_) => Holds(&[R::ExportLocks]),
            Self::UpdateObject(it) if it.change.is_of_attribute() => Lost,
            Self::UpdateObject(_) => Holds(&[R::ObjectStatus]),
            Self::DeleteNow(_) | Self::PurgeKey(_) => Holds(&[R::PurgedKeys]),
            Self::RestoreKey(_) => Holds(&[R::CancelledDeletions, R::EnabledKeys]),
            Self::RotateKey(it) if it.terms.is_some() => {
                Holds(&[R::SkippedVersions, R::KeyPolicies])
            }
            Self::RotateKey(_) | Self::ScheduledRotation(_) | Self::RotateAtLimit(_) => {
                Holds(&[R::SkippedVersions])
            }
            // A pending trim is always cancelled. Its erasure is the work of a tick.
            Self::TrimKey(_) => Lost,
            Self::SetVersionEnabled(_) => Holds(&[R::DisabledVersions]),
            Self::SetKeyPolicy(it) if it.extras.is_some() => {
                Holds(&[R::KeyPolicies, R::ApprovalPolicies])
            }
            Self::SetKeyPolicy(_)
            | Self::SetKeyExpiry(_)
            | Self::SetVersionLimit(_)
            | Self::SetCacheAge(_)
            | Self::SetPublication(_) => Holds(&[R::KeyPolicies]),
            Self::ReserveUses(_) => Holds(&[R::UseCounts]),
            Self::RegisterResource(_) => Holds(&[R::Registrations]),

            // Instances.
            Self::CreateInstance(_) | Self::CreateRing(_) => Lost,
            Self::SetInstancePolicy(it) if it.extras.is_some() => {
                Holds(&[R::InstancePolicies, R::ApprovalPolicies])
            }
            Self::SetInstancePolicy(_) | Self::SetQuota(_) => Holds(&[R::InstancePolicies]),
            Self::SetDeletionFloor(_) => Holds(&[R::DeletionFloor]),
            Self::CloseInstance(_) => Holds(&[R::ClosedInstances]),
            Self::ReopenInstance(_) => Holds(&[R::CancelledDeletions]),
            Self::DeleteInstance(_) => {
                Holds(&[R::DeletedInstances, R::PurgedKeys, R::DeletedRings, R::ImportParams])
            }
            Self::DeleteRing(_) => Holds(&[R::DeletedRings]),
            Self::CreateImportParams(_) | Self::TakeImportParams(_) => Holds(&[R::ImportParams]),

            // Access. Binding a role again can shorten or narrow it, and adding an issuer again replaces its keys.
            Self::CreatePrincipal(_)
            | Self::CreateToken(_)
            | Self::AddCredential(_)
            | Self::SignIn(_)
            | Self::AddSubscription(_) => Lost,
            // A ledger is not signed, so it must not decide who can use new keys.
            Self::SetHomeRing(_) => Lost,
            Self::DisablePrincipal(_) => Holds(&[R::DisabledPrincipals]),
            Self::SetGroupMember(_) => Holds(&[R::Groups]),
            Self::RevokeToken(_) | Self::RenewToken(_) | Self::SignOut(_) => Holds(&[R::Tokens]),
            Self::RevokeCredential(_) => Holds(&[R::Credentials]),
            Self::BindRole(_) | Self::UnbindRole(_) => Holds(&[R::Roles]),
            Self::PutAccessDocument(_) | Self::RemoveAccessDocument(_) | Self::RetireGrant(_) => {
                Holds(&[R::Roles])
            }
            Self::AddIssuer(_) | Self::RemoveIssuer(_) => Holds(&[R::Issuers]),
            Self::SetMail(_) | Self::RemoveSubscription(_) => Holds(&[R::Recipients]),

            // Approvals.
            Self::AcceptApprovers(_) => Lost,
            Self::SetApprovalPolicy(_) => Holds(&[R::ApprovalPolicies]),
            Self::Approve(_) | Self::CompleteRecovery(_) => AsRequested,
            Self::RejectApproval(_) | Self::WithdrawApproval(_) | Self::UseKey(_) => Voided,

            // Members. The restored cluster starts without any.
            Self::AddMember(_)
            | Self::InviteMember(_)
            | Self::AdmitMember(_)
            | Self::ChangeMember(_)
            | Self::ReadmitMember(_) => Lost,
            Self::SettleMember(_) => Holds(&[R::RemovedNodes]),
            Self::ChangeSites(_) => Holds(&[R::Witnesses]),
            Self::RevokeCertificate(_) => Holds(&[R::RevokedCertificates]),

            // The seal. The restored cluster starts sealed, and no backup is older than the first unseal.
            Self::InitializeSeal(_) | Self::RecordAutoUnseal(_) => Lost,
            Self::RecordShare(_)
            | Self::CompleteUnseal(_)
            | Self::Seal(_)
            | Self::DisableAutoUnseal(_)
            | Self::StartRenewal(_)
            | Self::StopRecovery(_) => Voided,
            Self::StageRenewal(_)
            | Self::ProveShare(_)
            | Self::EndRenewal(_)
            | Self::AdvanceRenewal(_) => Reported,

            // Time and housekeeping. A restore holds timers again, even if an earlier one was confirmed.
            Self::Tick(_) => Holds(&[
                R::ExpiredKeys,
                R::KeyPolicies,
                R::PurgedKeys,
                R::ErasedVersions,
                R::DeletedInstances,
                R::DeletedRings,
                R::ImportParams,
                R::Tokens,
                R::Roles,
                R::ApprovalPolicies,
            ]),
            Self::AcceptTime(_)
            | Self::SettleTime(_)
            | Self::ConfirmRestore(_)
            | Self::RaiseFeatureLevel(_)
            | Self::ScheduleBackups(_)
            | Self::AnchorAudit(_)
            | Self::CountUses(_)
            | Self::NoteBackup(_)
            | Self::AttestErasure(_)
            | Self::DropHistory(_)
            | Self::NoteDeliveries(_)
            | Self::AnnounceDeadlines(_)
            | Self::TellAlarms(_) => Lost,
        }
    }
}

super::described_enum! {
    /// A kind of change that a restore takes from a ledger.
    ReappliedChange;
    DisabledKeys = "disabled_keys": "keys disabled, deleted, or moved out of a key ring with role bindings",
    EnabledKeys = "enabled_keys": "keys enabled",
    ExpiredKeys = "expired_keys": "keys expired",
    PurgedKeys = "purged_keys": "keys purged or erased",
    CancelledDeletions = "cancelled_deletions": "destroyed keys restored and instances reopened",
    DisabledVersions = "disabled_versions": "key versions disabled",
    SkippedVersions = "skipped_versions": "keys rotated (the new versions are lost, and their numbers skipped)",
    ErasedVersions = "erased_versions": "keys with trimmed versions erased",
    KeyPolicies = "key_policies": "key policies tightened",
    ExportLocks = "export_locks": "keys locked against export",
    ObjectStatus = "object_status": "KMIP objects activated, revoked or reinstated",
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
    Tokens = "tokens": "tokens revoked, renewed or signed out",
    Credentials = "credentials": "credentials revoked",
    Issuers = "issuers": "issuers removed or replaced (replaced issuers must be added again)",
    Recipients = "recipients": "subscriptions and email addresses removed or changed",
    RevokedCertificates = "revoked_certificates": "certificates revoked",
    RemovedNodes = "removed_nodes": "nodes removed (their node IDs cannot be reused)",
    Witnesses = "witnesses": "witnesses invited (their node IDs never get keys)",
    SkippedEpochs = "skipped_epochs": "share epochs skipped",
}
