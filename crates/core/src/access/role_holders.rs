//! Finds the cluster-wide roles that somebody can use.

use super::credentials::Credential;
use super::grant::{Scope, Subject};
use super::model::{PrincipalRecord, TokenRecord};
use super::roles::Role;
use crate::state::State;
use std::collections::BTreeSet;

/// Returns the roles that are bound in the whole cluster, without a restriction, to somebody who can log in at `now_ms`.
pub fn usable_roles(state: &State<'_>, now_ms: u64) -> BTreeSet<Role> {
    let tokens = state.tokens(None, usize::MAX).into_iter();
    let is_live = |token: &TokenRecord| token.is_live_api_token(now_ms);
    let with_token: BTreeSet<_> = tokens.filter(is_live).map(|token| token.principal).collect();

    let mut subjects = BTreeSet::new();
    let mut issuers = BTreeSet::new();
    for who in state.principals(None, usize::MAX).into_iter().filter(is_active) {
        let logins: Vec<_> =
            who.credentials().filter(|held| logs_in(state, held, now_ms)).collect();
        if logins.is_empty() && !with_token.contains(&who.id) {
            continue;
        }

        issuers.extend(logins.iter().filter_map(Credential::issuer).map(str::to_owned));
        subjects.insert(Subject::Principal(who.id));
        subjects.extend(who.groups.into_iter().map(Subject::Group));
    }

    // Only an issuer knows the members of its groups, so any of its users may be one.
    let is_issuer_group = |subject: &Subject| match subject {
        Subject::Group(name) => {
            name.split_once(':').is_some_and(|(issuer, _)| issuers.contains(issuer))
        }
        Subject::Principal(_) => false,
    };
    state
        .bindings(usize::MAX)
        .into_iter()
        .filter(|binding| binding.is_current(now_ms) && binding.restriction.is_none())
        .map(|binding| binding.grant)
        .filter(|grant| grant.scope == Scope::Cluster)
        .filter(|grant| subjects.contains(&grant.subject) || is_issuer_group(&grant.subject))
        .map(|grant| grant.role)
        .collect()
}

/// The Administrator of a recovery lasts only an hour, and a service is in none of its issuer's groups.
fn is_active(who: &PrincipalRecord) -> bool {
    who.can_approve() && !who.is_suspended()
}

/// A certificate name counts unless all certificates that nodes have seen with it have expired.
fn logs_in(state: &State<'_>, credential: &Credential, now_ms: u64) -> bool {
    match credential {
        Credential::Certificate(name) => {
            let seen = state.credential_use(name).and_then(|record| record.certificates);
            !credential.is_pin()
                && seen.is_none_or(|seen| seen.keys().any(|valid| now_ms < valid.until_ms))
        }
        Credential::Subject { issuer, .. } | Credential::SubjectPattern { issuer, .. } => {
            state.issuer(issuer).is_some()
        }
        Credential::SigningKey(_) => false,
    }
}
