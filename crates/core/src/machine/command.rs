//! The list of commands. Each subject's `commands` folder defines their fields, and has one file with the rules of each.
//! Ids and wrapped key material arrive inside the command, so applying it is deterministic.

pub use crate::access::commands::*;
pub use crate::access::grant::{DocumentId, DocumentKind, Grant, Scope, Subject};
pub use crate::approvals::commands::*;
pub use crate::audit::commands::*;
pub use crate::backup::commands::*;
use crate::codec::encodable_compiled_once;
pub use crate::erasure::commands::*;
pub use crate::events::commands::*;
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

/// Defines the commands, each with its number in the log. Numbers are never reused. `since` is the feature level that
/// introduced a command, and defaults to 1.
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
        }

        impl Command {
            /// The command's row of the table.
            pub fn kind(&self) -> CommandKind {
                match self {
                    $(Command::$name(_) => CommandKind::$name,)*
                }
            }

            /// The feature level that introduced this kind of command.
            pub fn introduced_at(&self) -> u32 {
                match self {
                    $(Command::$name(_) => 1_u32$(.max($level))?,)*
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
    1 = RecordShare,
    2 = CompleteUnseal,
    3 = Seal,
    4 = CreateKey,
    5 = RotateKey,
    6 = EnableKey,
    7 = DisableKey,
    8 = UpdateKey,
    9 = CreatePrincipal,
    10 = DisablePrincipal,
    11 = SetGroupMember,
    12 = CreateToken,
    13 = RevokeToken,
    14 = BindRole,
    15 = UnbindRole,
    16 = Tick,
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
    34 = RaiseFeatureLevel,
    35 = SetApprovalPolicy since 2,
    36 = Approve since 2,
    37 = RejectApproval since 2,
    38 = WithdrawApproval since 2,
    39 = AddCredential since 2,
    40 = RevokeCredential since 2,
    41 = RenewToken since 2,
    42 = AddIssuer since 2,
    43 = RemoveIssuer since 2,
    44 = CloseInstance since 2,
    45 = ReopenInstance since 2,
    46 = UseKey since 2,
    47 = AddMember since 2,
    48 = SettleMember since 2,
    49 = InviteMember since 2,
    50 = AdmitMember since 2,
    51 = ChangeMember since 2,
    52 = RevokeCertificate since 2,
    53 = ReadmitMember since 2,
    54 = AcceptTime since 3,
    55 = SettleTime since 3,
    56 = CreateImportParams since 5,
    57 = TakeImportParams since 5,
    58 = ScheduleBackups since 6,
    59 = SetQuota since 6,
    60 = AnchorAudit since 7,
    61 = CountUses since 8,
    62 = SetMail since 8,
    63 = AddSubscription since 8,
    64 = RemoveSubscription since 8,
    65 = NoteDeliveries since 8,
    66 = TellAlarms since 8,
    67 = SignIn since 9,
    68 = SignOut since 9,
    69 = ProveShare since 10,
    70 = StartRenewal since 11,
    71 = StageRenewal since 11,
    72 = EndRenewal since 11,
    73 = AdvanceRenewal since 11,
    74 = StopRecovery since 11,
    75 = CompleteRecovery since 11,
    76 = ReserveUses since 11,
    77 = RotateAtLimit since 11,
    78 = AcceptApprovers since 12,
    79 = ConfirmRestore since 12,
    80 = NoteBackup since 12,
    81 = AttestErasure since 12,
    82 = DropHistory since 12,
    83 = SyncKey since 12,
    84 = TrimKey since 12,
    85 = DisableAutoUnseal since 12,
    86 = RecordAutoUnseal since 12,
    87 = SetKeyExpiry since 13,
    88 = SetHomeRing since 14,
    89 = LockKeyExport since 14,
    90 = ReplaceKey since 14,
    91 = PutAccessDocument since 14,
    92 = RemoveAccessDocument since 14,
    93 = RetireGrant since 14,
    94 = AnnounceDeadlines since 14,
    95 = SetVersionLimit since 14,
    96 = SetPublication since 14,
    97 = SetCertificate since 14,
    98 = SetCacheAge since 14,
    99 = ChangeSites since 14,
    100 = UpdateObject since 14,
    101 = ClearClaim since 15,
    102 = RecordBucket since 15,
    103 = ChangeKeys since 15,
    104 = ContinueKeyChanges since 15,
    105 = SetSuspension since 15,
    106 = OnboardPrincipal since 15,
    107 = SetMessageFormat since 15,
    108 = AcknowledgeDeletions since 15,
    109 = ConfigureKey since 15,
}

encodable_compiled_once!(Command);
