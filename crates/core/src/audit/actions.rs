//! The action names that audit records can have. A search for any other name is refused, because it can match nothing.

use crate::keys::lifecycle::KeyTimer;
use crate::keys::operation::Operation;

/// The actions of change records, other than key timers. Stored records keep their names, so never remove one. Debug builds
/// check every new record against this list.
const CHANGES: &str = "\
    AcceptApprovers AcceptTime AddAlias AddCredential AddIssuer AddMember AddSubscription AdmitMember AnchorAudit \
    AnnounceDeadlines Approve AttestErasure BindRole CancelCeremony CancelDeletion CancelRenewal CancelTrim CloseInstance \
    CompleteRecovery CompleteUnseal ConfirmRestore CountUses CreateAccessKey CreateGrant CreateImportParams \
    CreateInstance CreateKey CreatePrincipal CreateRing CreateToken DeleteInstance DeleteKey DeleteNow DeleteRing \
    DisableAutoUnseal DisableKey DisablePrincipal DropHistory EnableAutoUnseal EnableKey ExpireRenewal FinishRekey \
    HoldTime ImportKey ImportVersion InitializeSeal InviteMember LockKeyExport MigrateData NoteBackup NoteDeliveries \
    ObjectToRecovery PromoteMember ProveNewShare ProveShare PurgeClosed PurgeKey PutAccessPolicy RaiseFeatureLevel \
    ReadmitMember RecordAutoUnseal RecordShare RecoverQuorum RegisterResource RejectApproval Rekey RemoveAccessPolicy \
    RemoveAlias RemoveIssuer RemoveMember RemoveSubscription RenewToken ReopenInstance ReplaceKey ReserveUses \
    RestoreBackup RestoreKey RetireGrant RetireWrappingKey RevokeCertificate RevokeCredential RevokeGrant RevokeToken \
    RewrapSecrets RotateAtLimit RotateKey RotateWrappingKey ScheduleBackups ScheduledRotation Seal SetApprovalPolicy \
    SetDeletionFloor SetGroupMember SetHomeRing SetInstancePolicy SetKeyExpiry SetKeyPolicy SetMail SetQuota \
    DemoteMember InviteWitness PreferSite RecordSiteDrill SetSite SetCacheAge SetCertificate SetPublication SetVersionEnabled SetVersionLimit \
    ActivateObject ReinstateObject RevokeObject UpdateObject \
    SettleMember SettleTime SignAutoUnseal SignIn SignOut SignRecovery StageRenewal StartRecovery \
    StopRecovery SwitchShares SyncKey TakeImportParams TellAlarms Tick TransferLeadership TrimKey UnbindRole \
    UnregisterResource UpdateKey UseKey UseWrappingKey WithdrawApproval";

/// Returns the action names of uses and changes. A refused call is recorded under the name of its RPC instead.
pub fn names() -> impl Iterator<Item = &'static str> {
    let uses = Operation::ALL.into_iter().map(Operation::as_str);
    uses.chain(CHANGES.split(' ')).chain(KeyTimer::ALL.map(KeyTimer::name))
}
