//! Authentication and authorization: the only place where credentials and roles are checked. `apply` checks against the
//! state at its log index, the data plane against a view at or after its read barrier.

pub(crate) mod binding_limits_and_gc;
pub(crate) mod caller;
pub(crate) mod commands;
pub mod credentials;
pub(crate) mod grant;
pub mod issuers;
pub mod model;
pub(crate) mod principal_helpers;
pub mod roles;

use crate::ids::{ApprovalId, InstanceId, KeyId, PrincipalId, RingId, TokenId};
use crate::keys::model::KeyRecord;
use crate::machine::outcome::{ObjectKind, Refusal};
use crate::mutants::Mutant;
use crate::state::State;
use caller::{Caller, CredentialRef};
use credentials::Credential;
use grant::{Scope, Subject};
use model::{BindingRecord, PrincipalRecord, SessionConstraints, TokenRecord};
use roles::{Action, Role};
use std::collections::BTreeSet;

/// The lookups that authentication and authorization need. All results come from one consistent state.
pub trait AccessLookup {
    /// Looks up a principal by id.
    fn principal(&self, id: PrincipalId) -> Option<PrincipalRecord>;
    /// Looks up an API token by id.
    fn token(&self, id: TokenId) -> Option<TokenRecord>;
    /// Returns the principal that owns the credential with this id, see [`Credential::id`].
    fn owner_of(&self, credential: &str) -> Option<PrincipalId>;
    /// Whether a JWT issuer with this name exists.
    fn has_issuer(&self, name: &str) -> bool;
    /// The seal generation, a counter that increases each time the cluster is sealed.
    fn generation(&self) -> u64;
    /// Whether certificates whose public key has this SHA-256 hash are revoked.
    fn is_revoked(&self, key: &[u8; 32]) -> bool;
    /// Calls `see` for each role binding of `subject`.
    fn each_binding(&self, subject: &Subject, see: &mut dyn FnMut(&BindingRecord));
}

impl AccessLookup for State<'_> {
    fn principal(&self, id: PrincipalId) -> Option<PrincipalRecord> {
        State::principal(self, id)
    }

    fn token(&self, id: TokenId) -> Option<TokenRecord> {
        State::token(self, id)
    }

    fn owner_of(&self, credential: &str) -> Option<PrincipalId> {
        State::owner_of(self, credential)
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

    fn each_binding(&self, subject: &Subject, see: &mut dyn FnMut(&BindingRecord)) {
        self.bindings_of(subject).iter().for_each(see);
    }
}

/// A caller whose credential has been verified by [`authenticate`].
#[derive(Clone, Debug)]
pub struct Authenticated {
    caller: Caller,
    /// The console session, if the caller presented a session token.
    session: Option<Box<SessionConstraints>>,
    groups: BTreeSet<String>,
}

impl Authenticated {
    /// The caller.
    pub fn caller(&self) -> &Caller {
        &self.caller
    }

    /// The caller's long-lived credential. For a session, this is the credential that was used to sign in.
    pub(crate) fn credential(&self) -> Option<&CredentialRef> {
        match &self.caller {
            Caller::Principal { credential, .. } => {
                Some(self.session.as_ref().map_or(credential, |session| &session.begun_with))
            }
            Caller::Operator { .. } | Caller::Custodian | Caller::Cluster => None,
        }
    }

    /// Whether the caller presented a session token.
    pub(crate) fn is_in_session(&self) -> bool {
        self.session.is_some()
    }

    /// The caller's groups: those stored in the cluster and those that its JWT asserts.
    pub(crate) fn groups(&self) -> &BTreeSet<String> {
        &self.groups
    }
}

/// The target of an action, for authorization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// The cluster itself.
    Cluster,
    /// An instance.
    Instance(InstanceId),
    /// A key ring.
    Ring(InstanceId, RingId),
    /// A key, with the instance and key ring that contain it.
    Key(InstanceId, RingId, KeyId),
    /// A key that does not exist.
    UnknownKey,
}

impl Resource {
    /// Returns the resource for a key, including its instance and key ring.
    pub fn of_key(key: &KeyRecord) -> Self {
        Self::Key(key.instance, key.ring, key.id)
    }

    /// The instance that contains this resource, if any.
    pub fn instance(self) -> Option<InstanceId> {
        match self {
            Self::Cluster | Self::UnknownKey => None,
            Self::Instance(instance) | Self::Ring(instance, _) | Self::Key(instance, ..) => {
                Some(instance)
            }
        }
    }

    /// Returns the resource that a scope names.
    pub fn of_scope(state: &State<'_>, scope: Scope) -> Self {
        let key = if let Scope::Key(key) = scope { state.key(key) } else { None };
        Self::in_scope(scope, key.as_ref())
    }

    /// Like `of_scope`, but takes the key record of a key scope instead of reading it from the state.
    pub(crate) fn in_scope(scope: Scope, key: Option<&KeyRecord>) -> Self {
        match scope {
            Scope::Cluster => Self::Cluster,
            Scope::Instance(instance) => Self::Instance(instance),
            Scope::Ring(instance, ring) => Self::Ring(instance, ring),
            Scope::Key(_) => key.map_or(Self::UnknownKey, Self::of_key),
        }
    }

    /// Whether this resource lies within `scope`, so that roles bound in `scope` apply to it.
    pub fn is_in(self, scope: Scope) -> bool {
        let (instance, ring, key) = match self {
            Self::Cluster | Self::UnknownKey => (None, None, None),
            Self::Instance(instance) => (Some(instance), None, None),
            Self::Ring(instance, ring) => (Some(instance), Some(ring), None),
            Self::Key(instance, ring, key) => (Some(instance), Some(ring), Some(key)),
        };
        match scope {
            Scope::Cluster => true,
            Scope::Instance(of) => instance == Some(of),
            Scope::Ring(of, in_ring) => (instance, ring) == (Some(of), Some(in_ring)),
            Scope::Key(of) => key == Some(of),
        }
    }

    /// The object kind to report as not found to callers who may not see this resource.
    fn thing(self) -> ObjectKind {
        match self {
            Self::Cluster | Self::Instance(_) => ObjectKind::Instance,
            Self::Ring(..) => ObjectKind::Ring,
            Self::Key(..) | Self::UnknownKey => ObjectKind::Key,
        }
    }
}

/// Proof that a role of the caller permits `action` on a resource: only [`authorize`] makes one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Authorized {
    action: Action,
    on: Resource,
    by: Option<Role>,
}

impl Authorized {
    /// The permitted action.
    pub fn action(self) -> Action {
        self.action
    }

    /// The resource on which the action is permitted.
    pub fn on(self) -> Resource {
        self.on
    }

    /// The first role that permits the action; `None` if any authenticated caller may perform it.
    pub fn by(self) -> Option<Role> {
        self.by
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
    let mut who = Authenticated { caller: caller.clone(), session: None, groups: BTreeSet::new() };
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
        who.groups = record.groups;
        if let Some(CredentialRef::Subject { groups, .. }) = who.credential() {
            let asserted = groups.clone();
            who.groups.extend(asserted);
        }
    }
    Ok(who)
}

/// Whether a credential that a principal presented earlier is still unrevoked. Expiry is ignored.
pub(crate) fn is_unrevoked(
    state: &State<'_>,
    who: PrincipalId,
    credential: &CredentialRef,
) -> bool {
    check_credential(state, who, credential, 0).is_ok()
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
    let mut groups = found.ok_or(Refusal::CredentialInvalid)?.groups;
    groups.extend(asserted.iter().cloned());
    let caller = Caller::Principal { principal, credential: CredentialRef::Approval(approval) };
    Ok(Authenticated { caller, session: None, groups })
}

/// Checks that a credential is valid for `principal`. Returns the session if it is a session token.
fn check_credential(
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
            let Some(session) = token.session else { return Ok(None) };
            if session.generation != facts.generation() {
                return Err(Refusal::CredentialExpired);
            }
            check_credential(facts, principal, &session.begun_with, now_ms)?;
            Ok(Some(session))
        }
        CredentialRef::Approval(_) => Err(Refusal::CredentialInvalid),
        CredentialRef::Certificate(_, Some(key)) if facts.is_revoked(key) => {
            Err(Refusal::CredentialInvalid)
        }
        CredentialRef::Certificate(uri, _) => check_owner(facts, principal, uri).map(|()| None),
        CredentialRef::Subject { issuer, subject, expires_at_ms, .. } => {
            if !facts.has_issuer(issuer) {
                return Err(Refusal::CredentialInvalid);
            }
            let (issuer, subject) = (issuer.clone(), subject.clone());
            check_owner(facts, principal, &Credential::Subject { issuer, subject }.id())?;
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

/// Checks that a role of the caller permits `action` on a resource at `now_ms`. The default is to deny.
///
/// A resource outside all scopes of the caller's roles is reported as not found, to hide its existence. The cluster
/// itself is not hidden. A caller without any role always gets "permission denied", which reveals nothing either.
///
/// # Errors
/// [`Refusal::PermissionDenied`] or [`Refusal::NotFound`].
pub fn authorize(
    facts: &dyn AccessLookup,
    who: &Authenticated,
    action: Action,
    on: Resource,
    now_ms: u64,
) -> Result<Authorized, Refusal> {
    let denied = Refusal::PermissionDenied { action };
    let principal = match &who.caller {
        Caller::Principal { principal, .. } => *principal,
        // An operator certificate permits reading the cluster status and no other role-based action.
        Caller::Operator { .. } if action == Action::Status => {
            return Ok(Authorized { action, on, by: Some(Role::Operator) });
        }
        Caller::Operator { .. } | Caller::Custodian | Caller::Cluster => return Err(denied),
    };
    if action == Action::Random {
        return Ok(Authorized { action, on, by: None });
    }
    let mut judgement = PermissionCheck::of(action, on);
    each_role(facts, principal, &who.groups, now_ms, &mut |role, scope| judgement.see(role, scope));
    judgement.verdict()
}

/// Accumulates a caller's roles and decides whether they permit an action on a resource.
struct PermissionCheck {
    action: Action,
    on: Resource,
    by: Option<Role>,
    holds_any: bool,
    holds_here: bool,
}

impl PermissionCheck {
    fn of(action: Action, on: Resource) -> Self {
        Self { action, on, by: None, holds_any: false, holds_here: false }
    }

    fn see(&mut self, role: Role, scope: Scope) {
        // A role in any scope is enough to read the cluster status.
        let here = self.on.is_in(scope) || self.action == Action::Status;
        self.holds_any = true;
        self.holds_here |= here;
        if here && role.permits(self.action) {
            self.by = self.by.min(Some(role)).or(Some(role));
        }
    }

    fn verdict(self) -> Result<Authorized, Refusal> {
        let Self { action, on, by, holds_any, holds_here } = self;
        match by {
            Some(role) => Ok(Authorized { action, on, by: Some(role) }),
            None if holds_here || !holds_any || on == Resource::Cluster => {
                Err(Refusal::PermissionDenied { action })
            }
            None => Err(Refusal::NotFound { what: on.thing() }),
        }
    }
}

/// Calls `see` with each role and scope that a principal holds at `now_ms`, directly or through its groups.
fn each_role(
    facts: &dyn AccessLookup,
    principal: PrincipalId,
    groups: &BTreeSet<String>,
    now_ms: u64,
    see: &mut dyn FnMut(Role, Scope),
) {
    let mut see = |binding: &BindingRecord| {
        if binding.is_current(now_ms) {
            see(binding.grant.role, binding.grant.scope);
        }
    };
    facts.each_binding(&Subject::Principal(principal), &mut see);
    for group in groups {
        facts.each_binding(&Subject::Group(group.clone()), &mut see);
    }
}

/// The roles that a principal holds at one moment, directly or through its groups.
#[derive(Clone, Debug)]
pub struct HeldRoles(BTreeSet<(Role, Scope)>);

impl HeldRoles {
    /// The roles that `principal` holds at `now_ms`.
    pub fn by(
        facts: &dyn AccessLookup,
        principal: PrincipalId,
        groups: &BTreeSet<String>,
        now_ms: u64,
    ) -> Self {
        let mut held = BTreeSet::new();
        each_role(facts, principal, groups, now_ms, &mut |role, scope| {
            held.insert((role, scope));
        });
        Self(held)
    }

    /// The roles that a caller holds at `now_ms`.
    pub fn of(facts: &dyn AccessLookup, who: &Authenticated, now_ms: u64) -> Self {
        Self::by(facts, who.caller.principal(), &who.groups, now_ms)
    }

    /// Checks that one of the roles permits `action` on a resource, see [`authorize`].
    ///
    /// # Errors
    /// [`Refusal::PermissionDenied`] or [`Refusal::NotFound`].
    pub fn permit(&self, action: Action, on: Resource) -> Result<Authorized, Refusal> {
        let mut judgement = PermissionCheck::of(action, on);
        self.0.iter().for_each(|(role, scope)| judgement.see(*role, *scope));
        judgement.verdict()
    }

    /// Whether the principal holds no role.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The roles that apply to a resource.
    pub fn on(&self, on: Resource) -> impl Iterator<Item = Role> {
        self.0.iter().filter(move |(_, scope)| on.is_in(*scope)).map(|(role, _)| *role)
    }

    /// The scopes in which one of the roles permits `action`.
    pub fn scopes(&self, action: Action) -> impl Iterator<Item = Scope> {
        self.0.iter().filter(move |(role, _)| role.permits(action)).map(|(_, scope)| *scope)
    }
}
