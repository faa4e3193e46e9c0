//! Whether a removal weakens the approvers of the cluster's policy.

use super::administrators;
use super::subject::Removal;
use crate::access::credentials::Credential;
use crate::access::grant::{Scope, Subject};
use crate::access::model::{BindingRecord, PrincipalRecord};
use crate::approvals::policy::ApprovalPolicy;
use crate::approvals::requirements::bindings_with_groups;
use crate::feature_levels;
use crate::ids::PrincipalId;
use crate::state::State;

/// The approvers of the cluster's dual-control policy at one moment.
pub(super) struct Approvers<'a> {
    pub(super) state: &'a State<'a>,
    pub(super) policy: ApprovalPolicy,
    pub(super) now_ms: u64,
    /// Whether the rules of [`feature_levels::SAFE_DEFAULTS`] apply.
    pub(super) counts_people: bool,
}

impl<'a> Approvers<'a> {
    pub(super) fn under_dual_control(state: &'a State<'a>, now_ms: u64) -> Option<Self> {
        let policy = state.approval_policy().filter(ApprovalPolicy::is_dual_control)?;
        let counts_people = state.machine().feature_level() >= feature_levels::SAFE_DEFAULTS;
        Some(Self { state, policy, now_ms, counts_people })
    }

    /// Whether approvers can request a removal because it takes from an Administrator.
    pub(super) fn can_request(&self, removal: &Removal<'_>) -> bool {
        self.counts_people && administrators::are_impaired_by(self.state, removal, self.now_ms)
    }

    /// Whether a vote can depend on this kind of credential. A signed vote can come through any login.
    pub(super) fn serves_votes(&self, credential: &Credential) -> bool {
        let is_pattern = matches!(credential, Credential::SubjectPattern { .. });
        !credential.is_pin() && (!is_pattern || self.votes_by_key())
    }

    pub(super) fn votes_by_key(&self) -> bool {
        self.counts_people && self.policy.signing.is_required()
    }

    /// Whether an approver loses a binding or a credential with which it can vote. Even one of several counts: a revocation
    /// cancels the requests and votes that were made with the credential, and the others may be lost.
    pub(super) fn are_impaired_by(&self, removal: &Removal<'_>) -> bool {
        match removal {
            Removal::Principal(id) => self.include(*id),
            Removal::OtherRights(_) | Removal::Nothing => false,
            Removal::Token(token) => {
                !token.revoked && token.access_key.is_none() && self.include(token.principal)
            }
            Removal::Credential(owner, credential) => {
                self.serves_votes(credential) && self.include(*owner)
            }
            Removal::Binding(binding) => {
                self.are_made_by(binding) && self.any(|principal| removal.affects(principal))
            }
            Removal::Membership(id, group) => {
                let bindings = self.state.bindings_of(&Subject::Group((*group).to_owned()));
                self.enabled(*id).is_some_and(|member| member.groups.contains(*group))
                    && (bindings.iter().any(|binding| self.are_made_by(binding))
                        || (self.policy.requires_group(group) && self.include(*id)))
            }
            Removal::Issuer(name) => self.any(|principal| {
                principal
                    .credentials()
                    .any(|own| self.serves_votes(&own) && own.issuer() == Some(*name))
            }),
            Removal::CertificateKey(_) => true,
        }
    }

    pub(super) fn include(&self, id: PrincipalId) -> bool {
        !self.scopes_of(id).is_empty()
    }

    pub(super) fn include_cluster_wide(&self, id: PrincipalId) -> bool {
        self.scopes_of(id).contains(&Scope::Cluster)
    }

    pub(super) fn scopes_of(&self, id: PrincipalId) -> Vec<Scope> {
        let person = self.enabled(id).filter(|principal| !principal.is_service());
        let subject = person.map(|principal| Subject::Principal(principal.id));
        let bindings = subject.iter().flat_map(|own| bindings_with_groups(self.state, own));
        let approving = bindings.filter(|binding| self.are_made_by(binding));
        approving.map(|binding| binding.grant.scope).collect()
    }

    pub(super) fn are_made_by(&self, binding: &BindingRecord) -> bool {
        let is_wide = match binding.grant.scope {
            Scope::Cluster => true,
            Scope::Instance(id) => self.state.instance(id).is_some(),
            Scope::Ring(..) | Scope::Key(_) => false,
        };
        is_wide && binding.is_current(self.now_ms) && self.policy.is_full_approver(binding.rights())
    }

    pub(super) fn enabled(&self, id: PrincipalId) -> Option<PrincipalRecord> {
        self.state.principal(id).filter(|principal| !principal.disabled)
    }

    pub(super) fn any(&self, matches: impl Fn(&PrincipalRecord) -> bool) -> bool {
        let principals = self.state.principals(None, usize::MAX);
        principals.iter().any(|principal| matches(principal) && self.include(principal.id))
    }
}
