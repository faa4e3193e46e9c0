//! Exclusive policies: an instance that has one does not trust what is granted outside it afterwards.
//!
//! A grant inside the instance, and a credential for one of its services, need the policy's approval, for which no
//! cluster-wide role counts unless it is accepted. All else that a key use or a vote rests on must be older than the
//! exclusivity, or accepted. Stops need neither.

use super::AccessLookup;
use super::caller::CredentialRef;
use super::credentials::Credential;
use super::entitlements::{of_binding, of_login, of_token};
use super::model::{BindingRecord, PrincipalRecord, TokenRecord};
use super::resource::Resource;
use super::roles::Action;
use crate::approvals::entitlement::{Entitlement, EntitlementKind};
use crate::ids::PrincipalId;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// Finds the entitlements of one principal that an exclusive policy has not accepted.
pub struct Exclusion<'a> {
    pub(super) facts: &'a dyn AccessLookup,
    pub(super) who: Cow<'a, PrincipalRecord>,
    since: u64,
    accepted: BTreeSet<u64>,
}

impl<'a> Exclusion<'a> {
    /// Returns `None` unless `action` is a key use, and the resource is in an instance with an exclusive policy.
    #[inline]
    pub fn of(
        facts: &'a dyn AccessLookup,
        action: Action,
        on: Resource,
        principal: PrincipalId,
    ) -> Option<Self> {
        let instance = on.instance().filter(|_| action.is_use())?;
        let since = facts.exclusive_since(instance)?;
        let accepted = facts.accepted_in(instance, principal);
        Some(Self { facts, who: facts.principal(principal)?, since, accepted })
    }

    /// What is not accepted of a binding that the principal holds.
    pub(crate) fn of_binding(&self, binding: &BindingRecord) -> Vec<Entitlement> {
        self.unaccepted(of_binding(&self.who, binding))
    }

    pub(crate) fn of_token(&self, token: &TokenRecord) -> Vec<Entitlement> {
        self.unaccepted(of_token(token))
    }

    pub(crate) fn of_login(&self, credential: &Credential) -> Vec<Entitlement> {
        self.unaccepted(of_login(self.facts, &self.who, credential))
    }

    /// What is not accepted of the credential behind a call.
    pub(super) fn of_call(&self, shown: &CredentialRef) -> Vec<Entitlement> {
        match shown.origin().clone() {
            CredentialRef::Token(id) | CredentialRef::AccessKey(id) => {
                self.facts.token(id).map(|token| self.of_token(&token)).unwrap_or_default()
            }
            CredentialRef::Certificate(name, _) => self.of_login(&Credential::Certificate(name)),
            CredentialRef::Subject { issuer, pattern: Some(prefix), .. } => {
                self.of_login(&Credential::SubjectPattern { issuer, prefix })
            }
            CredentialRef::Subject { issuer, subject, .. } => {
                self.of_login(&Credential::Subject { issuer, subject })
            }
            // The approval of a key use only grants it. The call that follows has a credential of its own.
            CredentialRef::Approval(_) | CredentialRef::Login(_) => Vec::new(),
        }
    }

    fn unaccepted(&self, mut found: Vec<Entitlement>) -> Vec<Entitlement> {
        // An issuer is the only part of a service's login that can change without the policy.
        let is_from_outside = |it: &Entitlement| {
            !self.who.is_service() || matches!(it.kind, EntitlementKind::Issuer(_))
        };
        found.retain(|it| {
            is_from_outside(it) && it.index > self.since && !self.accepted.contains(&it.index)
        });
        found
    }
}
