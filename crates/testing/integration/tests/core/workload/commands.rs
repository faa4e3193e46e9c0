//! The generator of each command.

use super::Workload;
use conclave_core::machine::command::{Command, CommandKind};
use conclave_core::machine::entry::Caller;

/// Returns a command that suits the state of the cluster, and its caller.
type Generator = fn(&mut Workload) -> (Caller, Command);

pub(super) struct Row {
    /// How often the command is drawn, relative to the others.
    pub(super) weight: u64,
    pub(super) generate: Generator,
}

pub(super) fn row(kind: CommandKind) -> Row {
    use CommandKind as K;
    let (weight, generate): (u64, Generator) = match kind {
        // Keys.
        K::CreateKey => (22, Workload::create_key),
        K::RotateKey => (40, Workload::rotate_key),
        K::EnableKey => (14, Workload::enable_key),
        K::DisableKey => (8, Workload::disable_key),
        K::UpdateKey => (8, Workload::update_key),
        K::ScheduledRotation => (4, Workload::scheduled_rotation),
        K::SetVersionEnabled => (12, Workload::set_version_enabled),
        K::DeleteKey => (14, Workload::delete_key),
        K::CancelDeletion => (5, Workload::cancel_deletion),
        K::DeleteNow => (8, Workload::delete_now),
        K::RestoreKey => (6, Workload::restore_key),
        K::PurgeKey => (6, Workload::purge_key),
        K::SetAlias => (10, Workload::set_alias),
        K::SetKeyPolicy => (55, Workload::set_key_policy),
        K::SetKeyExpiry => (10, Workload::set_key_expiry),
        K::SetVersionLimit => (8, Workload::set_version_limit),
        K::SetPublication => (8, Workload::set_publication),
        K::SetCacheAge => (8, Workload::set_cache_age),
        K::UpdateObject => (22, Workload::update_object),
        K::SetCertificate => (8, Workload::set_certificate),
        K::LockKeyExport => (8, Workload::lock_key_export),
        K::ReplaceKey => (4, Workload::replace_key),
        K::TrimKey => (25, Workload::trim_key),
        K::RegisterResource => (4, Workload::register_resource),
        K::UnregisterResource => (6, Workload::unregister_resource),
        K::UseKey => (5, Workload::use_key),
        K::ReserveUses => (12, Workload::reserve_uses),
        K::RotateAtLimit => (10, Workload::rotate_at_limit),
        K::CountUses => (2, Workload::count_uses),
        K::SyncKey => (2, Workload::sync_key),
        // Instances.
        K::CreateInstance => (3, Workload::create_instance),
        K::SetInstancePolicy => (7, Workload::set_instance_policy),
        K::DeleteInstance => (2, Workload::delete_instance),
        K::CloseInstance => (2, Workload::close_instance),
        K::ReopenInstance => (4, Workload::reopen_instance),
        K::SetDeletionFloor => (1, Workload::set_deletion_floor),
        K::SetQuota => (2, Workload::set_quota),
        K::CreateRing => (3, Workload::create_ring),
        K::DeleteRing => (2, Workload::delete_ring),
        K::CreateImportParams => (2, Workload::create_import_params),
        K::TakeImportParams => (2, Workload::take_import_params),
        // Approvals.
        K::SetApprovalPolicy => (14, Workload::set_approval_policy),
        K::Approve => (4, Workload::approve),
        K::RejectApproval => (2, Workload::reject_approval),
        K::WithdrawApproval => (2, Workload::withdraw_approval),
        K::AcceptApprovers => (2, Workload::accept_approvers),
        // Access.
        K::CreatePrincipal => (3, Workload::create_principal),
        K::DisablePrincipal => (1, Workload::disable_principal),
        K::SetGroupMember => (2, Workload::set_group_member),
        K::SetHomeRing => (3, Workload::set_home_ring),
        K::CreateToken => (4, Workload::create_token),
        K::RevokeToken => (1, Workload::revoke_token),
        K::RenewToken => (2, Workload::renew_token),
        K::SignIn => (2, Workload::sign_in),
        K::SignOut => (2, Workload::sign_out),
        K::BindRole => (5, Workload::bind_role),
        K::UnbindRole => (2, Workload::unbind_role),
        K::PutAccessDocument => (6, Workload::put_access_document),
        K::RemoveAccessDocument => (2, Workload::remove_access_document),
        K::RetireGrant => (3, Workload::retire_grant),
        K::AddCredential => (2, Workload::add_credential),
        K::RevokeCredential => (1, Workload::revoke_credential),
        K::AddIssuer => (2, Workload::add_issuer),
        K::RemoveIssuer => (1, Workload::remove_issuer),
        K::SetMail => (2, Workload::set_mail),
        K::AddSubscription => (2, Workload::add_subscription),
        K::RemoveSubscription => (1, Workload::remove_subscription),
        // The seal. The later steps of a ceremony follow from its first.
        K::InitializeSeal => (1, Workload::initialize_seal),
        K::RecordShare => (1, Workload::record_share),
        K::CompleteUnseal => (1, Workload::complete_unseal),
        K::Seal => (1, Workload::seal),
        K::ProveShare => (3, Workload::prove_share),
        K::StartRenewal => (2, Workload::start_renewal),
        K::StageRenewal => (1, Workload::stage_renewal),
        K::EndRenewal => (1, Workload::end_renewal),
        K::AdvanceRenewal => (1, Workload::advance_renewal),
        K::StopRecovery => (1, Workload::stop_recovery),
        K::CompleteRecovery => (1, Workload::complete_recovery),
        K::DisableAutoUnseal => (1, Workload::disable_auto_unseal),
        K::RecordAutoUnseal => (1, Workload::record_auto_unseal),
        // Members and housekeeping.
        K::AddMember => (1, Workload::add_member),
        K::SettleMember => (2, Workload::settle_member),
        K::InviteMember => (2, Workload::invite_member),
        K::AdmitMember => (2, Workload::admit_member),
        K::ChangeMember => (1, Workload::change_member),
        K::RevokeCertificate => (1, Workload::revoke_certificate),
        K::ReadmitMember => (1, Workload::readmit_member),
        K::Tick => (4, Workload::tick),
        K::AcceptTime => (1, Workload::accept_time),
        K::SettleTime => (1, Workload::settle_time),
        K::RaiseFeatureLevel => (1, Workload::raise_feature_level),
        K::ScheduleBackups => (1, Workload::schedule_backups),
        K::ChangeSites => (2, Workload::change_sites),
        K::NoteBackup => (1, Workload::note_backup),
        K::ConfirmRestore => (1, Workload::confirm_restore),
        K::AnchorAudit => (1, Workload::anchor_audit),
        K::NoteDeliveries => (1, Workload::note_deliveries),
        K::TellAlarms => (1, Workload::tell_alarms),
        K::AnnounceDeadlines => (1, Workload::announce_deadlines),
        K::AttestErasure => (5, Workload::attest_erasure),
        K::DropHistory => (2, Workload::drop_history),
    };
    Row { weight, generate }
}
