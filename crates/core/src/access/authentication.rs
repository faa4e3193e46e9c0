//! Checks a caller's credential. Only this file makes an [`Authenticated`].

use super::caller::{Caller, CredentialRef};
use super::credentials;
use super::grant::{Scope, Subject};
use super::login::{Login, LoginKind};
use super::model::{BindingRecord, PrincipalRecord, SessionConstraints, TokenRecord};
use super::resource::Resource;
use crate::ids::{ApprovalId, InstanceId, PrincipalId, TokenId};
use crate::machine::outcome::Refusal;
use crate::mutants::Mutant;
use crate::state::State;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The lookups that authentication and authorization need. All results come from one consistent state.
pub trait AccessLookup {
    /// Looks up a principal by id.
    fn principal(&self, id: PrincipalId) -> Option<Cow<'_, PrincipalRecord>>;
    /// Looks up an API token by id.
    fn token(&self, id: TokenId) -> Option<Cow<'_, TokenRecord>>;
    /// Returns the principal that owns the credential with this id, see [`credentials::Credential::id`].
    fn owner_of(&self, credential: &str) -> Option<PrincipalId>;
    /// Whether a JWT issuer with this name exists.
    fn has_issuer(&self, name: &str) -> bool;
    /// The log index at which a JWT issuer was last added after a removal.
    fn issuer_added_again_at(&self, name: &str) -> Option<u64>;
    /// The log index at which the settings of a JWT issuer last changed.
    fn issuer_changed_at(&self, name: &str) -> Option<u64>;
    /// The log index since which the policy of an instance is [exclusive](super::exclusive).
    fn exclusive_since(&self, instance: InstanceId) -> Option<u64>;
    /// The log indexes of a principal's roles and credentials that an instance has accepted.
    fn accepted_in(&self, instance: InstanceId, principal: PrincipalId) -> BTreeSet<u64>;
    /// The seal generation, a counter that increases each time the cluster is sealed.
    fn generation(&self) -> u64;
    /// Whether certificates whose public key has this SHA-256 hash are revoked.
    fn is_revoked(&self, key: &[u8; 32]) -> bool;
    /// Whether this login of `principal`, or one of its parents, is revoked.
    fn is_login_revoked(&self, principal: PrincipalId, login: &Login) -> bool;
    /// Calls `see` for each role binding of `subject`.
    fn each_binding(&self, subject: &Subject, see: &mut dyn FnMut(&BindingRecord));
    /// Calls `see` for each role binding of `subject` that applies to the resource `on`, and perhaps for others.
    fn each_binding_on(
        &self,
        subject: &Subject,
        _on: Resource,
        see: &mut dyn FnMut(&BindingRecord),
    ) {
        self.each_binding(subject, see);
    }
}

impl AccessLookup for State<'_> {
    fn principal(&self, id: PrincipalId) -> Option<Cow<'_, PrincipalRecord>> {
        State::principal(self, id).map(Cow::Owned)
    }

    fn token(&self, id: TokenId) -> Option<Cow<'_, TokenRecord>> {
        State::token(self, id).map(Cow::Owned)
    }

    fn owner_of(&self, credential: &str) -> Option<PrincipalId> {
        State::owner_of(self, credential)
    }

    fn issuer_added_again_at(&self, name: &str) -> Option<u64> {
        self.issuer(name)?.added_again_at
    }

    fn issuer_changed_at(&self, name: &str) -> Option<u64> {
        self.issuer(name)?.changed_at
    }

    fn exclusive_since(&self, instance: InstanceId) -> Option<u64> {
        self.instance(instance)?.exclusive_since
    }

    fn accepted_in(&self, instance: InstanceId, principal: PrincipalId) -> BTreeSet<u64> {
        self.accepted(instance.0, principal).0
    }

    fn has_issuer(&self, name: &str) -> bool {
        self.issuer(name).is_some()
    }

    fn generation(&self) -> u64 {
        self.seal().map_or(0, |seal| seal.generation)
    }

    fn is_revoked(&self, certificate: &[u8; 32]) -> bool {
        self.members().is_revoked(certificate)
    }

    fn is_login_revoked(&self, principal: PrincipalId, login: &Login) -> bool {
        let mut records =
            login.revocation_keys(principal).filter_map(|id| self.login_revocations(id));
        records.any(|it| it.cover(login))
    }

    fn each_binding(&self, subject: &Subject, see: &mut dyn FnMut(&BindingRecord)) {
        self.bindings_of(subject).iter().for_each(see);
    }
}

/// A caller whose credential has been verified by [`authenticate`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authenticated {
    caller: Caller,
    /// The console session, if the caller presented a session token.
    session: Option<Box<SessionConstraints>>,
    groups: BTreeSet<String>,
    rights: RightsInEffect,
}

/// Which rights a caller has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RightsInEffect {
    /// Those of its role bindings.
    Bound,
    /// Only those that a suspension leaves.
    Suspended,
    /// Those of an Administrator, for one command that [`crate::approvals::removal::authority`] covers.
    Administrator,
    /// Those of an Administrator, to request [a role for itself](crate::approvals::own_role).
    AskingForRole,
    /// Those of every role that changes something, on this scope. See [`stand_in`].
    StandIn(Scope),
}

impl RightsInEffect {
    fn of(principal: &PrincipalRecord) -> Self {
        if principal.is_suspended() { Self::Suspended } else { Self::Bound }
    }
}

impl Authenticated {
    pub(super) fn rights(&self) -> RightsInEffect {
        self.rights
    }

    /// Whether the caller is a suspended principal.
    pub fn is_suspended(&self) -> bool {
        self.rights == RightsInEffect::Suspended
    }

    /// Returns the same caller with the rights of an Administrator.
    pub(crate) fn acting_as_administrator(&self) -> Self {
        Self { rights: RightsInEffect::Administrator, ..self.clone() }
    }

    /// Returns the same caller with the right to request a role for itself.
    pub(crate) fn asking_for_role(&self) -> Self {
        Self { rights: RightsInEffect::AskingForRole, ..self.clone() }
    }

    /// Returns the same caller with another of its credentials.
    pub(crate) fn showing(self, credential: CredentialRef) -> Self {
        Self {
            caller: Caller::Principal { principal: self.caller.principal(), credential },
            ..self
        }
    }

    pub(crate) fn is_asking_for_role(&self) -> bool {
        self.rights == RightsInEffect::AskingForRole
    }

    /// The caller.
    pub fn caller(&self) -> &Caller {
        &self.caller
    }

    /// The caller's long-lived credential. For a session or a login token, this is the credential that was used to sign in.
    /// Child tokens and temporary AWS credentials stand for themselves, so that they never count for an approval.
    pub(crate) fn credential(&self) -> Option<&CredentialRef> {
        match &self.caller {
            Caller::Principal { credential: CredentialRef::Login(login), .. }
                if login.kind == LoginKind::Session =>
            {
                Some(&login.origin)
            }
            Caller::Principal { credential, .. } => {
                Some(self.session.as_ref().map_or(credential, |session| &session.begun_with))
            }
            Caller::Operator { .. } | Caller::Custodian | Caller::Cluster => None,
        }
    }

    /// The login, if the caller presented a login token, a child token or temporary AWS credentials.
    pub fn login(&self) -> Option<&Login> {
        match &self.caller {
            Caller::Principal { credential: CredentialRef::Login(login), .. } => Some(login),
            _ => None,
        }
    }

    /// Whether the caller presented a session token or a login.
    pub(crate) fn is_in_session(&self) -> bool {
        self.session.is_some() || self.login().is_some()
    }

    /// The caller's groups: those stored in the cluster and those that its JWT asserts.
    pub fn groups(&self) -> &BTreeSet<String> {
        &self.groups
    }
}

/// Checks that the caller's credential is valid at `now_ms` (milliseconds since the Unix epoch).
///
/// # Errors
/// [`Refusal::CredentialInvalid`] or [`Refusal::CredentialExpired`].
pub fn authenticate(
    facts: &dyn AccessLookup,
    caller: &Caller,
    now_ms: u64,
) -> Result<Authenticated, Refusal> {
    let mut who = Authenticated {
        caller: caller.clone(),
        session: None,
        groups: BTreeSet::new(),
        rights: RightsInEffect::Bound,
    };
    if let Caller::Principal { principal, credential } = caller {
        let record = facts.principal(*principal).ok_or(Refusal::CredentialInvalid)?;
        if !Mutant::TrustCredential.active() {
            if record.disabled {
                return Err(Refusal::CredentialInvalid);
            }
            who.session = check_credential(facts, *principal, credential, now_ms)?;
            if record.until_ms.is_some_and(|end| now_ms >= end) {
                return Err(Refusal::CredentialExpired);
            }
        }
        who.rights = RightsInEffect::of(&record);
        who.groups.clone_from(&record.groups);
        // An issuer's groups can have roles in any instance, so a service is in none of them.
        if let Some(CredentialRef::Subject { groups, .. }) =
            who.credential().map(CredentialRef::origin)
            && !record.is_service()
        {
            let asserted = groups.clone();
            who.groups.extend(asserted);
        }
    }
    Ok(who)
}

/// Whether a credential that a principal presented earlier is still unrevoked. Expiry is ignored, and so is the end of a
/// login: what was asked for with it depends on the credential behind it.
pub(crate) fn is_unrevoked(
    state: &State<'_>,
    who: PrincipalId,
    credential: &CredentialRef,
) -> bool {
    check_credential(state, who, credential.origin(), 0).is_ok()
}

/// Authenticates the requester of an approved command, with its current groups plus the `asserted` ones.
///
/// # Errors
/// [`Refusal::CredentialInvalid`] if the principal is disabled.
pub(crate) fn on_behalf(
    state: &State<'_>,
    principal: PrincipalId,
    approval: ApprovalId,
    asserted: &BTreeSet<String>,
) -> Result<Authenticated, Refusal> {
    let found = state.principal(principal).filter(|found| !found.disabled);
    let found = found.ok_or(Refusal::CredentialInvalid)?;

    let rights = RightsInEffect::of(&found);
    let is_person = !found.is_service();
    let mut groups = found.groups;
    groups.extend(asserted.iter().filter(|_| is_person).cloned());
    let caller = Caller::Principal { principal, credential: CredentialRef::Approval(approval) };
    Ok(Authenticated { caller, session: None, groups, rights })
}

/// Returns a caller that can make every change within `scope`. It stands in for the approvers of a manifest in dry runs.
pub(crate) fn stand_in(scope: Scope) -> Authenticated {
    let credential = CredentialRef::Approval(ApprovalId(uuid::Uuid::nil()));
    let caller = Caller::Principal { principal: PrincipalId(uuid::Uuid::max()), credential };
    Authenticated {
        caller,
        session: None,
        groups: BTreeSet::new(),
        rights: RightsInEffect::StandIn(scope),
    }
}

/// Checks that a credential is valid for `principal`. Returns the session if it is a session token.
pub(super) fn check_credential(
    facts: &dyn AccessLookup,
    principal: PrincipalId,
    credential: &CredentialRef,
    now_ms: u64,
) -> Result<Option<Box<SessionConstraints>>, Refusal> {
    match credential {
        CredentialRef::Token(id) | CredentialRef::AccessKey(id) => {
            let token = facts.token(*id).ok_or(Refusal::CredentialInvalid)?;
            let is_of_its_kind =
                token.access_key.is_some() == matches!(credential, CredentialRef::AccessKey(_));
            if token.revoked || token.principal != principal || !is_of_its_kind {
                return Err(Refusal::CredentialInvalid);
            }
            // A token is already invalid at the instant of its expiry.
            if token.expires_at_ms.is_some_and(|end| now_ms >= end) {
                return Err(Refusal::CredentialExpired);
            }
            let Some(session) = &token.session else { return Ok(None) };
            if session.generation != facts.generation() {
                return Err(Refusal::CredentialExpired);
            }
            check_credential(facts, principal, &session.begun_with, now_ms)?;
            Ok(Some(session.clone()))
        }
        CredentialRef::Login(login) => {
            check_credential(facts, principal, &login.origin, now_ms)?;
            login.check(facts, principal, now_ms).map(|()| None)
        }
        CredentialRef::Approval(_) => Err(Refusal::CredentialInvalid),
        CredentialRef::Certificate(_, Some(key)) if facts.is_revoked(key) => {
            Err(Refusal::CredentialInvalid)
        }
        CredentialRef::Certificate(uri, _) => check_owner(facts, principal, uri).map(|()| None),
        CredentialRef::Subject { issuer, subject, expires_at_ms, pattern, .. } => {
            if !facts.has_issuer(issuer) {
                return Err(Refusal::CredentialInvalid);
            }
            check_owner(
                facts,
                principal,
                &credentials::jwt_id(issuer, subject, pattern.as_deref()),
            )?;
            if now_ms < *expires_at_ms { Ok(None) } else { Err(Refusal::CredentialExpired) }
        }
    }
}

fn check_owner(
    facts: &dyn AccessLookup,
    principal: PrincipalId,
    credential: &str,
) -> Result<(), Refusal> {
    let is_owner = facts.owner_of(credential) == Some(principal);
    if is_owner { Ok(()) } else { Err(Refusal::CredentialInvalid) }
}
