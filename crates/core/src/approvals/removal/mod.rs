//! Commands that only take rights away, and whom they affect.
//!
//! Under dual control, an *approver* holds the policy's role, not narrowed, on the cluster or on a whole instance. That
//! depends on role bindings alone, which principals cannot change for themselves. An approver therefore cannot escape a
//! request for its removal by revoking or adding its own credentials.

pub mod authority;
pub(crate) mod veto;

use super::policy::ApprovalPolicy;
use super::requirements::bindings_with_groups;
use crate::access::Authenticated;
use crate::access::credentials::Credential;
use crate::access::grant::{Scope, Subject};
use crate::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use crate::access::restriction::Rights;
use crate::ids::PrincipalId;
use crate::machine::command::{BindRole, Command};
use crate::machine::context::ApplyContext;
use crate::state::State;

/// Whether dual control requires two principals for a command, because it impairs an approver's ability to approve.
pub(crate) fn takes_two(step: &ApplyContext, who: &Authenticated, command: &Command) -> bool {
    let state = step.read();
    let Some(approvers) = Approvers::under_dual_control(&state, step.time.rights_ms()) else {
        return false;
    };

    Removal::of(&state, command).is_some_and(|removal| approvers.are_impaired_by(&removal))
        && !authority::revokes_own_credential(&state, who, command)
}

/// What a command takes away. A command that can also give access, as replacing an issuer does, is no removal.
enum Removal<'a> {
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
}

impl<'a> Removal<'a> {
    fn of(state: &State<'_>, command: &'a Command) -> Option<Self> {
        Some(match command {
            Command::DisablePrincipal(disable) => Self::Principal(disable.principal),
            Command::SetSuspension(set) if set.suspended => Self::OtherRights(set.principal),
            Command::RevokeToken(revoke) => Self::Token(Box::new(state.token(revoke.token)?)),
            Command::RevokeCredential(revoke) => {
                let owner = state.principal(state.owner_of(&revoke.credential)?)?;
                let credential = owner.credentials().find(|own| own.id() == revoke.credential)?;
                Self::Credential(owner.id, credential)
            }
            Command::UnbindRole(unbind) => Self::Binding(state.binding(&unbind.grant)?),
            Command::BindRole(bind) => {
                Self::Binding(state.binding(&bind.grant).filter(|former| reduces(bind, former))?)
            }
            Command::SetGroupMember(set) if !set.member => {
                Self::Membership(set.principal, &set.group)
            }
            Command::RemoveIssuer(remove) => Self::Issuer(&remove.name),
            Command::RevokeCertificate(revoke) => Self::CertificateKey(&revoke.certificate.sha256),
            _ => return None,
        })
    }

    /// Whether the state shows that the removal takes something from `principal`.
    fn affects(&self, principal: &PrincipalRecord) -> bool {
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
            Self::CertificateKey(_) => false,
        }
    }
}

/// Whether `bind` permits less than the binding that it replaces, and nothing more.
fn reduces(bind: &BindRole, former: &BindingRecord) -> bool {
    let rights = Rights { role: bind.grant.role, restriction: bind.restriction.as_deref() };
    let is_same = bind.until_ms == former.until_ms && rights.includes(former.rights());

    bind.is_within(former) && !is_same
}

/// The approvers of the cluster's dual-control policy at one moment.
struct Approvers<'a> {
    state: &'a State<'a>,
    policy: ApprovalPolicy,
    now_ms: u64,
}

impl<'a> Approvers<'a> {
    fn under_dual_control(state: &'a State<'a>, now_ms: u64) -> Option<Self> {
        let policy = state.approval_policy().filter(ApprovalPolicy::is_dual_control)?;
        Some(Self { state, policy, now_ms })
    }

    /// Whether an approver loses a binding or a credential with which it can vote. Even one of several counts: a revocation
    /// cancels the requests and votes that were made with the credential, and the others may be lost.
    fn are_impaired_by(&self, removal: &Removal<'_>) -> bool {
        match removal {
            Removal::Principal(id) => self.include(*id),
            Removal::OtherRights(_) => false,
            Removal::Token(token) => {
                !token.revoked && token.access_key.is_none() && self.include(token.principal)
            }
            Removal::Credential(owner, credential) => {
                serves_votes(credential) && self.include(*owner)
            }
            Removal::Binding(binding) => {
                self.are_made_by(binding) && self.any(|principal| removal.affects(principal))
            }
            Removal::Membership(id, group) => {
                let bindings = self.state.bindings_of(&Subject::Group((*group).to_owned()));
                self.enabled(*id).is_some_and(|member| member.groups.contains(*group))
                    && bindings.iter().any(|binding| self.are_made_by(binding))
            }
            Removal::Issuer(name) => self.any(|principal| {
                principal.credentials().any(|own| serves_votes(&own) && own.issuer() == Some(*name))
            }),
            Removal::CertificateKey(_) => true,
        }
    }

    fn include(&self, id: PrincipalId) -> bool {
        !self.scopes_of(id).is_empty()
    }

    fn include_cluster_wide(&self, id: PrincipalId) -> bool {
        self.scopes_of(id).contains(&Scope::Cluster)
    }

    fn scopes_of(&self, id: PrincipalId) -> Vec<Scope> {
        let subject = self.enabled(id).map(|principal| Subject::Principal(principal.id));
        let bindings = subject.iter().flat_map(|own| bindings_with_groups(self.state, own));
        let approving = bindings.filter(|binding| self.are_made_by(binding));
        approving.map(|binding| binding.grant.scope).collect()
    }

    fn are_made_by(&self, binding: &BindingRecord) -> bool {
        let is_wide = match binding.grant.scope {
            Scope::Cluster => true,
            Scope::Instance(id) => self.state.instance(id).is_some(),
            Scope::Ring(..) | Scope::Key(_) => false,
        };
        is_wide && binding.is_current(self.now_ms) && self.policy.is_full_approver(binding.rights())
    }

    fn enabled(&self, id: PrincipalId) -> Option<PrincipalRecord> {
        self.state.principal(id).filter(|principal| !principal.disabled)
    }

    fn any(&self, matches: impl Fn(&PrincipalRecord) -> bool) -> bool {
        let principals = self.state.principals(None, usize::MAX);
        principals.iter().any(|principal| matches(principal) && self.include(principal.id))
    }
}

/// Whether a vote can depend on this kind of credential.
fn serves_votes(credential: &Credential) -> bool {
    !credential.is_pin() && !matches!(credential, Credential::SubjectPattern { .. })
}
