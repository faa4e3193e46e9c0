//! Finds the removals that take from an Administrator of the cluster.

use super::subject::Removal;
use crate::access::grant::Subject;
use crate::access::model::BindingRecord;
use crate::approvals::requirements::bindings_with_groups;
use crate::ids::PrincipalId;
use crate::state::State;

/// Whether a principal is an Administrator, or could be one through a group that its JWT asserts.
pub(super) fn include(state: &State<'_>, id: PrincipalId, now_ms: u64) -> bool {
    let Some(principal) = state.principal(id).filter(|it| !it.is_service()) else { return false };
    let could_assert = |binding: &BindingRecord| {
        let Subject::Group(group) = &binding.grant.subject else { return false };
        let issuer = group.split_once(':').map(|(issuer, _)| issuer);
        issuer.is_some() && principal.credentials().any(|it| it.issuer() == issuer)
    };

    let mut bindings = bindings_with_groups(state, &Subject::Principal(id));
    if principal.credentials().any(|it| it.issuer().is_some()) {
        bindings.extend(state.bindings(usize::MAX).into_iter().filter(could_assert));
    }
    bindings.iter().any(|binding| are_made_by(binding, now_ms))
}

/// Whether an Administrator loses that role, a credential or its principal.
pub(super) fn are_impaired_by(state: &State<'_>, removal: &Removal<'_>, now_ms: u64) -> bool {
    match removal {
        Removal::Principal(id) | Removal::Credential(id, _) => include(state, *id, now_ms),
        Removal::Token(token) => include(state, token.principal, now_ms),
        Removal::Binding(binding) => are_made_by(binding, now_ms),
        Removal::Membership(_, group) => {
            let bindings = state.bindings_of(&Subject::Group((*group).to_owned()));
            bindings.iter().any(|binding| are_made_by(binding, now_ms))
        }
        Removal::OtherRights(_)
        | Removal::Issuer(_)
        | Removal::CertificateKey(_)
        | Removal::Nothing => false,
    }
}

fn are_made_by(binding: &BindingRecord, now_ms: u64) -> bool {
    binding.grant.administers_cluster() && binding.is_current(now_ms)
}
