//! Recognizes a call that repeats an earlier one, so that it opens no second approval request.
//!
//! Two calls are the same if their commands differ only in what the node has generated, and in an expiry that the client has
//! computed from the same duration. Imported material must be equal. It is bound to a generated ID, so the node compares it
//! with that of the [`candidates`], and proposes the earlier command again.

use super::request_record::{ApprovalRecord, ApprovalState};
use super::request_state::derive_id;
use super::unchanged;
use crate::access::{self, Authenticated};
use crate::codec::canonical_hash::CanonicalHasher;
use crate::events::model::NotificationDestination;
use crate::ids::{ApprovalId, PrincipalId, RequestId};
use crate::machine::command::{
    AddSubscription, Algorithm, ChangeSites, Command, CreateKey, NewExpiry, WrappedMaterial,
    never_waits,
};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Outcome};
use crate::seal::rewrap;
use crate::state::State;
use crate::time::EntryTime;
use crate::{codec, feature_levels, keys, limits};
use uuid::Uuid;

/// How far two measurements of one duration may differ. The time that a call takes to reach the leader varies.
const JITTER_MS: u64 = 10_000;

/// A generated secret of at least this size is one half of a key pair, and no other half can stand in for it.
const KEY_PAIR_BYTES: usize = 256;

/// Returns the stored commands that `command` repeats if it has the same imported material.
pub fn candidates(
    state: &State<'_>,
    principal: PrincipalId,
    command: &Command,
    now: EntryTime,
) -> Vec<Command> {
    let is_candidate = |request: &&ApprovalRecord| {
        request.takes_votes(state, now.approvals_ms()) || uncollected(state, request).is_some()
    };
    let matching = |request: &ApprovalRecord| {
        let earlier = rewrap::command_of(state, request);
        let mut command = command.clone();
        if let (Command::CreateKey(new), Command::CreateKey(old)) = (&mut command, &earlier) {
            new.material.clone_from(&old.material);
        }
        if let (Command::RotateKey(new), Command::RotateKey(old)) = (&mut command, &earlier) {
            new.material.clone_from(&old.material);
        }
        is_same_call(state, request, command, now.at_ms).then_some(earlier)
    };

    let requests = state.approvals_of(principal);
    let of_kind = requests.iter().filter(|request| request.name == command.name());
    of_kind.filter(is_candidate).filter_map(matching).collect()
}

/// Whether the log entry at `index` has opened the request `id`, and not found an earlier one. `request` is the entry's
/// [recorded request ID](crate::machine::entry::Proposal::recorded_request).
pub fn was_opened_by(id: ApprovalId, index: u64, request: RequestId) -> bool {
    // The first six bytes are the time.
    id.bytes()[6..] == derive_id(0, index, request).bytes()[6..]
}

/// Whether an open request stands for the command with this name and encoding.
pub(super) fn is_request_for(
    step: &ApplyContext,
    request: &ApprovalRecord,
    name: &str,
    encoded: &[u8],
) -> bool {
    if step.machine.feature_level() < feature_levels::REPEATED_CALLS {
        return request.command == encoded;
    }

    let state = step.read();
    let is_same = |command| is_same_call(&state, request, command, step.now_ms);
    request.name == name
        && (request.command == encoded || codec::decode(encoded).is_ok_and(is_same))
        // Otherwise the request would fail at its last approval.
        && access::is_unrevoked(&state, request.requested_by, &request.credential)
}

/// Returns the response to a permitted command that would wait, if the state already is as the caller wants it.
pub(crate) fn already_done(
    step: &mut ApplyContext,
    who: &Authenticated,
    command: &Command,
) -> Option<Effect> {
    if step.machine.feature_level() < feature_levels::REPEATED_CALLS
        || matches!(
            command,
            Command::UseKey(_) | Command::ChangeKeys(_) | Command::ApplyManifest(_)
        )
    {
        return None;
    }

    unchanged::effect(step, who, command).or_else(|| executed_before(step, who, command))
}

/// Returns the command with the ID of the earlier key or grant that it was answered with, for its audit record.
pub(crate) fn as_answered(command: &Command, outcome: &Outcome) -> Option<Command> {
    let Outcome::Done(effect) = outcome else { return None };
    let mut answered = None;
    if let (Command::CreateKey(create), Effect::Key { key, .. }) = (command, effect)
        && *key != create.key
    {
        answered = Some(Command::CreateKey(CreateKey { key: *key, ..create.clone() }));
    }
    if let (Command::PutAccessDocument(put), Effect::Binding(id)) = (command, effect)
        && *id != put.document.id.id
    {
        let mut put = put.clone();
        put.document.id.id = *id;
        answered = Some(Command::PutAccessDocument(put));
    }
    answered
}

fn executed_before(
    step: &mut ApplyContext,
    who: &Authenticated,
    command: &Command,
) -> Option<Effect> {
    let mut requests = step.read().approvals_of(step.principal);
    requests.retain(|request| {
        request.name == command.name()
            && matches!(request.state, ApprovalState::Executed { .. })
            && is_same_call(&step.read(), request, command.clone(), step.now_ms)
    });

    for request in requests {
        if let Some(effect) = uncollected(&step.read(), &request) {
            let collected_at_ms = Some(step.now_ms);
            step.state.put_approval(&ApprovalRecord { collected_at_ms, ..request });
            return Some(effect);
        }
        if has_recent_expiry(&request, step.now_ms)
            && let Some(effect) = unchanged::effect(step, who, &request.command())
        {
            return Some(effect);
        }
    }
    None
}

/// Returns the key or grant without a name that a request has created, unless the requester may already know its ID. Only one
/// call gets it, because a caller may want several equal objects.
fn uncollected(state: &State<'_>, request: &ApprovalRecord) -> Option<Effect> {
    let is_executed = matches!(request.state, ApprovalState::Executed { .. });
    if !is_executed || request.collected_at_ms.is_some() || request.needs(state).is_empty() {
        return None;
    }

    match request.command() {
        Command::CreateKey(create) => {
            let key = state.key(create.key)?;
            let is_untouched = key.revision == 1 && state.last_use(key.id).is_none();
            (key.aliases.is_empty() && is_untouched).then(|| keys::effect(&key))
        }
        Command::PutAccessDocument(put) => {
            let id = Some(put.document.id).filter(|id| id.is_random())?;
            let stored = state.access_document(&state.key(put.key)?, id)?;
            Some(Effect::Binding(stored.document.id.id))
        }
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
        | Command::ConfigureKey(_)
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
        | Command::RotateKey(_)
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
        | Command::StartRenewal(_)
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

/// Whether the request sets an expiry, and is so recent that asking for the same duration again is not meant as an extension.
fn has_recent_expiry(request: &ApprovalRecord, now_ms: u64) -> bool {
    expiry_ms(&mut request.command()).is_some_and(|end_ms| {
        let duration_ms = end_ms.saturating_sub(request.requested_at_ms);
        now_ms.saturating_sub(request.requested_at_ms) <= limits::HOUR_MS.min(duration_ms / 10)
    })
}

fn is_same_call(
    state: &State<'_>,
    request: &ApprovalRecord,
    mut command: Command,
    now_ms: u64,
) -> bool {
    let mut earlier = rewrap::command_of(state, request);
    if let Some((old_ms, new_ms)) = earlier.accepted_jump_ms().zip(command.accepted_jump_ms())
        && old_ms.abs_diff(*new_ms) <= JITTER_MS
    {
        *new_ms = *old_ms;
    }

    if let Some((old_ms, new_ms)) = expiry_ms(&mut earlier).zip(expiry_ms(&mut command)) {
        let elapsed_ms = now_ms.saturating_sub(request.requested_at_ms);
        let shift_ms = new_ms.checked_sub(*old_ms);
        let has_same_duration = shift_ms.is_some_and(|ms| ms.abs_diff(elapsed_ms) <= JITTER_MS);
        if has_same_duration && *old_ms > now_ms {
            *new_ms = *old_ms;
        }
    }

    without_generated(earlier) == without_generated(command)
}

impl Command {
    /// Returns the jump of the wall clocks that this command accepts.
    pub(super) fn accepted_jump_ms(&mut self) -> Option<&mut u64> {
        if let Self::AcceptTime(accept) = self {
            return Some(&mut accept.ahead_ms);
        }
        let Self::ConfirmRestore(confirm) = self else { return None };
        confirm.ahead_ms.as_mut()
    }
}

/// Returns the expiry in a command, which a user can give relative to the present.
fn expiry_ms(command: &mut Command) -> Option<&mut u64> {
    match command {
        Command::BindRole(bind) => bind.until_ms.as_mut(),
        Command::CreateKey(create) => create.expires_at_ms.as_mut(),
        Command::SetKeyExpiry(change) => change.expires_at_ms.as_mut(),
        Command::ConfigureKey(configure) => {
            let Some(NewExpiry::At(at_ms)) = &mut configure.expiry else { return None };
            Some(at_ms)
        }
        Command::RotateKey(rotate) => rotate.terms.as_mut()?.expires_at_ms.as_mut(),
        Command::AcceptApprovers(_)
        | Command::AcceptTime(_)
        | Command::AcknowledgeDeletions(_)
        | Command::RecordDestroyedDisk(_)
        | Command::AddCredential(_)
        | Command::AddIssuer(_)
        | Command::AddMember(_)
        | Command::AddSubscription(_)
        | Command::ApplyManifest(_)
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
        | Command::SetKeyPolicy(_)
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
        | Command::UnregisterResource(_)
        | Command::UpdateKey(_)
        | Command::UpdateObject(_)
        | Command::UseKey(_)
        | never_waits!() => None,
    }
}

/// Blanks the fields that differ each time that a node prepares the same call.
fn without_generated(mut command: Command) -> Command {
    const BLANK: WrappedMaterial = WrappedMaterial { generation: 0, wrapped: Vec::new() };

    match &mut command {
        Command::CreateKey(create) => {
            create.key.0 = Uuid::nil();
            let options = create.options.get_or_insert_default();
            options.wrapped_import = None;
            if let Some(policy) = &mut options.access_policy {
                policy.id.id = Uuid::nil();
            }

            let is_imported = create.origin.is_some_and(|origin| origin.imported);
            if is_imported && options.awaits_import.is_none() {
                return command;
            }
            if create.algorithm != Algorithm::Secret {
                create.material = BLANK;
            } else if create.material.wrapped.len() < KEY_PAIR_BYTES {
                // The length of a random secret appears nowhere else.
                create.material.wrapped.fill(0);
            }
        }
        Command::RotateKey(rotate) if rotate.imported == Some(true) => rotate.wrapped_import = None,
        Command::RotateKey(rotate) => rotate.material = BLANK,
        Command::CreateToken(create) => {
            create.token.0 = Uuid::nil();
            create.hash = [0; 32];
            // The time that is left until a date shrinks.
            create.ttl_ms = create.until_ms.map_or(create.ttl_ms, |_| 0);
            if let Some(access_key) = &mut create.access_key {
                access_key.secret = BLANK;
            }
        }
        Command::InviteMember(invite)
        | Command::ChangeSites(ChangeSites::InviteWitness(invite)) => {
            invite.hash = [0; 32];
        }
        Command::PutAccessDocument(put) if put.document.id.is_random() => {
            put.document.id.id = Uuid::nil();
        }
        Command::BindRole(bind) => bind.id = Uuid::nil(),
        Command::CreatePrincipal(create) => create.id.0 = Uuid::nil(),
        Command::CreateInstance(create) => create.id.0 = Uuid::nil(),
        Command::OnboardPrincipal(onboard) => onboard.seed = Uuid::nil(),
        Command::OnboardTeam(team) => team.people.iter_mut().for_each(|it| it.seed = Uuid::nil()),
        Command::CreateRing(create) => create.id.0 = Uuid::nil(),
        // Nothing here shows whether the URL of a webhook is the same.
        Command::ApplyManifest(manifest) if manifest.parts.iter().any(has_webhook) => {}
        // The parts refer to each other's IDs. They follow from the manifest and from what it touches, which voids a request
        // if it changes.
        Command::ApplyManifest(manifest) => {
            let mut form = CanonicalHasher::new("conclave repeated manifest v1");
            for part in manifest.parts.drain(..) {
                form.text(part.name());
            }
            manifest.digest = form.bytes(&manifest.digest).finish();
        }
        Command::ChangeSites(_)
        | Command::PutAccessDocument(_)
        | Command::AcceptApprovers(_)
        | Command::AcceptTime(_)
        | Command::AcknowledgeDeletions(_)
        | Command::RecordDestroyedDisk(_)
        | Command::AddCredential(_)
        | Command::AddIssuer(_)
        | Command::AddMember(_)
        | Command::AddSubscription(_)
        | Command::CancelDeletion(_)
        | Command::ChangeKeys(_)
        | Command::ChangeMember(_)
        | Command::ClearClaim(_)
        | Command::CloseInstance(_)
        | Command::ConfigureKey(_)
        | Command::ConfirmRestore(_)
        | Command::CreateImportParams(_)
        | Command::DeleteInstance(_)
        | Command::DeleteKey(_)
        | Command::DeleteNow(_)
        | Command::DeleteRing(_)
        | Command::DisableAutoUnseal(_)
        | Command::DisableKey(_)
        | Command::DisablePrincipal(_)
        | Command::EnableKey(_)
        | Command::EndRenewal(_)
        | Command::LockKeyExport(_)
        | Command::PurgeKey(_)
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
        | Command::StartRenewal(_)
        | Command::SyncKey(_)
        | Command::TakeImportParams(_)
        | Command::TrimKey(_)
        | Command::UnbindRole(_)
        | Command::UnregisterResource(_)
        | Command::UpdateKey(_)
        | Command::UpdateObject(_)
        | Command::UseKey(_)
        | never_waits!() => {}
    }
    command
}

fn has_webhook(part: &Command) -> bool {
    matches!(
        part,
        Command::AddSubscription(AddSubscription {
            to: NotificationDestination::Webhook { .. },
            ..
        })
    )
}
