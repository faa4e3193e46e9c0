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
use minicbor::{Decode, Encode};
use std::fmt;

/// Defines the commands, each with its number in the log. Numbers are never reused. `since` is the feature level that
/// introduced a command, and defaults to 1.
macro_rules! commands {
    ($($number:tt = $file:ident::$name:ident $(since $level:literal)?,)*) => {
        $(pub use $file::*;)*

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
    0 = initialize_seal::InitializeSeal,
    1 = record_share::RecordShare,
    2 = complete_unseal::CompleteUnseal,
    3 = seal::Seal,
    4 = create_key::CreateKey,
    5 = rotate_key::RotateKey,
    6 = enable_key::EnableKey,
    7 = disable_key::DisableKey,
    8 = update_key::UpdateKey,
    9 = create_principal::CreatePrincipal,
    10 = disable_principal::DisablePrincipal,
    11 = set_group_member::SetGroupMember,
    12 = create_token::CreateToken,
    13 = revoke_token::RevokeToken,
    14 = bind_role::BindRole,
    15 = unbind_role::UnbindRole,
    16 = tick::Tick,
    17 = scheduled_rotation::ScheduledRotation,
    18 = set_version_enabled::SetVersionEnabled,
    19 = delete_key::DeleteKey,
    20 = cancel_deletion::CancelDeletion,
    21 = delete_now::DeleteNow,
    22 = restore_key::RestoreKey,
    23 = purge_key::PurgeKey,
    24 = set_alias::SetAlias,
    25 = set_key_policy::SetKeyPolicy,
    26 = register_resource::RegisterResource,
    27 = unregister_resource::UnregisterResource,
    28 = create_instance::CreateInstance,
    29 = set_instance_policy::SetInstancePolicy,
    30 = delete_instance::DeleteInstance,
    31 = set_deletion_floor::SetDeletionFloor,
    32 = create_ring::CreateRing,
    33 = delete_ring::DeleteRing,
    34 = raise_feature_level::RaiseFeatureLevel,
    35 = set_approval_policy::SetApprovalPolicy since 2,
    36 = approve::Approve since 2,
    37 = reject_approval::RejectApproval since 2,
    38 = withdraw_approval::WithdrawApproval since 2,
    39 = add_credential::AddCredential since 2,
    40 = revoke_credential::RevokeCredential since 2,
    41 = renew_token::RenewToken since 2,
    42 = add_issuer::AddIssuer since 2,
    43 = remove_issuer::RemoveIssuer since 2,
    44 = close_instance::CloseInstance since 2,
    45 = reopen_instance::ReopenInstance since 2,
    46 = use_key::UseKey since 2,
    47 = add_member::AddMember since 2,
    48 = settle_member::SettleMember since 2,
    49 = invite_member::InviteMember since 2,
    50 = admit_member::AdmitMember since 2,
    51 = change_member::ChangeMember since 2,
    52 = revoke_certificate::RevokeCertificate since 2,
    53 = readmit_member::ReadmitMember since 2,
    54 = accept_time::AcceptTime since 3,
    55 = settle_time::SettleTime since 3,
    56 = create_import_params::CreateImportParams since 5,
    57 = take_import_params::TakeImportParams since 5,
    58 = schedule_backups::ScheduleBackups since 6,
    59 = set_quota::SetQuota since 6,
    60 = anchor_audit::AnchorAudit since 7,
    61 = count_uses::CountUses since 8,
    62 = set_mail::SetMail since 8,
    63 = add_subscription::AddSubscription since 8,
    64 = remove_subscription::RemoveSubscription since 8,
    65 = note_deliveries::NoteDeliveries since 8,
    66 = tell_alarms::TellAlarms since 8,
    67 = sign_in::SignIn since 9,
    68 = sign_out::SignOut since 9,
    69 = prove_share::ProveShare since 10,
    70 = start_renewal::StartRenewal since 11,
    71 = stage_renewal::StageRenewal since 11,
    72 = end_renewal::EndRenewal since 11,
    73 = advance_renewal::AdvanceRenewal since 11,
    74 = stop_recovery::StopRecovery since 11,
    75 = complete_recovery::CompleteRecovery since 11,
    76 = reserve_uses::ReserveUses since 11,
    77 = rotate_at_limit::RotateAtLimit since 11,
    78 = accept_approvers::AcceptApprovers since 12,
    79 = confirm_restore::ConfirmRestore since 12,
    80 = note_backup::NoteBackup since 12,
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
