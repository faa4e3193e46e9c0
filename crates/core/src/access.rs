//! Who may do what: the one place where credentials and roles are judged. Apply judges by the
//! records at its point of the log, the data plane by a view at or above its read barrier.

use crate::caller::{Caller, CredentialRef};
use crate::credentials::Credential;
use crate::grant::{Scope, Subject};
use crate::ids::{ApprovalId, InstanceId, KeyId, PrincipalId, RingId, TokenId};
use crate::model::{BindingRecord, KeyRecord, PrincipalRecord, Session, TokenRecord};
use crate::mutants::Mutant;
use crate::outcome::{ObjectKind, Refusal};
use crate::roles::{Action, Role};
use crate::state::State;
use std::collections::BTreeSet;

/// What the judgement needs to know. Answers come from one state.
pub trait AccessFacts {
    /// A principal.
    fn principal(&self, id: PrincipalId) -> Option<PrincipalRecord>;
    /// A token.
    fn token(&self, id: TokenId) -> Option<TokenRecord>;
    /// The principal for which a credential with this id stands, see [`Credential::id`].
    fn owner_of(&self, credential: &str) -> Option<PrincipalId>;
    /// Whether there is an issuer with this name.
    fn has_issuer(&self, name: &str) -> bool;
    /// The generation of the seal.
    fn generation(&self) -> u64;
    /// Whether certificates with this public key, by its SHA-256, are refused.
    fn is_revoked(&self, key: &[u8; 32]) -> bool;
    /// Shows the bindings of one subject.
    fn each_binding(&self, subject: &Subject, see: &mut dyn FnMut(&BindingRecord));
}

impl AccessFacts for State<'_> {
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

/// A caller whose credential is valid: only [`authenticate`] makes one.
#[derive(Clone, Debug)]
pub struct Authenticated {
    caller: Caller,
    /// What the session hangs on, if one was shown.
    session: Option<Box<Session>>,
    groups: BTreeSet<String>,
}

impl Authenticated {
    /// The caller.
    pub fn caller(&self) -> &Caller {
        &self.caller
    }

    /// What stands for a principal beyond this call: a session soon ends, so what that was begun with.
    pub(crate) fn credential(&self) -> Option<&CredentialRef> {
        match &self.caller {
            Caller::Principal { credential, .. } => {
                Some(self.session.as_ref().map_or(credential, |session| &session.begun_with))
            }
            Caller::Operator { .. } | Caller::Custodian | Caller::Cluster => None,
        }
    }

    /// Whether it has shown a session.
    pub(crate) fn is_in_session(&self) -> bool {
        self.session.is_some()
    }

    /// The groups through which it has roles: those kept in the cluster, and those that its credential asserts.
    pub(crate) fn groups(&self) -> &BTreeSet<String> {
        &self.groups
    }
}

/// On what something is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// The cluster itself.
    Cluster,
    /// An instance.
    Instance(InstanceId),
    /// A key ring.
    Ring(InstanceId, RingId),
    /// A key, where it lies.
    Key(InstanceId, RingId, KeyId),
    /// A key that does not exist.
    UnknownKey,
}

impl Resource {
    /// A key, where it lies.
    pub fn of_key(key: &KeyRecord) -> Resource {
        Resource::Key(key.instance, key.ring, key.id)
    }

    /// The instance in which it is.
    pub fn instance(self) -> Option<InstanceId> {
        match self {
            Resource::Cluster | Resource::UnknownKey => None,
            Resource::Instance(instance)
            | Resource::Ring(instance, _)
            | Resource::Key(instance, ..) => Some(instance),
        }
    }

    /// What a scope stands for.
    pub fn of_scope(state: &State<'_>, scope: Scope) -> Resource {
        let key = if let Scope::Key(key) = scope { state.key(key) } else { None };
        Resource::in_scope(scope, key.as_ref())
    }

    /// The same, by the record of the key that the scope may name.
    pub(crate) fn in_scope(scope: Scope, key: Option<&KeyRecord>) -> Resource {
        match scope {
            Scope::Cluster => Resource::Cluster,
            Scope::Instance(instance) => Resource::Instance(instance),
            Scope::Ring(instance, ring) => Resource::Ring(instance, ring),
            Scope::Key(_) => key.map_or(Resource::UnknownKey, Resource::of_key),
        }
    }

    /// Whether what is bound in `scope` holds here.
    pub fn is_in(self, scope: Scope) -> bool {
        let (instance, ring, key) = match self {
            Resource::Cluster | Resource::UnknownKey => (None, None, None),
            Resource::Instance(instance) => (Some(instance), None, None),
            Resource::Ring(instance, ring) => (Some(instance), Some(ring), None),
            Resource::Key(instance, ring, key) => (Some(instance), Some(ring), Some(key)),
        };
        match scope {
            Scope::Cluster => true,
            Scope::Instance(of) => instance == Some(of),
            Scope::Ring(of, in_ring) => (instance, ring) == (Some(of), Some(in_ring)),
            Scope::Key(of) => key == Some(of),
        }
    }

    /// As what it is missing to those who may not see it.
    fn thing(self) -> ObjectKind {
        match self {
            Resource::Cluster | Resource::Instance(_) => ObjectKind::Instance,
            Resource::Ring(..) => ObjectKind::Ring,
            Resource::Key(..) | Resource::UnknownKey => ObjectKind::Key,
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
    /// What is permitted.
    pub fn action(self) -> Action {
        self.action
    }

    /// On what.
    pub fn on(self) -> Resource {
        self.on
    }

    /// The first role that permits it; `None`: any authenticated caller may.
    pub fn by(self) -> Option<Role> {
        self.by
    }
}

/// Checks that the caller's credential is valid at `now_ms` (milliseconds since the Unix epoch).
///
/// # Errors
/// [`Refusal::CredentialInvalid`] or [`Refusal::CredentialExpired`].
pub fn authenticate(
    facts: &dyn AccessFacts,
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

/// Whether a principal still has a credential that it has shown once. That it ended since is no matter.
pub(crate) fn still_has(state: &State<'_>, who: PrincipalId, credential: &CredentialRef) -> bool {
    check_credential(state, who, credential, 0).is_ok()
}

/// The principal whose command others have agreed to, with what it may do now, in these groups beside its own.
///
/// # Errors
/// [`Refusal::CredentialInvalid`]: it is disabled.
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

/// If it is a session, gives what that hangs on.
fn check_credential(
    facts: &dyn AccessFacts,
    principal: PrincipalId,
    credential: &CredentialRef,
    now_ms: u64,
) -> Result<Option<Box<Session>>, Refusal> {
    match credential {
        CredentialRef::Token(id) => {
            let token = facts.token(*id).ok_or(Refusal::CredentialInvalid)?;
            if token.revoked || token.principal != principal {
                return Err(Refusal::CredentialInvalid);
            }
            // A right that ends is over at its end, not after it.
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
    facts: &dyn AccessFacts,
    principal: PrincipalId,
    credential: &str,
) -> Result<(), Refusal> {
    let is_owner = facts.owner_of(credential) == Some(principal);
    if is_owner { Ok(()) } else { Err(Refusal::CredentialInvalid) }
}

/// Checks that a role of the caller permits `action` on a resource at `now_ms`. Default is deny.
///
/// What lies outside of all that the caller's roles are bound to answers as if it did not exist; but that
/// there is a cluster is no secret. Who holds no role at all learns nothing of what exists, and is told
/// so.
///
/// # Errors
/// [`Refusal::PermissionDenied`] or [`Refusal::NotFound`].
pub fn authorize(
    facts: &dyn AccessFacts,
    who: &Authenticated,
    action: Action,
    on: Resource,
    now_ms: u64,
) -> Result<Authorized, Refusal> {
    let denied = Refusal::PermissionDenied { action };
    let principal = match &who.caller {
        Caller::Principal { principal, .. } => *principal,
        // The holder of an operator certificate sees how the cluster is; nothing more by role.
        Caller::Operator { .. } if action == Action::Status => {
            return Ok(Authorized { action, on, by: Some(Role::Operator) });
        }
        Caller::Operator { .. } | Caller::Custodian | Caller::Cluster => return Err(denied),
    };
    if action == Action::Random {
        return Ok(Authorized { action, on, by: None });
    }
    let mut judgement = Judgement::of(action, on);
    each_role(facts, principal, &who.groups, now_ms, &mut |role, scope| judgement.see(role, scope));
    judgement.verdict()
}

/// Whether roles permit an action on a resource: the one place where that is decided.
struct Judgement {
    action: Action,
    on: Resource,
    by: Option<Role>,
    holds_any: bool,
    holds_here: bool,
}

impl Judgement {
    fn of(action: Action, on: Resource) -> Judgement {
        Judgement { action, on, by: None, holds_any: false, holds_here: false }
    }

    fn see(&mut self, role: Role, scope: Scope) {
        // Whoever has a role anywhere sees how the cluster is.
        let here = self.on.is_in(scope) || self.action == Action::Status;
        self.holds_any = true;
        self.holds_here |= here;
        if here && role.permits(self.action) {
            self.by = self.by.min(Some(role)).or(Some(role));
        }
    }

    fn verdict(self) -> Result<Authorized, Refusal> {
        let Judgement { action, on, by, holds_any, holds_here } = self;
        match by {
            Some(role) => Ok(Authorized { action, on, by: Some(role) }),
            None if holds_here || !holds_any || on == Resource::Cluster => {
                Err(Refusal::PermissionDenied { action })
            }
            None => Err(Refusal::NotFound { what: on.thing() }),
        }
    }
}

/// Shows the roles that a principal holds at `now_ms`, by itself and through its groups, and where.
fn each_role(
    facts: &dyn AccessFacts,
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

/// The roles that a principal holds at one moment, by itself and through its groups.
#[derive(Clone, Debug)]
pub struct Held(BTreeSet<(Role, Scope)>);

impl Held {
    /// The roles that `principal` holds at `now_ms`.
    pub fn by(
        facts: &dyn AccessFacts,
        principal: PrincipalId,
        groups: &BTreeSet<String>,
        now_ms: u64,
    ) -> Held {
        let mut held = BTreeSet::new();
        each_role(facts, principal, groups, now_ms, &mut |role, scope| {
            held.insert((role, scope));
        });
        Held(held)
    }

    /// The roles that a caller holds at `now_ms`.
    pub fn of(facts: &dyn AccessFacts, who: &Authenticated, now_ms: u64) -> Held {
        Held::by(facts, who.caller.principal(), &who.groups, now_ms)
    }

    /// Whether a role permits `action` on a resource, see [`authorize`].
    ///
    /// # Errors
    /// [`Refusal::PermissionDenied`] or [`Refusal::NotFound`].
    pub fn permit(&self, action: Action, on: Resource) -> Result<Authorized, Refusal> {
        let mut judgement = Judgement::of(action, on);
        self.0.iter().for_each(|(role, scope)| judgement.see(*role, *scope));
        judgement.verdict()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The roles that hold on a resource.
    pub fn on(&self, on: Resource) -> impl Iterator<Item = Role> {
        self.0.iter().filter(move |(_, scope)| on.is_in(*scope)).map(|(role, _)| *role)
    }

    /// Where a role permits `action`.
    pub fn scopes(&self, action: Action) -> impl Iterator<Item = Scope> {
        self.0.iter().filter(move |(role, _)| role.permits(action)).map(|(_, scope)| *scope)
    }
}
