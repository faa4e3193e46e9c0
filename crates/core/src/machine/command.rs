//! The list of commands. Each subject's `commands` folder defines their fields, and has one file with the rules of each.
//! Ids and wrapped key material arrive inside the command, so applying it is deterministic.

pub use super::manifest_command::ApplyManifest;
pub use crate::access::commands::*;
pub use crate::access::grant::{DocumentId, DocumentKind, Grant, Scope, Subject};
pub use crate::approvals::commands::*;
pub use crate::audit::commands::*;
pub use crate::backup::commands::*;
use crate::codec::encodable_compiled_once;
pub use crate::erasure::commands::*;
pub use crate::events::commands::*;
use crate::feature_levels::BASELINE;
pub use crate::instances::commands::*;
pub use crate::keys::commands::*;
pub use crate::keys::use_purpose::KeyUsePurpose;
pub use crate::keys::wrapped::{WrappedMaterial, WrappedWrappingKey};
pub use crate::machine::commands::*;
pub use crate::membership::commands::*;
pub use crate::restore::commands::*;
pub use crate::seal::commands::*;
pub use crate::time::commands::*;
pub use conclave_formats::Algorithm;
use minicbor::{Decode, Encode};

/// Defines the commands, each with its number in the log. Numbers are never reused. `since` is the feature level from
/// which a command may be proposed, and defaults to [`BASELINE`]. Level 1 is for what the data of an older release needs
/// on its way there: unsealing, cluster time, and the basic emergency stops.
macro_rules! commands {
    ($($number:tt = $name:ident $(since $level:literal)?,)*) => {
        /// A command that changes replicated state.
        #[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
        #[allow(missing_docs, reason = "each is described where it is defined")]
        pub enum Command {
            $(#[n($number)] $name(#[n(0)] $name),)*
        }

        /// A row of the table of commands: a command without its fields.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[allow(missing_docs, reason = "each is described where it is defined")]
        pub enum CommandKind {
            $($name,)*
        }

        impl CommandKind {
            /// All kinds.
            pub const ALL: &[CommandKind] = &[$(CommandKind::$name,)*];

            /// The number in the log.
            pub(crate) fn number(self) -> u32 {
                match self {
                    $(Self::$name => $number,)*
                }
            }
        }

        impl Command {
            /// The command's row of the table.
            pub fn kind(&self) -> CommandKind {
                match self {
                    $(Command::$name(_) => CommandKind::$name,)*
                }
            }

            /// The feature level from which this kind of command may be proposed.
            pub fn kind_since(&self) -> u32 {
                match self {
                    $(Command::$name(_) => [$($level,)? BASELINE][0],)*
                }
            }
        }

        /// Matches a [`Command`] and yields its payload, for coercion to a trait object.
        macro_rules! payload {
            ($command:expr) => { match $command { $(Command::$name(payload) => payload,)* } };
        }
        pub(super) use payload;
    };
}

commands! {
    0 = InitializeSeal,
    1 = RecordShare since 1,
    2 = CompleteUnseal since 1,
    3 = Seal since 1,
    4 = CreateKey,
    5 = RotateKey,
    6 = EnableKey,
    7 = DisableKey since 1,
    8 = UpdateKey,
    9 = CreatePrincipal,
    10 = DisablePrincipal since 1,
    11 = SetGroupMember,
    12 = CreateToken,
    13 = RevokeToken since 1,
    14 = BindRole,
    15 = UnbindRole since 1,
    16 = Tick since 1,
    17 = ScheduledRotation,
    18 = SetVersionEnabled,
    19 = DeleteKey,
    20 = CancelDeletion,
    21 = DeleteNow,
    22 = RestoreKey,
    23 = PurgeKey,
    24 = SetAlias,
    25 = SetKeyPolicy,
    26 = RegisterResource,
    27 = UnregisterResource,
    28 = CreateInstance,
    29 = SetInstancePolicy,
    30 = DeleteInstance,
    31 = SetDeletionFloor,
    32 = CreateRing,
    33 = DeleteRing,
    34 = RaiseFeatureLevel since 1,
    35 = SetApprovalPolicy,
    36 = Approve,
    37 = RejectApproval,
    38 = WithdrawApproval,
    39 = AddCredential,
    40 = RevokeCredential,
    41 = RenewToken,
    42 = AddIssuer,
    43 = RemoveIssuer,
    44 = CloseInstance,
    45 = ReopenInstance,
    46 = UseKey,
    47 = AddMember,
    48 = SettleMember,
    49 = InviteMember,
    50 = AdmitMember,
    51 = ChangeMember,
    52 = RevokeCertificate,
    53 = ReadmitMember since 1,
    54 = AcceptTime since 1,
    55 = SettleTime since 1,
    56 = CreateImportParams,
    57 = TakeImportParams,
    58 = ScheduleBackups,
    59 = SetQuota,
    60 = AnchorAudit,
    61 = CountUses,
    62 = SetMail,
    63 = AddSubscription,
    64 = RemoveSubscription,
    65 = NoteDeliveries,
    66 = TellAlarms,
    67 = SignIn,
    68 = SignOut,
    69 = ProveShare,
    70 = StartRenewal,
    71 = StageRenewal,
    72 = EndRenewal,
    73 = AdvanceRenewal,
    74 = StopRecovery,
    75 = CompleteRecovery,
    76 = ReserveUses,
    77 = RotateAtLimit,
    78 = AcceptApprovers,
    79 = ConfirmRestore,
    80 = NoteBackup,
    81 = AttestErasure,
    82 = DropHistory,
    83 = SyncKey,
    84 = TrimKey,
    85 = DisableAutoUnseal,
    86 = RecordAutoUnseal since 1,
    87 = SetKeyExpiry,
    88 = SetHomeRing,
    89 = LockKeyExport,
    90 = ReplaceKey,
    91 = PutAccessDocument,
    92 = RemoveAccessDocument,
    93 = RetireGrant,
    94 = AnnounceDeadlines,
    95 = SetVersionLimit,
    96 = SetPublication,
    97 = SetCertificate,
    98 = SetCacheAge,
    99 = ChangeSites,
    100 = UpdateObject,
    101 = ClearClaim,
    102 = RecordBucket,
    103 = ChangeKeys,
    104 = ContinueKeyChanges,
    105 = SetSuspension,
    106 = OnboardPrincipal,
    107 = SetMessageFormat,
    108 = AcknowledgeDeletions,
    109 = ConfigureKey,
    110 = RecordDestroyedDisk since 16,
    111 = OnboardTeam since 16,
    112 = SetRingDefaults since 16,
    113 = ApplyManifest since 16,
}

/// Matches the commands that need no role, and those of custodians and of the cluster. No approval policy applies to them.
macro_rules! never_waits {
    () => {
        Command::Approve(_)
            | Command::RejectApproval(_)
            | Command::WithdrawApproval(_)
            | Command::RenewToken(_)
            | Command::SignIn(_)
            | Command::SignOut(_)
            | Command::RetireGrant(_)
            | Command::StopRecovery(_)
            | Command::InitializeSeal(_)
            | Command::RecordShare(_)
            | Command::CompleteUnseal(_)
            | Command::ProveShare(_)
            | Command::StageRenewal(_)
            | Command::AdvanceRenewal(_)
            | Command::CompleteRecovery(_)
            | Command::RecordAutoUnseal(_)
            | Command::Tick(_)
            | Command::RaiseFeatureLevel(_)
            | Command::ScheduledRotation(_)
            | Command::ContinueKeyChanges(_)
            | Command::RotateAtLimit(_)
            | Command::ReserveUses(_)
            | Command::CountUses(_)
            | Command::SettleMember(_)
            | Command::AdmitMember(_)
            | Command::ReadmitMember(_)
            | Command::SettleTime(_)
            | Command::AnchorAudit(_)
            | Command::NoteDeliveries(_)
            | Command::TellAlarms(_)
            | Command::AnnounceDeadlines(_)
            | Command::NoteBackup(_)
            | Command::RecordBucket(_)
            | Command::AttestErasure(_)
            | Command::DropHistory(_)
    };
}
pub(crate) use never_waits;

encodable_compiled_once!(Command);
