//! Finds the entitlements behind a principal's role binding or credential.

use super::AccessLookup;
use super::credentials::Credential;
use super::grant::{Grant, Scope, Subject};
use super::model::{BindingRecord, PrincipalRecord, TokenRecord};
use crate::approvals::entitlement::{Entitlement, EntitlementKind};
use crate::ids::PrincipalId;

pub(crate) fn of_membership(who: &PrincipalRecord, group: &str) -> Option<Entitlement> {
    each(who.id, who.joined_at(group), &EntitlementKind::Group(group.to_owned())).pop()
}

pub(crate) fn of_binding(who: &PrincipalRecord, binding: &BindingRecord) -> Vec<Entitlement> {
    let Grant { role, subject, scope, source: _ } = &binding.grant;
    let bound_at = (*scope == Scope::Cluster).then(|| binding.since.unwrap_or(0));
    let mut found = each(who.id, bound_at, &EntitlementKind::Role(*role));
    if let Subject::Group(group) = subject {
        found.extend(of_membership(who, group));
    }
    found
}

pub(crate) fn of_token(token: &TokenRecord) -> Vec<Entitlement> {
    let indexes = token.inherited.clone().unwrap_or_else(|| token.since.into_iter().collect());
    each(token.principal, indexes, &EntitlementKind::Token(token.id))
}

pub(crate) fn of_credential(
    facts: &dyn AccessLookup,
    who: &PrincipalRecord,
    credential: &Credential,
) -> Vec<Entitlement> {
    let indexes = match who.credentials.iter().flatten().find(|it| it.credential == *credential) {
        Some(added) => added.inherited.clone().unwrap_or_else(|| [added.since].into()),
        // The certificate that the principal was created with.
        None => who.since.into_iter().collect(),
    };
    let mut found = each(who.id, indexes, &EntitlementKind::Credential(credential.id()));
    if let Credential::Subject { issuer, .. } = credential {
        let changed_at = facts.issuer_changed_at(issuer);
        found.extend(each(who.id, changed_at, &EntitlementKind::Issuer(issuer.clone())));
    }
    found
}

pub(crate) fn each(
    principal: PrincipalId,
    indexes: impl IntoIterator<Item = u64>,
    kind: &EntitlementKind,
) -> Vec<Entitlement> {
    indexes.into_iter().map(|index| Entitlement { principal, index, kind: kind.clone() }).collect()
}

/// Like [`of_credential`], for a key use, which a subject pattern can serve although it cannot vote.
pub(crate) fn of_login(
    facts: &dyn AccessLookup,
    who: &PrincipalRecord,
    credential: &Credential,
) -> Vec<Entitlement> {
    let mut found = of_credential(facts, who, credential);
    if let Credential::SubjectPattern { issuer, .. } = credential {
        let kind = EntitlementKind::Issuer(issuer.clone());
        found.extend(each(who.id, facts.issuer_changed_at(issuer), &kind));
    }
    found
}
