//! The preset `dual-control`: it takes two people to give access or to destroy, and one to stop.
//!
//! A list of actions cannot express that rule, because one action both grants and revokes. The preset therefore judges each
//! command by what it would do to the present state. "Two" stands for the policy's quorum.

mod access;
mod instances;
mod keys;
pub mod objects;

pub use objects::is_on;

use super::policy::ApprovalPreset;
use super::privilege_impact::PrivilegeImpact;
use super::removal;
use crate::access::Authenticated;
use crate::access::roles::Role;
use crate::machine::command::{ChangeSites, Command, MemberChange, never_waits};
use crate::machine::context::ApplyContext;
use crate::mutants::Mutant;

/// Whether the preset is on and requires approval for `command`. `step.key` must be the command's key.
pub(crate) fn takes_two(step: &ApplyContext, who: &Authenticated, command: &Command) -> bool {
    if !step.machine.approvals.as_ref().is_some_and(|policy| policy.is_dual_control()) {
        return false;
    }

    let removes_approver = || removal::takes_two(step, who, command);
    let has_guarded_effect = || has_guarded_effect(step, command);

    match command {
        // Giving access. Even one's own credential can bring an issuer's groups, or undo a revocation.
        Command::AddCredential(_) | Command::AddIssuer(_) | Command::SetHomeRing(_) => true,
        Command::CreatePrincipal(create) => create.certificate.is_some(),
        Command::OnboardPrincipal(onboarding) => onboarding.gives_access(),
        Command::OnboardTeam(team) => team.gives_access(),
        Command::CreateToken(create) => {
            create.principal != step.principal && !Mutant::OneIssuesTokens.active()
        }
        Command::SetGroupMember(set) => set.member || removes_approver(),
        Command::BindRole(bind) => access::widens_binding(step, bind) || removes_approver(),
        Command::PutAccessDocument(put) => access::widens_document(step, who, put),

        // Taking access away.
        Command::DisablePrincipal(_)
        | Command::RevokeToken(_)
        | Command::RevokeCredential(_)
        | Command::RemoveIssuer(_)
        | Command::UnbindRole(_) => removes_approver(),

        // Destroying, or bringing a destruction closer. An expiry is permanent once it is reached.
        Command::DeleteKey(_)
        | Command::DeleteNow(_)
        | Command::PurgeKey(_)
        | Command::ReplaceKey(_)
        | Command::SetKeyExpiry(_)
        | Command::CloseInstance(_)
        | Command::DeleteInstance(_)
        | Command::AcceptTime(_)
        | Command::ConfirmRestore(_)
        | Command::EndRenewal(_) => true,
        Command::SetDeletionFloor(set) => set.floor_ms < step.machine.deletion_floor_ms,
        Command::ScheduleBackups(set) => step.has_safe_defaults() && set.keeps_less(step),

        Command::LockKeyExport(_) => keys::locks_established_key(step),

        // Undoing a stop.
        Command::SetSuspension(set) => !set.suspended,
        Command::EnableKey(_) | Command::RestoreKey(_) | Command::ReopenInstance(_) => true,

        // Changing a policy. Even a stricter one can be permanent, or make stops wait.
        Command::SetApprovalPolicy(_) | Command::AcceptApprovers(_) => true,

        // Changing keys and instances.
        Command::CreateKey(create) => {
            keys::shares_or_copies(step, create) || objects::plants(step, who, create)
        }
        Command::RotateKey(rotate) => {
            keys::substitutes_material(step, rotate)
                || keys::changes_expiry(step, rotate)
                || has_guarded_effect()
        }
        Command::ChangeKeys(_) => has_guarded_effect(),
        Command::ConfigureKey(configure) => {
            let mut is_guarded = false;
            configure
                .inspect_parts(step, &mut |step, part| is_guarded |= takes_two(step, who, part));
            is_guarded
        }
        Command::SetAlias(set) => !set.present,
        Command::UpdateKey(update) => keys::moves(step, update),
        Command::SetKeyPolicy(set) => keys::loosens_transit(step, set) || has_guarded_effect(),
        Command::SetCacheAge(set) => keys::extends_caching(step, set),
        Command::SetMessageFormat(set) => keys::selects_derived_keys(step, set),
        Command::SetPublication(set) => keys::publishes(step, set),
        Command::UseKey(_) => has_guarded_effect() && !objects::is_by_owner(step, who),
        Command::UpdateObject(update) => {
            objects::renames(step, who, update)
                || objects::widens_use(step, who, update)
                || has_guarded_effect()
        }
        Command::SetVersionEnabled(_)
        | Command::SetVersionLimit(_)
        | Command::TrimKey(_)
        | Command::CancelDeletion(_)
        | Command::RegisterResource(_)
        | Command::UnregisterResource(_) => has_guarded_effect(),
        Command::SetInstancePolicy(set) => instances::loosens(step, set) || has_guarded_effect(),
        Command::SetRingDefaults(set) => instances::weakens_defaults(step, set),
        Command::DeleteRing(delete) => instances::moves_keys(step, delete),
        Command::AcknowledgeDeletions(acknowledge) => acknowledge.releases_erasure(&step.read()),

        // Changing members. A revocation names only a hash, so the certificate may be a node's or an approver's.
        Command::AddMember(_)
        | Command::InviteMember(_)
        | Command::RevokeCertificate(_)
        | Command::ClearClaim(_)
        | Command::RecordDestroyedDisk(_)
        | Command::ChangeSites(ChangeSites::Site(..) | ChangeSites::InviteWitness(_)) => true,
        Command::ChangeMember(change) => change.to != MemberChange::Leader,

        // Stopping.
        Command::DisableKey(_)
        | Command::RemoveAccessDocument(_)
        | Command::DisableAutoUnseal(_) => false,
        Command::Seal(_) => {
            step.machine.recent_sealers(step.time.rights_ms()).contains(&step.principal)
        }

        // Routine work. A rekey needs a threshold of custodians anyway.
        Command::CreateInstance(_)
        | Command::CreateRing(_)
        | Command::SetQuota(_)
        | Command::CreateImportParams(_)
        | Command::TakeImportParams(_)
        | Command::SetCertificate(_)
        | Command::SyncKey(_)
        | Command::SetMail(_)
        | Command::AddSubscription(_)
        | Command::RemoveSubscription(_)
        | Command::StartRenewal(_)
        | Command::ChangeSites(
            ChangeSites::Prefer(_) | ChangeSites::Drilled(..) | ChangeSites::EndUploads,
        ) => false,

        // Its parts are judged one by one.
        Command::ApplyManifest(_) => false,

        never_waits!() => false,
    }
}

/// Whether the command imports material, or lets somebody use a key who could not before.
pub(super) fn opens_keys(step: &ApplyContext, who: &Authenticated, command: &Command) -> bool {
    match command {
        Command::CreateKey(create) => keys::imports_or_shares(step, create),
        Command::RotateKey(rotate) => rotate.is_imported() && !rotate.is_renewal(),
        Command::BindRole(bind) => {
            // Another KeyAdmin could approve a grant of use.
            let role = bind.grant.role;
            (role.uses_keys() || role == Role::KeyAdmin) && access::widens_binding(step, bind)
        }
        Command::PutAccessDocument(put) => access::widens_document(step, who, put),
        Command::UpdateKey(update) => keys::moves(step, update),
        Command::DeleteRing(delete) => instances::moves_keys(step, delete),
        Command::ReplaceKey(_) => true,
        Command::ConfigureKey(configure) => {
            configure.parts().iter().any(|part| opens_keys(step, who, part))
        }
        Command::AcceptApprovers(_)
        | Command::AcceptTime(_)
        | Command::AcknowledgeDeletions(_)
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
        | Command::RecordDestroyedDisk(_)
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
        | Command::UpdateObject(_)
        | Command::UseKey(_)
        | never_waits!() => false,
    }
}

/// Whether the command has the effect of a covered action, changes an approval policy, or overrides a guarantee.
fn has_guarded_effect(step: &ApplyContext, command: &Command) -> bool {
    let rules = command.rules();
    let implied = rules.implied_actions(step).into_iter().map(|implied| implied.action);

    implied.chain(command.action()).any(|action| ApprovalPreset::DualControl.covers(action))
        || matches!(rules.stake(step), PrivilegeImpact::Promise | PrivilegeImpact::Policy(_))
}
