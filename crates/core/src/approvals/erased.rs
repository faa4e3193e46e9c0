//! Decides which approval requests are erased with their key.

use super::request_record::{ApprovalRecord, ApprovalState};
use crate::access::grant::Scope;
use crate::machine::command::{Command, never_waits};
use crate::state::State;

/// Whether an approval request goes with its key: it holds the key's material or metadata, or is dropped history.
pub(crate) fn is_erased(state: &State<'_>, request: &ApprovalRecord) -> bool {
    let command = request.command();
    if let Command::ApplyManifest(manifest) = &command {
        let is_purged = |part: &Command| {
            let target = part.key().map_or_else(|| part.scope(state), Scope::Key);
            matches!(target, Scope::Key(id) if state.tombstone(id.0).is_some())
        };
        return manifest.parts.iter().any(is_purged);
    }

    let key = match (command.key(), request.scope) {
        (Some(key), _) | (None, Scope::Key(key)) => key,
        (None, _) => return false,
    };
    let (version, has_metadata) = match &command {
        Command::CreateKey(create) => (Some(create.first_version()), true),
        Command::RotateKey(rotate) => (Some(rotate.version), false),
        Command::SetKeyPolicy(set) => (None, set.extras.is_some()),
        Command::ConfigureKey(configure) => (None, configure.metadata().is_some()),
        Command::UpdateKey(_)
        | Command::PutAccessDocument(_)
        | Command::SetAlias(_)
        | Command::UpdateObject(_)
        | Command::SetCertificate(_)
        | Command::RegisterResource(_)
        | Command::UnregisterResource(_) => (None, true),
        Command::AcceptApprovers(_)
        | Command::AcceptTime(_)
        | Command::AcknowledgeDeletions(_)
        | Command::RecordDestroyedDisk(_)
        | Command::AddCredential(_)
        | Command::AddIssuer(_)
        | Command::AddMember(_)
        | Command::AddSubscription(_)
        | Command::ApplyManifest(_)
        | Command::BindRole(_)
        | Command::CancelDeletion(_)
        | Command::ChangeKeys(_)
        | Command::ChangeMember(_)
        | Command::ChangeSites(_)
        | Command::ClearClaim(_)
        | Command::CloseInstance(_)
        | Command::ConfirmRestore(_)
        | Command::CreateImportParams(_)
        | Command::CreateInstance(_)
        | Command::CreatePrincipal(_)
        | Command::CreateRing(_)
        | Command::CreateToken(_)
        | Command::DeleteInstance(_)
        | Command::DeleteKey(_)
        | Command::DeleteNow(_)
        | Command::DeleteRing(_)
        | Command::DisableAutoUnseal(_)
        | Command::DisableKey(_)
        | Command::DisablePrincipal(_)
        | Command::EnableKey(_)
        | Command::EndRenewal(_)
        | Command::InviteMember(_)
        | Command::LockKeyExport(_)
        | Command::OnboardPrincipal(_)
        | Command::OnboardTeam(_)
        | Command::PurgeKey(_)
        | Command::RemoveAccessDocument(_)
        | Command::RemoveIssuer(_)
        | Command::RemoveSubscription(_)
        | Command::ReopenInstance(_)
        | Command::ReplaceKey(_)
        | Command::RestoreKey(_)
        | Command::RevokeCertificate(_)
        | Command::RevokeCredential(_)
        | Command::RevokeToken(_)
        | Command::ScheduleBackups(_)
        | Command::Seal(_)
        | Command::SetApprovalPolicy(_)
        | Command::SetCacheAge(_)
        | Command::SetDeletionFloor(_)
        | Command::SetGroupMember(_)
        | Command::SetHomeRing(_)
        | Command::SetInstancePolicy(_)
        | Command::SetKeyExpiry(_)
        | Command::SetMail(_)
        | Command::SetMessageFormat(_)
        | Command::SetPublication(_)
        | Command::SetQuota(_)
        | Command::SetRingDefaults(_)
        | Command::SetSuspension(_)
        | Command::SetVersionEnabled(_)
        | Command::SetVersionLimit(_)
        | Command::StartRenewal(_)
        | Command::SyncKey(_)
        | Command::TakeImportParams(_)
        | Command::TrimKey(_)
        | Command::UnbindRole(_)
        | Command::UseKey(_)
        | never_waits!() => (None, false),
    };
    let Some(tombstone) = state.tombstone(key.0) else {
        let holder = version.and_then(|version| Some((version, state.key(key)?)));
        return holder
            .is_some_and(|(version, key)| key.is_erased() || version < key.transit().erased_below);
    };
    let is_the_purge = request.state == ApprovalState::Executed { index: tombstone.index };
    version.is_some() || has_metadata || (tombstone.drops_history() && !is_the_purge)
}
