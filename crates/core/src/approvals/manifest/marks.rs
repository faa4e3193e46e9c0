//! Remembers what a manifest must not bring back unnoticed: access that was revoked, and the names of keys that are gone.
//!
//! A mark is stored under a hash, because the object may be erased. Only the names that a manifest has given leave one.

use super::model::Mark;
use crate::access::Authenticated;
use crate::access::grant::Grant;
use crate::approvals::removal;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{InstanceId, PrincipalId};
use crate::machine::command::{BindRole, Command, UnbindRole};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::state::State;
use uuid::Uuid;

/// Access that can be revoked and given again.
pub(crate) enum Access<'a> {
    Binding(&'a Grant),
    /// By the credential's ID.
    Credential(&'a str),
    Membership(PrincipalId, &'a str),
    Issuer(&'a str),
    LoginPrefix(&'a str),
}

impl Access<'_> {
    fn id(&self) -> Uuid {
        let mut form = CanonicalHasher::new("conclave revoked access v1");
        match self {
            Self::Binding(grant) => {
                form.number(0).bytes(&minicbor::to_vec(grant).unwrap_or_default())
            }
            Self::Credential(id) => form.number(1).text(id),
            Self::Membership(member, group) => form.number(2).bytes(member.bytes()).text(group),
            Self::Issuer(name) => form.number(3).text(name),
            Self::LoginPrefix(prefix) => form.number(4).text(prefix),
        }
        .id()
    }

    /// Marks the access as revoked. `instance` is the one that it belongs to.
    pub(crate) fn mark(&self, step: &mut ApplyContext, instance: Option<InstanceId>) {
        put(step, owner(instance), self.id());
    }
}

/// Applies a command, and updates the marks of the access that it gives or revokes.
pub(crate) fn apply(
    step: &mut ApplyContext,
    who: &Authenticated,
    command: &Command,
) -> Result<Effect, Refusal> {
    let changes =
        if step.has_safe_defaults() { changes(&step.read(), command) } else { Vec::new() };
    let owner = if changes.is_empty() { Uuid::nil() } else { owner_of(&step.read(), command) };
    let effect = command.rules().apply(step, who)?;

    for (id, is_revoked) in changes {
        match is_revoked {
            true => put(step, owner, id),
            false => step.state.delete_mark(owner, id),
        }
    }
    Ok(effect)
}

/// Returns the revocation that `command` would undo.
pub fn undone_by(state: &State<'_>, command: &Command) -> Option<Mark> {
    let mut given = changes(state, command).into_iter().filter(|(_, is_revoked)| !is_revoked);
    given.find_map(|(id, _)| state.mark(owner_of(state, command), id))
}

/// Returns when a manifest last gave a key this name. That outlasts the key and its instance.
pub fn of_key_name(state: &State<'_>, instance: &str, alias: &str) -> Option<Mark> {
    let (owner, id) = key_name(instance, alias);
    state.mark(owner, id)
}

pub(super) fn note_key_names(step: &mut ApplyContext, part: &Command) {
    if !matches!(part, Command::CreateKey(_) | Command::SetAlias(_)) {
        return;
    }
    let Some(key) = part.key().and_then(|id| step.read().key(id)) else { return };
    let Some(instance) = step.read().instance(key.instance) else { return };

    let given =
        if let Command::SetAlias(set) = part { vec![set.alias.clone()] } else { key.aliases };
    for alias in &given {
        let (owner, id) = key_name(&instance.name, alias);
        put(step, owner, id);
    }
}

/// Returns the access that a command changes, and whether it takes that away.
fn changes(state: &State<'_>, command: &Command) -> Vec<(Uuid, bool)> {
    let takes_away = || removal::takes_away(state, command);
    let revoked = |access: Access<'_>| takes_away().then(|| (access.id(), true));
    let given = |access: Access<'_>| Some((access.id(), false));

    let change = match command {
        Command::OnboardTeam(team) => {
            let added = team.add_prefixes.iter().map(|it| (Access::LoginPrefix(it).id(), false));
            let removed =
                team.remove_prefixes.iter().map(|it| (Access::LoginPrefix(it).id(), true));
            return added.chain(removed).collect();
        }
        Command::BindRole(BindRole { grant, .. }) => {
            Some((Access::Binding(grant).id(), takes_away()))
        }
        Command::UnbindRole(UnbindRole { grant }) => revoked(Access::Binding(grant)),
        Command::AddCredential(add) => given(Access::Credential(&add.credential.id())),
        Command::RevokeCredential(revoke) => revoked(Access::Credential(&revoke.credential)),
        Command::SetGroupMember(set) if set.member => {
            given(Access::Membership(set.principal, &set.group))
        }
        Command::SetGroupMember(set) => revoked(Access::Membership(set.principal, &set.group)),
        Command::AddIssuer(add) => given(Access::Issuer(&add.issuer.name)),
        Command::RemoveIssuer(remove) => revoked(Access::Issuer(&remove.name)),
        Command::AcceptApprovers(_)
        | Command::AcceptTime(_)
        | Command::AcknowledgeDeletions(_)
        | Command::AddMember(_)
        | Command::AddSubscription(_)
        | Command::AdmitMember(_)
        | Command::AdvanceRenewal(_)
        | Command::AnchorAudit(_)
        | Command::AnnounceDeadlines(_)
        | Command::ApplyManifest(_)
        | Command::Approve(_)
        | Command::AttestErasure(_)
        | Command::CancelDeletion(_)
        | Command::ChangeKeys(_)
        | Command::ChangeMember(_)
        | Command::ChangeSites(_)
        | Command::ClearClaim(_)
        | Command::CloseInstance(_)
        | Command::CompleteRecovery(_)
        | Command::CompleteUnseal(_)
        | Command::ConfigureKey(_)
        | Command::ConfirmRestore(_)
        | Command::ContinueKeyChanges(_)
        | Command::CountUses(_)
        | Command::CreateImportParams(_)
        | Command::CreateInstance(_)
        | Command::CreateKey(_)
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
        | Command::DropHistory(_)
        | Command::EnableKey(_)
        | Command::EndRenewal(_)
        | Command::InitializeSeal(_)
        | Command::InviteMember(_)
        | Command::LockKeyExport(_)
        | Command::NoteBackup(_)
        | Command::NoteDeliveries(_)
        | Command::OnboardPrincipal(_)
        | Command::ProveShare(_)
        | Command::PurgeKey(_)
        | Command::PutAccessDocument(_)
        | Command::RaiseFeatureLevel(_)
        | Command::ReadmitMember(_)
        | Command::RecordAutoUnseal(_)
        | Command::RecordBucket(_)
        | Command::RecordDestroyedDisk(_)
        | Command::RecordShare(_)
        | Command::RegisterResource(_)
        | Command::RejectApproval(_)
        | Command::RemoveAccessDocument(_)
        | Command::RemoveSubscription(_)
        | Command::RenewToken(_)
        | Command::ReopenInstance(_)
        | Command::ReplaceKey(_)
        | Command::ReserveUses(_)
        | Command::RestoreKey(_)
        | Command::RetireGrant(_)
        | Command::RevokeCertificate(_)
        | Command::RevokeToken(_)
        | Command::RotateAtLimit(_)
        | Command::RotateKey(_)
        | Command::ScheduleBackups(_)
        | Command::ScheduledRotation(_)
        | Command::Seal(_)
        | Command::SetAlias(_)
        | Command::SetApprovalPolicy(_)
        | Command::SetCacheAge(_)
        | Command::SetCertificate(_)
        | Command::SetDeletionFloor(_)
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
        | Command::SettleMember(_)
        | Command::SettleTime(_)
        | Command::SignIn(_)
        | Command::SignOut(_)
        | Command::StageRenewal(_)
        | Command::StartRenewal(_)
        | Command::StopRecovery(_)
        | Command::SyncKey(_)
        | Command::TakeImportParams(_)
        | Command::TellAlarms(_)
        | Command::Tick(_)
        | Command::TrimKey(_)
        | Command::UnregisterResource(_)
        | Command::UpdateKey(_)
        | Command::UpdateObject(_)
        | Command::UseKey(_)
        | Command::WithdrawApproval(_) => None,
    };
    change.into_iter().collect()
}

/// Each instance has a limit of its own, so that no team can displace the marks of another.
fn owner(instance: Option<InstanceId>) -> Uuid {
    instance.map(|id| id.0).unwrap_or_default()
}

fn owner_of(state: &State<'_>, command: &Command) -> Uuid {
    owner(state.instance_containing(command.scope(state)))
}

fn key_name(instance: &str, alias: &str) -> (Uuid, Uuid) {
    let mut form = CanonicalHasher::new("conclave key names v1");
    let owner = form.text(instance).id();
    (owner, CanonicalHasher::new("conclave key name v1").text(alias).id())
}

fn put(step: &mut ApplyContext, owner: Uuid, id: Uuid) {
    if step.has_safe_defaults() {
        step.state.put_mark(owner, id, Mark { by: step.principal, at_ms: step.now_ms });
    }
}
