//! What a command takes away, and from whom.

use crate::access::credentials::Credential;
use crate::access::grant::Subject;
use crate::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use crate::access::restriction::Rights;
use crate::ids::PrincipalId;
use crate::machine::command::{BindRole, Command, never_waits};
use crate::state::State;

/// What a command takes away. A command that can also give access, as replacing an issuer does, is no removal.
pub(super) enum Removal<'a> {
    Principal(PrincipalId),
    /// The rights that a suspension removes.
    OtherRights(PrincipalId),
    Token(Box<TokenRecord>),
    Credential(PrincipalId, Credential),
    /// A binding that is removed, narrowed or shortened.
    Binding(BindingRecord),
    Membership(PrincipalId, &'a str),
    Issuer(&'a str),
    /// The certificates with this public key. The cluster does not know whose they are.
    CertificateKey(&'a [u8; 32]),
    /// A credential that nobody has.
    Nothing,
}

impl<'a> Removal<'a> {
    pub(super) fn of(state: &State<'_>, command: &'a Command) -> Option<Self> {
        Some(match command {
            Command::DisablePrincipal(disable) => Self::Principal(disable.principal),
            Command::SetSuspension(set) => {
                set.suspended.then_some(Self::OtherRights(set.principal))?
            }
            Command::RevokeToken(revoke) => Self::Token(Box::new(state.token(revoke.token)?)),
            Command::RevokeCredential(revoke) => {
                let Some(owner) = state.owner_of(&revoke.credential) else {
                    return Some(Self::Nothing);
                };
                let owner = state.principal(owner)?;
                let credential = owner.credentials().find(|own| own.id() == revoke.credential)?;
                Self::Credential(owner.id, credential)
            }
            Command::UnbindRole(unbind) => Self::Binding(state.binding(&unbind.grant)?),
            Command::BindRole(bind) => {
                Self::Binding(state.binding(&bind.grant).filter(|former| reduces(bind, former))?)
            }
            Command::SetGroupMember(set) => {
                (!set.member).then_some(Self::Membership(set.principal, &set.group))?
            }
            Command::RemoveIssuer(remove) => Self::Issuer(&remove.name),
            Command::RevokeCertificate(revoke) => Self::CertificateKey(&revoke.certificate.sha256),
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
            | Command::ConfigureKey(_)
            | Command::ConfirmRestore(_)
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
            | Command::RemoveSubscription(_)
            | Command::ReopenInstance(_)
            | Command::ReplaceKey(_)
            | Command::RestoreKey(_)
            | Command::RotateKey(_)
            | Command::ScheduleBackups(_)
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
            | Command::SetVersionEnabled(_)
            | Command::SetVersionLimit(_)
            | Command::StartRenewal(_)
            | Command::SyncKey(_)
            | Command::TakeImportParams(_)
            | Command::TrimKey(_)
            | Command::UnregisterResource(_)
            | Command::UpdateKey(_)
            | Command::UpdateObject(_)
            | Command::UseKey(_)
            | never_waits!() => return None,
        })
    }

    /// Whether nothing is left to remove. A requester who repeats a removal should learn that, and not be denied.
    pub(super) fn is_done(&self, state: &State<'_>) -> bool {
        match self {
            Self::Principal(id) => state.principal(*id).is_some_and(|it| it.disabled),
            Self::Token(token) => token.revoked,
            Self::Membership(id, group) => {
                state.principal(*id).is_some_and(|it| !it.groups.contains(*group))
            }
            Self::Issuer(name) => state.issuer(name).is_none(),
            Self::Nothing => true,
            Self::OtherRights(_)
            | Self::Credential(..)
            | Self::Binding(_)
            | Self::CertificateKey(_) => false,
        }
    }

    /// Whether the state shows that the removal takes something from `principal`.
    pub(super) fn affects(&self, principal: &PrincipalRecord) -> bool {
        match self {
            Self::Principal(id)
            | Self::OtherRights(id)
            | Self::Credential(id, _)
            | Self::Membership(id, _) => *id == principal.id,
            Self::Token(token) => token.principal == principal.id,
            Self::Binding(binding) => match &binding.grant.subject {
                Subject::Principal(id) => *id == principal.id,
                Subject::Group(group) => principal.groups.contains(group),
            },
            Self::Issuer(name) => principal.credentials().any(|own| own.issuer() == Some(*name)),
            Self::CertificateKey(_) | Self::Nothing => false,
        }
    }
}

/// Whether `bind` permits less than the binding that it replaces, and nothing more.
fn reduces(bind: &BindRole, former: &BindingRecord) -> bool {
    let rights = Rights { role: bind.grant.role, restriction: bind.restriction.as_deref() };
    let is_same = bind.until_ms == former.until_ms && rights.includes(former.rights());

    bind.is_within(former) && !is_same
}
