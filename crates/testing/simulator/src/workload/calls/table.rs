//! The table of calls: how each public RPC is sent under faults. An RPC without a row does not compile.

use std::fmt;

use conclave_core::ports::BoxFuture;

use super::call::Call;
use super::client::{CallClient, Step};
use super::generators::{
    access, approvals, ceremonies, crypto, instances, keys, operator, sites, teams,
};

/// How the simulator covers a call.
#[derive(Clone, Copy)]
pub(super) enum Row {
    /// This generator sends the call.
    Generated(Generator),
    /// This dedicated client sends the call under faults. A test checks that claim.
    SentBy(&'static str),
    /// No client sends the call under faults, for this reason.
    Exempt(&'static str),
}

/// A sequence of valid requests, which sends each of its calls at least once.
#[derive(Clone, Copy)]
pub(super) struct Generator {
    pub(super) name: &'static str,
    pub(super) run: fn(&mut CallClient) -> BoxFuture<'_, Step>,
}

impl Generator {
    /// Whether the generator runs only in plans with sites. Those are too rare for it to wait until it is drawn.
    pub(super) fn needs_sites(&self) -> bool {
        self.name.starts_with("sites::")
    }
}

macro_rules! generated {
    ($function:path) => {
        Row::Generated(Generator {
            name: stringify!($function),
            run: |client| Box::pin($function(client)),
        })
    };
}

/// Returns the row of a call.
pub(super) fn row(call: Call) -> Row {
    use Call::*;

    match call {
        CreateKey | GetKey | SetKeyExpiry | SetVersionLimit | SyncKey | GetHistory | GetUsage
        | GetImpact => generated!(keys::settings),
        AddAlias | RemoveAlias | ReplaceKey | ListKeys => generated!(keys::aliases),
        ImportKey | ExportKey | CheckKeyChanges | LockKeyExport => {
            generated!(keys::import_and_export)
        }
        SetPublication | GetJwks | SignJwt => generated!(keys::publication),
        CreateCsr | SetCertificate | DescribeKeyPair => generated!(keys::certificate),
        ConfigureKey => generated!(keys::configuration),
        UseTransitKey | SetKeyPolicy | TrimKey => generated!(keys::transit),
        DeleteKey | ListUpcoming | PurgeKey | GetErasure | ListErasures => {
            generated!(keys::erasure)
        }
        CreateObject | UpdateObject | LocateObjects | ExportObject | EncryptWithObject
        | DecryptWithObject => generated!(keys::object),
        ImportObject => generated!(keys::imported_object),

        BatchEncrypt | RotateKey | Rewrap | BatchRewrap | BatchDecrypt => {
            generated!(crypto::rewrap)
        }
        GenerateDataKey | GenerateDataKeyPair | Decrypt | SetCacheAge | SetMessageFormat
        | GenerateBranchKey | DecryptBranchKey => generated!(crypto::data_keys),
        GetBranchKeys | GenerateMessageKey | DecryptMessageKey | ComputeIndex => {
            generated!(crypto::local_messages)
        }
        Sign | BatchSign | GetPublicKey | ImportPublicKey | BatchVerify => {
            generated!(crypto::signatures)
        }
        Mac | BatchMac | Verify => generated!(crypto::macs),
        DeriveSharedSecret => generated!(crypto::key_agreement),
        DecryptAsymmetric => generated!(crypto::rsa_decryption),
        Encapsulate | Decapsulate => generated!(crypto::encapsulation),

        CreatePrincipal | UpdatePrincipal | AddToGroup | RemoveFromGroup | DisablePrincipal
        | SuspendPrincipal | ResumePrincipal | GetPrincipal | ListPrincipals => {
            generated!(access::principal)
        }
        OnboardPrincipal => generated!(access::onboarding),
        OnboardTeam | SetKeyRingDefaults | GetInstanceReport => generated!(teams::self_service),
        ExportManifest | DiffManifest | ApplyManifest => generated!(teams::manifest),
        AddIssuer | ListIssuers | AddCredential | RevokeCredential | RemoveIssuer => {
            generated!(access::issuer)
        }
        CreateLimitedToken | RenewToken | CreateAccessKey | ListTokens => {
            generated!(access::tokens)
        }
        CreateToken | LogIn | GetCaller | SignIn | SignOut => generated!(access::sessions),
        BindNarrowedRole | CheckRole | ListBindings | ListKeyBindings | ListPermissions
        | SuggestRoles | UnbindRole => generated!(access::bindings),
        CreateGrant | ListGrants | RevokeGrant | RetireGrant => generated!(access::grants),
        PutAccessPolicy | GetAccessPolicy | RemoveAccessPolicy => generated!(access::access_policy),

        CreateInstance
        | SetInstancePolicy
        | SetQuota
        | GetInstance
        | ListInstances
        | ListInstanceSummaries
        | DeleteInstance => generated!(instances::settings),
        CloseInstance | ReopenInstance | RetireInstance => generated!(instances::closing),
        CreateKeyRing | ListKeyRings | SetHomeRing | GetHomeRing | DeleteKeyRing => {
            generated!(instances::key_ring)
        }

        SetApprovalPolicy
        | GetApprovalPolicy
        | ListApprovalPolicies
        | ListKeyApprovalPolicies
        | RemoveApprovalPolicy
        | RejectApproval
        | GetApproval => generated!(approvals::rejection),
        RequestKeyChanges | ListApprovalKeys => generated!(approvals::many_keys),
        BindRole | ListUnacceptedApprovers | AcceptApprovers | Approve => {
            generated!(approvals::new_approver)
        }

        Status | Diagnose | ListDeadlines | Reload | FindMembers | ListAudit | ReadAudit
        | ReadReportData => {
            generated!(operator::inspection)
        }
        InviteMember | RevokeCertificate | SetDeletionFloor | GetDeletionFloor | ConfirmRestore => {
            generated!(operator::settings)
        }
        PreviewBackupSchedule | ScheduleBackups | GetBackupSchedule | ReadBackup => {
            generated!(operator::backups)
        }
        AddSubscription | ListSubscriptions | TestSubscription | RemoveSubscription => {
            generated!(operator::subscription)
        }

        InviteWitness | SetSite | PreferSite | RecordSiteDrill => generated!(sites::layout),
        ListDeletedObjects | AcknowledgeDeletions => generated!(operator::deleted_objects),
        ClearClaim => generated!(sites::claim),
        EndOffsiteBackups => generated!(sites::end_of_uploads),

        GetChallenge | VoteAutoUnseal | DisableAutoUnseal => generated!(ceremonies::auto_unseal),
        Drill | ReviewCeremony | SubmitProof | StopRecovery => generated!(ceremonies::recovery),
        RotateWrappingKey | EndRenewal => generated!(ceremonies::cancelled_rotation),

        Encrypt | EnableKey | DisableKey | UpdateKey | SetVersionEnabled | CancelDeletion => {
            Row::SentBy("the clients of the shared keys")
        }
        DeleteNow | RestoreKey | RegisterResource | UnregisterResource => {
            Row::SentBy("the clients of short-lived keys")
        }
        Random | RevokeToken => Row::SentBy("the clients of the guest tokens"),
        WithdrawApproval => generated!(teams::sign_grant),
        ListApprovals => Row::SentBy("the clients of keys under dual control"),
        WatchKeys => Row::SentBy("the clients that cache branch keys"),
        SubmitShare | Rekey => Row::SentBy("the custodians and their administrator"),
        ApplyLedger => {
            Row::Exempt("it succeeds only in a recovered cluster, which no client of a run uses")
        }
        Seal | AcceptTime | ChangeMember | AddMember => Row::SentBy("the nemesis and the operator"),

        RecordDestroyedDisk => Row::Exempt(
            "it succeeds only after a disk is permanently gone, and runs check every disk",
        ),
        Init | InitWithPlan => {
            Row::Exempt("it succeeds only before the first unseal, which precedes the faults")
        }
        CreateImportParams | GetImportParams => {
            Row::Exempt("the parameters are an RSA key in the log, and aws-lc cannot seed it")
        }
    }
}

/// Returns each generator of the table once.
pub(super) fn generators() -> Vec<Generator> {
    let mut generators = Vec::new();
    for &call in Call::ALL {
        if let Row::Generated(generator) = row(call) {
            generators.push(generator);
        }
    }

    generators.sort_by_key(|generator| generator.name);
    generators.dedup_by_key(|generator| generator.name);
    generators
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Row::Generated(generator) => write!(f, "generator {}", generator.name),
            Row::SentBy(client) => write!(f, "left to {client}"),
            Row::Exempt(reason) => write!(f, "exempt, because {reason}"),
        }
    }
}
