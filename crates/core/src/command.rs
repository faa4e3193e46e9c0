//! The commands that change replicated state, one per file. Ids and wrapped key material arrive inside the command, so
//! applying it is deterministic.

mod accept_approvers;
mod accept_time;
mod add_credential;
mod add_issuer;
mod add_member;
mod add_subscription;
mod admit_member;
mod advance_renewal;
mod anchor_audit;
mod approve;
mod bind_role;
mod cancel_deletion;
mod change_member;
mod close_instance;
mod complete_recovery;
mod complete_unseal;
mod confirm_restore;
mod count_uses;
mod create_import_params;
mod create_instance;
mod create_key;
mod create_principal;
mod create_ring;
mod create_token;
mod delete_instance;
mod delete_key;
mod delete_now;
mod delete_ring;
mod disable_key;
mod disable_principal;
mod enable_key;
mod end_renewal;
mod initialize_seal;
mod invite_member;
mod note_backup;
mod note_deliveries;
mod prove_share;
mod purge_key;
mod raise_feature_level;
mod readmit_member;
mod record_share;
mod register_resource;
mod reject_approval;
mod remove_issuer;
mod remove_subscription;
mod renew_token;
mod reopen_instance;
mod reserve_uses;
mod restore_key;
mod revoke_certificate;
mod revoke_credential;
mod revoke_token;
mod rotate_at_limit;
mod rotate_key;
mod schedule_backups;
mod scheduled_rotation;
mod seal;
mod set_alias;
mod set_approval_policy;
mod set_deletion_floor;
mod set_group_member;
mod set_instance_policy;
mod set_key_policy;
mod set_mail;
mod set_quota;
mod set_version_enabled;
mod settle_member;
mod settle_time;
mod sign_in;
mod sign_out;
mod stage_renewal;
mod start_renewal;
mod stop_recovery;
mod take_import_params;
mod tell_alarms;
mod tick;
mod unbind_role;
mod unregister_resource;
mod update_key;
mod use_key;
mod withdraw_approval;

use crate::codec::{Encodable, decoded_here};
pub use crate::grant::{Grant, Scope, Subject};
use crate::ids::KeyId;
use crate::roles::Action;
use crate::rules::{CommandRules, CommandTarget, RequiredCaller};
pub use crate::wrapped::{WrappedMaterial, WrappedWrappingKey};
pub use conclave_formats::Algorithm;
pub use accept_approvers::*;
pub use accept_time::*;
pub use add_credential::*;
pub use add_issuer::*;
pub use add_member::*;
pub use add_subscription::*;
pub use admit_member::*;
pub use advance_renewal::*;
pub use anchor_audit::*;
pub use approve::*;
pub use bind_role::*;
pub use cancel_deletion::*;
pub use change_member::*;
pub use close_instance::*;
pub use complete_recovery::*;
pub use complete_unseal::*;
pub use confirm_restore::*;
pub use count_uses::*;
pub use create_import_params::*;
pub use create_instance::*;
pub use create_key::*;
pub use create_principal::*;
pub use create_ring::*;
pub use create_token::*;
pub use delete_instance::*;
pub use delete_key::*;
pub use delete_now::*;
pub use delete_ring::*;
pub use disable_key::*;
pub use disable_principal::*;
pub use enable_key::*;
pub use end_renewal::*;
pub use initialize_seal::*;
pub use invite_member::*;
pub use note_backup::*;
pub use note_deliveries::*;
pub use prove_share::*;
pub use purge_key::*;
pub use raise_feature_level::*;
pub use readmit_member::*;
pub use record_share::*;
pub use register_resource::*;
pub use reject_approval::*;
pub use remove_issuer::*;
pub use remove_subscription::*;
pub use renew_token::*;
pub use reopen_instance::*;
pub use reserve_uses::*;
pub use restore_key::*;
pub use revoke_certificate::*;
pub use revoke_credential::*;
pub use revoke_token::*;
pub use rotate_at_limit::*;
pub use rotate_key::*;
pub use schedule_backups::*;
pub use scheduled_rotation::*;
pub use seal::*;
pub use set_alias::*;
pub use set_approval_policy::*;
pub use set_deletion_floor::*;
pub use set_group_member::*;
pub use set_instance_policy::*;
pub use set_key_policy::*;
pub use set_mail::*;
pub use set_quota::*;
pub use set_version_enabled::*;
pub use settle_member::*;
pub use settle_time::*;
pub use sign_in::*;
pub use sign_out::*;
pub use stage_renewal::*;
pub use start_renewal::*;
pub use stop_recovery::*;
pub use take_import_params::*;
pub use tell_alarms::*;
pub use tick::*;
pub use unbind_role::*;
pub use unregister_resource::*;
pub use update_key::*;
pub use use_key::*;
pub use withdraw_approval::*;
use minicbor::{Decode, Encode};
use std::fmt;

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

        impl Command {
            pub(crate) fn rules(&self) -> &dyn CommandRules {
                match self {
                    $(Command::$name(command) => command,)*
                }
            }

            /// The feature level that the cluster must have before this command is proposed.
            pub fn since(&self) -> u32 {
                let own = match self {
                    $(Command::$name(_) => 1_u32$(.max($level))?,)*
                };
                own.max(self.rules().since())
            }
        }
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
}

impl Encodable for Command {}

decoded_here!(decode -> Command);

impl Command {
    /// The command's name in audit records.
    pub fn name(&self) -> &'static str {
        self.rules().about().name
    }

    /// The action that the caller's roles must permit; `None` for commands that are not authorized by role.
    pub fn action(&self) -> Option<Action> {
        match self.rules().about().given_by {
            RequiredCaller::Principal(action) => Some(action),
            RequiredCaller::AnyPrincipal | RequiredCaller::Custodian | RequiredCaller::Cluster => {
                None
            }
        }
    }

    /// The key that the command acts on, if any.
    pub fn key(&self) -> Option<KeyId> {
        match self.rules().about().acts_on {
            CommandTarget::Key(key) | CommandTarget::NewKey(key, _) => Some(key),
            CommandTarget::Place(_) | CommandTarget::Approval(_) => None,
        }
    }
}

impl fmt::Display for Command {
    /// Prints only the name, to keep the command's contents out of logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
