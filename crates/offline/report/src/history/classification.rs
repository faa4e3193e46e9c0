//! Decides what each command and timer means to an auditor. A new one does not compile until it has a class.

use super::change::Change;
use super::rows::CeremonyKind;
use conclave_core::approvals::evidence::facts::ApprovalStage;
use conclave_core::audit::attributes::AuditFacts;
use conclave_core::audit::{key_facts, opening};
use conclave_core::keys::lifecycle::KeyTimer;
use conclave_core::machine::command_name::CommandName;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Deletion,
    Export,
    Grant,
    /// Bypasses a safety check.
    Override,
    /// Consists of parts that have their own records, possibly in several instances.
    Composite,
    /// A ceremony or a drill that has a single record.
    Ceremony(CeremonyKind),
    /// One of several records of a ceremony.
    CeremonyStep,
    /// Can change the approval policy of the cluster, an instance or a key.
    Policy,
    OpeningState,
    /// Adds a member, which may replace a node's disk.
    Join,
    Receipt,
    Restore,
    /// Creates a key, or changes its material, its state or how it can be used.
    KeyChange,
    Revocation,
    /// Changes which machines hold the keys, in memory or in backups.
    NodeChange,
    /// Listed only if it was approved.
    Routine,
}

/// Classifies a change that took effect. Returns `None` if this release does not know its action.
pub(super) fn classify(change: &Change) -> Option<Class> {
    if let Some(command) = change.command {
        return Some(of_command(command, change));
    }

    let timer = KeyTimer::ALL.into_iter().find(|timer| timer.name() == change.record.action)?;
    Some(match timer {
        KeyTimer::GraceOver
        | KeyTimer::RestoreWindowOver
        | KeyTimer::AutoPurge
        | KeyTimer::TrimDue => Class::Deletion,
        KeyTimer::ExpiryReached => Class::KeyChange,
    })
}

fn of_command(command: CommandName, change: &Change) -> Class {
    use CommandName::*;
    let class_if = |class, condition| if condition { class } else { Class::Routine };

    match command {
        DeleteKey | DeleteNow | ReplaceKey | PurgeKey | TrimKey | DeleteRing | CloseInstance
        | PurgeClosed | DeleteInstance => Class::Deletion,
        // These take a deletion back, or let those resume that a restore has paused.
        CancelDeletion | RestoreKey | CancelTrim | ReopenInstance | ConfirmRestore => {
            Class::Deletion
        }

        // The last approval only permits an export. The material leaves with the call that uses the permission.
        UseKey => {
            let is_permission = change.approval_stage() == Some(ApprovalStage::Granted);
            class_if(Class::Export, key_facts::is_export(change.facts) && !is_permission)
        }

        BindRole | CreateGrant | PutAccessPolicy | AddCredential | AddIssuer | CreateToken
        | CreateAccessKey | ResumePrincipal | AcceptApprovers | SetHomeRing => Class::Grant,
        SetGroupMember if change.flag("member") => Class::Grant,
        CreatePrincipal => class_if(Class::Grant, change.has("credential")),
        CreateKey | ImportKey if change.has(AuditFacts::DOCUMENT) => Class::Grant,

        AcceptTime | ClearClaim => Class::Override,
        PromoteMember | DemoteMember | RemoveMember | TransferLeadership
            if change.flag("force") =>
        {
            Class::Override
        }

        OnboardTeam if change.has("remove_prefixes") && !change.has("add_prefixes") => {
            Class::Revocation
        }
        OnboardTeam => Class::Grant,
        OnboardPrincipal | ConfigureKey | ChangeKeys | ApplyManifest | HideObject => {
            Class::Composite
        }

        InitializeSeal => Class::Ceremony(CeremonyKind::Init),
        Seal => Class::Ceremony(CeremonyKind::Seal),
        DisableAutoUnseal => Class::Ceremony(CeremonyKind::DisableAutoUnseal),
        RecordAutoUnseal => Class::Ceremony(CeremonyKind::AutoUnseal),
        AcknowledgeShare => Class::Ceremony(CeremonyKind::Acknowledgement),
        ProveShare => Class::Ceremony(CeremonyKind::ShareDrill),
        RecordSiteDrill => Class::Ceremony(CeremonyKind::SiteDrill),
        RecordShare | CompleteUnseal | CancelCeremony | Rekey | RotateWrappingKey
        | StageRenewal | ProveNewShare | SwitchShares | FinishRekey | CancelRenewal
        | ExpireRenewal | UseWrappingKey | ReleaseHold | SignHoldRelease | StartRecovery
        | SignRecovery | ObjectToRecovery | StopRecovery | CompleteRecovery | SignAutoUnseal
        | EnableAutoUnseal => Class::CeremonyStep,

        SetApprovalPolicy | SetInstancePolicy | SetKeyPolicy | CreateInstance => Class::Policy,
        // The others only list the names of principals.
        OpeningState => {
            class_if(Class::OpeningState, !change.has(opening::NAMES) || change.has(opening::CAUSE))
        }
        AddMember | AdmitMember => Class::Join,
        AttestErasure => Class::Receipt,
        RestoreBackup | RecoverQuorum => Class::Restore,

        // Votes. The record of the approved command names its approvers.
        Approve | RejectApproval | WithdrawApproval => Class::Routine,

        UnbindRole | SetGroupMember | RevokeGrant | RetireGrant | RemoveAccessPolicy
        | RevokeCredential | RevokeToken | RevokeCertificate | RemoveIssuer | DisablePrincipal
        | SuspendPrincipal => Class::Revocation,
        // Using access that was granted before.
        RenewToken | SignIn | SignOut => Class::Routine,

        CreateKey | ImportKey | ImportVersion | RotateKey | ScheduledRotation | RotateAtLimit
        | DisableKey | EnableKey | SetVersionEnabled | SetKeyExpiry | LockKeyExport
        | SetCacheAge | SetMessageFormat | SetPublication | ActivateObject | ReinstateObject
        | RevokeObject | SetObjectDate | SetDeletionFloor | AcknowledgeDeletions
        | SetRingDefaults => Class::KeyChange,
        // Names, descriptions and quotas, which give and take no protection.
        AddAlias | RemoveAlias | UpdateKey | SyncKey | CreateImportParams | TakeImportParams
        | RegisterResource | UnregisterResource | SetCertificate | SetVersionLimit
        | UpdateObject | CreateRing | SetQuota => Class::Routine,

        // Beside the ceremonies, a readmission is the only way in which a node gets the wrapping keys.
        InviteMember | InviteWitness | RecordDestroyedDisk | PromoteMember | DemoteMember
        | RemoveMember | ReadmitMember | ScheduleBackups | RecordBucket | EndOffsiteBackups
        | MigrateData | RaiseFeatureLevel => Class::NodeChange,
        TransferLeadership | SetSite | PreferSite | AddSubscription | RemoveSubscription
        | SetMail => Class::Routine,

        // The cluster's own work.
        AnchorAudit | AnnounceDeadlines | ContinueKeyChanges | CountUses | DropHistory
        | HoldTime | NoteBackup | NoteDeliveries | ReserveUses | RetireWrappingKey
        | RewrapSecrets | SettleMember | SettleTime | TellAlarms | Tick => Class::Routine,
    }
}
