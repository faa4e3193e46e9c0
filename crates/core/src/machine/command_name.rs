//! The names under which audit records, key histories and approval requests store changes.

macro_rules! command_names {
    ($($name:ident)*) => {
        /// The stored name of a change. The fields of a command can select among several names: `SetAlias` is recorded as
        /// `AddAlias` or `RemoveAlias`. A few names, such as `HoldTime` and `RestoreBackup`, belong to side effects and
        /// offline operations.
        ///
        /// The identifier is the stored string, so never rename or remove a variant.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[allow(missing_docs, reason = "each is described with its command")]
        pub enum CommandName {
            $($name,)*
        }

        impl CommandName {
            /// All names.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// The string that records store.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)*
                }
            }

            /// Parses a stored string. Returns `None` for any other action, such as a key timer or a later release's command.
            pub fn parse(stored: &str) -> Option<Self> {
                match stored {
                    $(stringify!($name) => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

command_names! {
    AcceptApprovers
    AcceptTime
    AcknowledgeDeletions
    AcknowledgeShare
    AddAlias
    AddCredential
    AddIssuer
    AddMember
    AddSubscription
    AdmitMember
    AnchorAudit
    AnnounceDeadlines
    ApplyManifest
    Approve
    AttestErasure
    BindRole
    CancelCeremony
    CancelDeletion
    CancelRenewal
    CancelTrim
    ChangeKeys
    CloseInstance
    CompleteRecovery
    CompleteUnseal
    ConfirmRestore
    ContinueKeyChanges
    CountUses
    CreateAccessKey
    CreateGrant
    CreateImportParams
    CreateInstance
    CreateKey
    CreatePrincipal
    CreateRing
    CreateToken
    DeleteInstance
    DeleteKey
    DeleteNow
    DeleteRing
    DisableAutoUnseal
    DisableKey
    DisablePrincipal
    DropHistory
    EnableAutoUnseal
    EnableKey
    ExpireRenewal
    FinishRekey
    HoldTime
    ImportKey
    ImportVersion
    InitializeSeal
    InviteMember
    LockKeyExport
    MigrateData
    NoteBackup
    NoteDeliveries
    OnboardPrincipal
    OnboardTeam
    ObjectToRecovery
    OpeningState
    PromoteMember
    ProveNewShare
    ProveShare
    PurgeClosed
    PurgeKey
    PutAccessPolicy
    RaiseFeatureLevel
    ReadmitMember
    RecordAutoUnseal
    RecordShare
    RecoverQuorum
    RegisterResource
    RejectApproval
    Rekey
    ReleaseHold
    RemoveAccessPolicy
    RemoveAlias
    RemoveIssuer
    RemoveMember
    RemoveSubscription
    RenewToken
    ReopenInstance
    ReplaceKey
    ReserveUses
    RestoreBackup
    RestoreKey
    ResumePrincipal
    RetireGrant
    RetireWrappingKey
    RevokeCertificate
    RevokeCredential
    RevokeGrant
    RevokeToken
    RewrapSecrets
    RotateAtLimit
    RotateKey
    RotateWrappingKey
    ScheduleBackups
    ScheduledRotation
    Seal
    SetApprovalPolicy
    SetDeletionFloor
    SetGroupMember
    SetHomeRing
    SetInstancePolicy
    SetKeyExpiry
    SetKeyPolicy
    SetMail
    SetQuota
    SetRingDefaults
    DemoteMember
    InviteWitness
    PreferSite
    RecordDestroyedDisk
    RecordSiteDrill
    RecordBucket
    EndOffsiteBackups
    ClearClaim
    SetSite
    SetCacheAge
    SetCertificate
    SetMessageFormat
    SetPublication
    SetVersionEnabled
    SetVersionLimit
    ConfigureKey
    ActivateObject
    HideObject
    ReinstateObject
    RevokeObject
    SetObjectDate
    UpdateObject
    SettleMember
    SettleTime
    SignAutoUnseal
    SignHoldRelease
    SignIn
    SignOut
    SignRecovery
    StageRenewal
    StartRecovery
    StopRecovery
    SuspendPrincipal
    SwitchShares
    SyncKey
    TakeImportParams
    TellAlarms
    Tick
    TransferLeadership
    TrimKey
    UnbindRole
    UnregisterResource
    UpdateKey
    UseKey
    UseWrappingKey
    WithdrawApproval
}
