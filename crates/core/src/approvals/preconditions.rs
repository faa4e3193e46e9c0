//! Conditions that a handler checks before it proposes a command, and that can stop holding while the request waits.
//!
//! Some bind only one protocol: transit obeys `deletion_allowed`, and the native API does not. A command does not name its
//! protocol, so one rule covers all: a condition that held when the request was made must still hold.

use super::request_record::ApprovalRecord;
use crate::feature_levels;
use crate::ids::InstanceId;
use crate::keys::model::KeyRecord;
use crate::machine::command::{
    AliasRelease, Command, CreateKey, DeleteKey, KeyPairPart, RotateKey, never_waits,
};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{PreconditionProblem, Refusal};
use crate::membership::targets;
use crate::mutants::Mutant;
use crate::state::State;

/// Refuses a request if a condition has stopped holding.
pub(crate) fn check(step: &ApplyContext, record: &ApprovalRecord) -> Result<(), Refusal> {
    let command = record.command();
    let Some(problem) = unmet(step, &command) else { return Ok(()) };

    // A request from an earlier feature level has no `unmet`, but an unchanged key shows what held at the time.
    let at_request = record.unmet.clone().or_else(|| {
        let Command::DeleteKey(deletion) = &command else { return None };
        let key =
            step.read().key(deletion.key).filter(|key| key.changed_at <= record.requested_index)?;
        of_deletion(&key, deletion, record.requested_at_ms)
    });
    if at_request.as_ref() == Some(&problem) { Ok(()) } else { Err(Refusal::Precondition(problem)) }
}

/// Returns the condition that the command does not meet now.
pub(super) fn unmet(step: &ApplyContext, command: &Command) -> Option<PreconditionProblem> {
    if step.machine.feature_level() < feature_levels::RECHECKS || Mutant::TrustsOldChecks.active() {
        return None;
    }

    let state = step.read();
    match command {
        Command::DeleteKey(deletion) => {
            of_deletion(&state.key(deletion.key)?, deletion, step.now_ms)
        }
        Command::CreateKey(creation) => {
            of_plain_import(&state, is_plain_key(creation).then_some(creation.instance)?)
        }
        Command::RotateKey(rotation) => {
            let key = is_plain_version(rotation).then_some(rotation.key)?;
            of_plain_import(&state, state.key(key)?.instance)
        }
        Command::StartRenewal(renewal) => {
            let fits = state.seal()?.can_exclude(&renewal.shares.as_ref()?.excluded);
            (!fits).then_some(PreconditionProblem::ExcludedShares)
        }
        Command::ChangeMember(change) => targets::check_in_state(&state, change).err(),
        Command::ChangeSites(change) => targets::check_in_state(&state, change).err(),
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
        | Command::ClearClaim(_)
        | Command::CloseInstance(_)
        | Command::ConfigureKey(_)
        | Command::ConfirmRestore(_)
        | Command::CreateImportParams(_)
        | Command::CreateInstance(_)
        | Command::CreatePrincipal(_)
        | Command::CreateRing(_)
        | Command::CreateToken(_)
        | Command::DeleteInstance(_)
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
        | Command::PutAccessDocument(_)
        | Command::RegisterResource(_)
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
        | Command::SetAlias(_)
        | Command::SetApprovalPolicy(_)
        | Command::SetCacheAge(_)
        | Command::SetCertificate(_)
        | Command::SetDeletionFloor(_)
        | Command::SetGroupMember(_)
        | Command::SetHomeRing(_)
        | Command::SetInstancePolicy(_)
        | Command::SetKeyExpiry(_)
        | Command::SetKeyPolicy(_)
        | Command::SetMail(_)
        | Command::SetMessageFormat(_)
        | Command::SetPublication(_)
        | Command::SetQuota(_)
        | Command::SetRingDefaults(_)
        | Command::SetSuspension(_)
        | Command::SetVersionEnabled(_)
        | Command::SetVersionLimit(_)
        | Command::SyncKey(_)
        | Command::TakeImportParams(_)
        | Command::TrimKey(_)
        | Command::UnbindRole(_)
        | Command::UnregisterResource(_)
        | Command::UpdateKey(_)
        | Command::UpdateObject(_)
        | Command::UseKey(_)
        | never_waits!() => None,
    }
}

fn of_deletion(key: &KeyRecord, deletion: &DeleteKey, at_ms: u64) -> Option<PreconditionProblem> {
    if key.is_active_object(at_ms) {
        return Some(PreconditionProblem::ObjectActive);
    }

    // Every deletion through transit frees the key's name.
    let is_forbidden =
        deletion.aliases == Some(AliasRelease::Free) && !key.transit?.deletion_allowed;
    is_forbidden.then_some(PreconditionProblem::DeletionForbidden)
}

fn of_plain_import(state: &State<'_>, instance: InstanceId) -> Option<PreconditionProblem> {
    let admission = state.instance(instance)?.rules?.admission?;
    admission.no_plain_imports.then_some(PreconditionProblem::PlainImport)
}

fn is_plain_key(creation: &CreateKey) -> bool {
    creation.origin.is_some_and(|origin| origin.imported)
        && creation.options.as_ref().is_none_or(|options| {
            options.wrapped_import.is_none()
                && options.awaits_import.is_none()
                && options.public_only.is_none()
        })
}

fn is_plain_version(rotation: &RotateKey) -> bool {
    rotation.imported == Some(true)
        && rotation.wrapped_import.is_none()
        && !matches!(rotation.part, Some(KeyPairPart::Public(_)))
}
