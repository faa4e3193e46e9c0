//! Human-readable descriptions of commands, for the people who approve or sign them.
//!
//! Nodes and offline verifiers use the same description and differ only in their [`NameResolver`]. Every pattern in this
//! folder names all fields of its command, so a new command or field does not compile until it is described.

mod access;
mod cluster;
mod format_values;
mod instances;
mod irreversible;
mod keys;

pub use irreversible::irreversible_effects;

use crate::ids::{InstanceId, KeyId, PrincipalId, RingId};
use crate::machine::command::*;
use format_values::quoted;

/// Resolves ids to names in command descriptions. The defaults print ids, as an offline verifier must.
pub trait NameResolver {
    /// Formats a time given in milliseconds since the Unix epoch.
    fn time(&self, at_ms: u64) -> String;

    /// Names a key, without the word "key".
    fn key(&self, id: KeyId) -> String {
        id.to_string()
    }

    /// Names an instance, without the word "instance".
    fn instance(&self, id: InstanceId) -> String {
        id.to_string()
    }

    /// Names a key ring, without the words "key ring".
    fn ring(&self, id: RingId) -> String {
        id.to_string()
    }

    /// Names a principal.
    fn principal(&self, id: PrincipalId) -> String {
        id.to_string()
    }
}

/// Describes a command with all parameters that affect what it does, as an imperative phrase in lower case.
///
/// Free text appears in double quotes. Wrapped material and hashes of secrets are left out.
pub fn describe(command: &Command, names: &dyn NameResolver) -> String {
    let words = CommandDescriber(names);
    match command {
        Command::CreateKey(command) => words.create_key(command),
        Command::RotateKey(command) => words.rotate_key(command),
        Command::EnableKey(EnableKey { key }) => format!("enable {}", words.key(key)),
        Command::DisableKey(DisableKey { key }) => format!("disable {}", words.key(key)),
        Command::UpdateKey(command) => words.update_key(command),
        Command::SetVersionEnabled(command) => words.set_version_enabled(command),
        Command::DeleteKey(command) => words.delete_key(command),
        Command::TrimKey(command) => words.trim_key(command),
        Command::SetKeyExpiry(command) => words.set_key_expiry(command),
        Command::SetVersionLimit(command) => words.set_version_limit(command),
        Command::SetPublication(command) => words.set_publication(command),
            Command::SetCacheAge(command) => words.set_cache_age(command),
            Command::UpdateObject(command) => words.update_object(command),
        Command::SetCertificate(command) => words.set_certificate(command),
        Command::LockKeyExport(LockKeyExport { key }) => format!("lock {} against export", words.key(key)),
        Command::ReplaceKey(command) => words.replace_key(command),
        Command::CancelDeletion(command) => words.cancel_deletion(command),
        Command::DeleteNow(command) => words.delete_now(command),
        Command::RestoreKey(RestoreKey { key }) => format!("restore {}", words.key(key)),
        Command::SyncKey(command) => words.sync_key(command),
        Command::PurgeKey(PurgeKey { key }) => format!("purge {}", words.key(key)),
        Command::SetAlias(command) => words.set_alias(command),
        Command::SetKeyPolicy(command) => words.set_key_policy(command),
        Command::RegisterResource(command) => words.register_resource(command),
        Command::UnregisterResource(command) => words.unregister_resource(command),
        Command::UseKey(UseKey { key, purpose }) => purpose.describe(&words.key(key)),
        Command::CreateImportParams(command) => words.create_import_params(command),
        Command::TakeImportParams(command) => words.take_import_params(command),

        Command::CreateInstance(command) => words.create_instance(command),
        Command::SetInstancePolicy(command) => words.set_instance_policy(command),
        Command::SetQuota(command) => words.set_quota(command),
        Command::CloseInstance(command) => words.close_instance(command),
        Command::ReopenInstance(command) => words.reopen_instance(command),
        Command::DeleteInstance(command) => words.delete_instance(command),
        Command::CreateRing(command) => words.create_ring(command),
        Command::DeleteRing(command) => words.delete_ring(command),
        Command::SetDeletionFloor(command) => words.set_deletion_floor(command),
        Command::SetApprovalPolicy(command) => words.set_approval_policy(command),
        Command::AcceptApprovers(command) => words.accept_approvers(command),

        Command::CreatePrincipal(command) => words.create_principal(command),
        Command::DisablePrincipal(command) => words.disable_principal(command),
        Command::SetMail(command) => words.set_mail(command),
        Command::SetGroupMember(command) => words.set_group_member(command),
        Command::SetHomeRing(command) => words.set_home_ring(command),
        Command::CreateToken(command) => words.create_token(command),
        Command::RevokeToken(RevokeToken { token }) => format!("revoke the token {token}"),
        Command::AddCredential(command) => words.add_credential(command),
        Command::RevokeCredential(command) => words.revoke_credential(command),
        Command::AddIssuer(AddIssuer { issuer }) => format_values::issuer(issuer),
        Command::RemoveIssuer(command) => words.remove_issuer(command),
        Command::BindRole(command) => words.bind_role(command),
        Command::UnbindRole(command) => words.unbind_role(command),
        Command::PutAccessDocument(command) => words.put_access_document(command),
        Command::RemoveAccessDocument(command) => words.remove_access_document(command),
        Command::AddSubscription(command) => words.add_subscription(command),
        Command::RemoveSubscription(command) => words.remove_subscription(command),

        Command::Seal(Seal) => "seal the cluster".to_owned(),
        Command::DisableAutoUnseal(_) => {
            "disable auto-unseal: custodians will have to unseal restarted nodes".to_owned()
        }
        Command::StartRenewal(command) => words.start_renewal(command),
        Command::EndRenewal(command) => words.end_renewal(command),
        Command::AddMember(command) => words.add_member(command),
        Command::InviteMember(command) => words.invite_member(command),
        Command::ChangeMember(command) => words.change_member(command),
        Command::RevokeCertificate(command) => words.revoke_certificate(command),
        Command::AcceptTime(command) => words.accept_time(command),
        Command::ConfirmRestore(ConfirmRestore) => {
            "confirm the restore: destroyed keys and closed instances will be purged when their windows expire".to_owned()
        }
        Command::ScheduleBackups(command) => words.schedule_backups(command),
Command::ChangeSites(command) => words.change_sites(command),

        // No approval policy can cover these: they come from the cluster or from custodians, or need no role.
        Command::InitializeSeal(_)
        | Command::RecordShare(_)
        | Command::CompleteUnseal(_)
        | Command::Tick(_)
        | Command::ScheduledRotation(_)
        | Command::RaiseFeatureLevel(_)
        | Command::Approve(_)
        | Command::RejectApproval(_)
        | Command::WithdrawApproval(_)
        | Command::RenewToken(_)
        | Command::SettleMember(_)
        | Command::AdmitMember(_)
        | Command::ReadmitMember(_)
        | Command::RecordAutoUnseal(_)
        | Command::SettleTime(_)
        | Command::AnchorAudit(_)
        | Command::CountUses(_)
        | Command::NoteBackup(_)
        | Command::AttestErasure(_)
        | Command::DropHistory(_)
        | Command::NoteDeliveries(_)
        | Command::AnnounceDeadlines(_)
        | Command::TellAlarms(_)
        | Command::SignIn(_)
        | Command::SignOut(_)
        | Command::RetireGrant(_)
        | Command::ProveShare(_)
        | Command::StageRenewal(_)
        | Command::AdvanceRenewal(_)
        | Command::StopRecovery(_)
        | Command::CompleteRecovery(_)
        | Command::ReserveUses(_)
        | Command::RotateAtLimit(_) => format!("run {command}, which never needs approvals"),
    }
}

/// Builds the phrases of a command description from [`NameResolver`].
struct CommandDescriber<'a>(&'a dyn NameResolver);

impl CommandDescriber<'_> {
    fn key(&self, id: &KeyId) -> String {
        format!("key {}", self.0.key(*id))
    }

    fn instance(&self, id: &InstanceId) -> String {
        format!("instance {}", self.0.instance(*id))
    }

    fn principal(&self, id: &PrincipalId) -> String {
        format!("the principal {}", self.0.principal(*id))
    }

    fn scope(&self, scope: &Scope) -> String {
        match scope {
            Scope::Cluster => "the cluster".to_owned(),
            Scope::Instance(id) => self.instance(id),
            Scope::Ring(instance, ring) => {
                format!("key ring {} of {}", self.0.ring(*ring), self.instance(instance))
            }
            Scope::Key(id) => self.key(id),
        }
    }

    fn subject(&self, subject: &Subject) -> String {
        match subject {
            Subject::Principal(id) => self.principal(id),
            Subject::Group(group) => format!("the group {}", quoted(group)),
        }
    }
}
