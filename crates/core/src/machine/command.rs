//! The commands that change replicated state, one per file. Ids and wrapped key material arrive inside the command, so
//! applying it is deterministic.

pub use super::commands::raise_feature_level::*;
pub use super::commands::tick::*;
use super::rules::{CommandRules, CommandTarget, RequiredCaller};
pub use crate::access::commands::add_credential::*;
pub use crate::access::commands::add_issuer::*;
pub use crate::access::commands::bind_role::*;
pub use crate::access::commands::create_principal::*;
pub use crate::access::commands::create_token::*;
pub use crate::access::commands::disable_principal::*;
pub use crate::access::commands::remove_issuer::*;
pub use crate::access::commands::renew_token::*;
pub use crate::access::commands::revoke_credential::*;
pub use crate::access::commands::revoke_token::*;
pub use crate::access::commands::set_group_member::*;
pub use crate::access::commands::sign_in::*;
pub use crate::access::commands::sign_out::*;
pub use crate::access::commands::unbind_role::*;
pub use crate::access::grant::{Grant, Scope, Subject};
use crate::access::roles::Action;
pub use crate::approvals::commands::accept_approvers::*;
pub use crate::approvals::commands::approve::*;
pub use crate::approvals::commands::reject_approval::*;
pub use crate::approvals::commands::set_approval_policy::*;
pub use crate::approvals::commands::withdraw_approval::*;
pub use crate::audit::commands::anchor_audit::*;
pub use crate::backup::commands::note_backup::*;
pub use crate::backup::commands::schedule_backups::*;
use crate::codec::{Encodable, decoded_here};
pub use crate::events::commands::add_subscription::*;
pub use crate::events::commands::note_deliveries::*;
pub use crate::events::commands::remove_subscription::*;
pub use crate::events::commands::set_mail::*;
pub use crate::events::commands::tell_alarms::*;
use crate::ids::KeyId;
pub use crate::instances::commands::close_instance::*;
pub use crate::instances::commands::create_instance::*;
pub use crate::instances::commands::create_ring::*;
pub use crate::instances::commands::delete_instance::*;
pub use crate::instances::commands::delete_ring::*;
pub use crate::instances::commands::reopen_instance::*;
pub use crate::instances::commands::set_deletion_floor::*;
pub use crate::instances::commands::set_instance_policy::*;
pub use crate::instances::commands::set_quota::*;
pub use crate::keys::commands::cancel_deletion::*;
pub use crate::keys::commands::count_uses::*;
pub use crate::keys::commands::create_import_params::*;
pub use crate::keys::commands::create_key::*;
pub use crate::keys::commands::delete_key::*;
pub use crate::keys::commands::delete_now::*;
pub use crate::keys::commands::disable_key::*;
pub use crate::keys::commands::enable_key::*;
pub use crate::keys::commands::purge_key::*;
pub use crate::keys::commands::register_resource::*;
pub use crate::keys::commands::reserve_uses::*;
pub use crate::keys::commands::restore_key::*;
pub use crate::keys::commands::rotate_at_limit::*;
pub use crate::keys::commands::rotate_key::*;
pub use crate::keys::commands::scheduled_rotation::*;
pub use crate::keys::commands::set_alias::*;
pub use crate::keys::commands::set_key_policy::*;
pub use crate::keys::commands::set_version_enabled::*;
pub use crate::keys::commands::take_import_params::*;
pub use crate::keys::commands::unregister_resource::*;
pub use crate::keys::commands::update_key::*;
pub use crate::keys::commands::use_key::*;
pub use crate::keys::wrapped::{WrappedMaterial, WrappedWrappingKey};
pub use crate::membership::commands::add_member::*;
pub use crate::membership::commands::admit_member::*;
pub use crate::membership::commands::change_member::*;
pub use crate::membership::commands::invite_member::*;
pub use crate::membership::commands::revoke_certificate::*;
pub use crate::membership::commands::settle_member::*;
pub use crate::restore::commands::confirm_restore::*;
pub use crate::seal::commands::advance_renewal::*;
pub use crate::seal::commands::complete_recovery::*;
pub use crate::seal::commands::complete_unseal::*;
pub use crate::seal::commands::end_renewal::*;
pub use crate::seal::commands::initialize_seal::*;
pub use crate::seal::commands::prove_share::*;
pub use crate::seal::commands::readmit_member::*;
pub use crate::seal::commands::record_share::*;
pub use crate::seal::commands::seal::*;
pub use crate::seal::commands::stage_renewal::*;
pub use crate::seal::commands::start_renewal::*;
pub use crate::seal::commands::stop_recovery::*;
pub use crate::time::commands::accept_time::*;
pub use crate::time::commands::settle_time::*;
pub use conclave_formats::Algorithm;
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
