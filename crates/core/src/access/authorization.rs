//! Decides whether a caller's role bindings permit an action on a resource. The default is to deny.

use super::authentication::{AccessLookup, Authenticated, RightsInEffect};
use super::caller::Caller;
use super::exclusive::Exclusion;
use super::grant::{Scope, Subject};
use super::model::BindingRecord;
use super::resource::Resource;
use super::restriction::{ContextCondition, Restriction, Rights};
use super::roles::{Action, Role};
use crate::approvals::entitlement::Entitlement;
use crate::ids::PrincipalId;
use crate::machine::outcome::{Refusal, RestrictionProblem, TeamProblem};
use std::collections::BTreeSet;

/// Proof that a role of the caller permits `action` on a resource. Only this module makes one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Authorized {
    action: Action,
    on: Resource,
    by: Option<Role>,
    is_conditional: bool,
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

    /// Whether the permission depends on the call's encryption context, and so holds for no other call.
    pub fn is_conditional(self) -> bool {
        self.is_conditional
    }
}

/// Says whether the encryption context of a call meets a condition.
pub type ContextCheck<'a> = &'a dyn Fn(&ContextCondition) -> bool;

/// The actions that a suspended principal keeps, if its roles permit them. It needs them to review and request removals.
const KEPT_IN_SUSPENSION: [Action; 2] = [Action::Status, Action::ListAccess];

/// For a call that has no encryption context.
const NO_CONTEXT: ContextCheck<'static> = &|_| false;

/// For the approval request of a key use. The node checks the context before the request, and again before the use.
pub(crate) const CHECKED_BY_NODE: ContextCheck<'static> = &|_| true;

/// Checks that a binding of the caller permits `action` on a resource at `now_ms`, for a call without an encryption
/// context.
///
/// A resource outside all scopes of the caller's roles is reported as not found, to hide its existence. The cluster
/// itself is not hidden. A caller without any role always gets "permission denied", which reveals nothing either.
///
/// # Errors
/// [`Refusal::PermissionDenied`], [`Refusal::Restriction`] or [`Refusal::NotFound`].
pub fn authorize(
    facts: &dyn AccessLookup,
    who: &Authenticated,
    action: Action,
    on: Resource,
    now_ms: u64,
) -> Result<Authorized, Refusal> {
    authorize_in_context(facts, who, action, on, NO_CONTEXT, now_ms)
}

/// Like [`authorize`], for a call that may have an encryption context. `meets` is called only if a binding has a
/// condition.
///
/// # Errors
/// As [`authorize`].
pub fn authorize_in_context(
    facts: &dyn AccessLookup,
    who: &Authenticated,
    action: Action,
    on: Resource,
    meets: ContextCheck<'_>,
    now_ms: u64,
) -> Result<Authorized, Refusal> {
    let free = |by| Ok(Authorized { action, on, by, is_conditional: false });
    let principal = match who.caller() {
        Caller::Principal { principal, .. } => *principal,
        // An operator certificate permits reading the cluster status and no other role-based action.
        Caller::Operator { .. } if action == Action::Status => return free(Some(Role::Operator)),
        Caller::Operator { .. } | Caller::Custodian | Caller::Cluster => {
            return Err(Refusal::PermissionDenied { action });
        }
    };
    if action == Action::Random {
        return free(None);
    }
    if who.rights() != RightsInEffect::Bound {
        return HeldRoles::of(facts, who, now_ms).permit_in_context(action, on, meets);
    }
    let mut check = PermissionCheck::of(action, on, meets);
    let subjects = || subjects(principal, who.groups());
    // The bindings in other scopes cannot permit a use, and a caller may have thousands of them.
    for subject in subjects() {
        facts.each_binding_on(&subject, on, &mut |it| check.see_current(it, now_ms));
    }
    if !check.holds_here {
        subjects().for_each(|it| facts.each_binding(&it, &mut |it| check.see_current(it, now_ms)));
    }
    let authorized = check.verdict()?;

    match Exclusion::of(facts, action, on, principal) {
        None => Ok(authorized),
        Some(exclusion) => authorize_accepted(who, &exclusion, authorized, meets, now_ms),
    }
}

/// Repeats the check of a key use in an instance with an exclusive policy, without what that has not accepted.
#[cold]
fn authorize_accepted(
    who: &Authenticated,
    exclusion: &Exclusion<'_>,
    Authorized { action, on, .. }: Authorized,
    meets: ContextCheck<'_>,
    now_ms: u64,
) -> Result<Authorized, Refusal> {
    if let Some(lacking) = who.credential().and_then(|shown| exclusion.of_call(shown).pop()) {
        return Err(not_accepted(lacking));
    }

    exclusion.check_bindings(who.groups(), PermissionCheck::of(action, on, meets), now_ms)
}

impl Exclusion<'_> {
    /// Whether the principal's accepted bindings permit a key use, whichever credential it has.
    pub fn leaves_use(
        &self,
        action: Action,
        on: Resource,
        meets: ContextCheck<'_>,
        now_ms: u64,
    ) -> bool {
        self.check_bindings(&self.who.groups, PermissionCheck::of(action, on, meets), now_ms)
            .is_ok()
    }

    fn check_bindings(
        &self,
        groups: &BTreeSet<String>,
        mut check: PermissionCheck<'_>,
        now_ms: u64,
    ) -> Result<Authorized, Refusal> {
        let (action, on, mut lacking) = (check.action, check.on, None);
        for subject in subjects(self.who.id, groups) {
            self.facts.each_binding_on(&subject, on, &mut |it| match self.of_binding(it).pop() {
                None => check.see_current(it, now_ms),
                found if on.is_in(it.grant.scope) && it.rights().permits(action) => lacking = found,
                Some(_) => {}
            });
        }
        check.verdict().map_err(|other| lacking.map_or(other, not_accepted))
    }
}

fn not_accepted(lacking: Entitlement) -> Refusal {
    TeamProblem::NotAccepted(lacking.kind).into()
}

/// A principal and its groups.
pub(super) fn subjects(
    principal: PrincipalId,
    groups: &BTreeSet<String>,
) -> impl Iterator<Item = Subject> {
    [Subject::Principal(principal)].into_iter().chain(groups.iter().cloned().map(Subject::Group))
}

/// Accumulates a caller's bindings and decides whether they permit an action on a resource.
struct PermissionCheck<'a> {
    action: Action,
    on: Resource,
    meets: ContextCheck<'a>,
    /// The first role that permits the action with any context.
    always_by: Option<Role>,
    /// The role of a binding whose condition the call meets.
    matched_by: Option<Role>,
    /// What keeps a binding from permitting the action although its role does.
    obstacle: Option<RestrictionProblem>,
    holds_any: bool,
    holds_here: bool,
}

impl<'a> PermissionCheck<'a> {
    fn of(action: Action, on: Resource, meets: ContextCheck<'a>) -> Self {
        let (always_by, matched_by, obstacle, holds_any, holds_here) = Default::default();
        Self { action, on, meets, always_by, matched_by, obstacle, holds_any, holds_here }
    }

    fn see_current(&mut self, binding: &BindingRecord, now_ms: u64) {
        if binding.is_current(now_ms) {
            self.see(binding.rights(), binding.grant.scope);
        }
    }

    fn see(&mut self, rights: Rights<'_>, scope: Scope) {
        let (action, role) = (self.action, rights.role);
        // A role in any scope is enough to read the cluster status.
        let here = self.on.is_in(scope) || action == Action::Status;
        self.holds_any = true;
        self.holds_here |= here;
        if !here || !role.permits(action) {
            return;
        }
        if !rights.permits(action) {
            self.obstacle.get_or_insert(RestrictionProblem::ActionExcluded { role, action });
            return;
        }
        match rights.condition(action) {
            None => self.always_by = Some(self.always_by.map_or(role, |by| by.min(role))),
            Some(_) if self.always_by.or(self.matched_by).is_some() => {}
            Some(condition) if (self.meets)(condition) => self.matched_by = Some(role),
            // An unmet condition tells the caller more than an excluded action. One of them is enough.
            Some(_)
                if matches!(self.obstacle, Some(RestrictionProblem::ContextMismatch { .. })) => {}
            Some(condition) => {
                let condition = condition.to_string();
                self.obstacle = Some(RestrictionProblem::ContextMismatch { action, condition });
            }
        }
    }

    fn verdict(self) -> Result<Authorized, Refusal> {
        let Self { action, on, always_by, matched_by, obstacle, holds_any, holds_here, .. } = self;
        match (always_by.or(matched_by), obstacle) {
            (by @ Some(_), _) => {
                Ok(Authorized { action, on, by, is_conditional: always_by.is_none() })
            }
            (None, Some(obstacle)) => Err(obstacle.into()),
            (None, None) if holds_here || !holds_any || on == Resource::Cluster => {
                Err(Refusal::PermissionDenied { action })
            }
            (None, None) => Err(Refusal::NotFound { what: on.thing() }),
        }
    }
}

/// The role bindings that a principal holds at one moment, directly or through its groups.
#[derive(Clone, Debug)]
pub struct HeldRoles {
    bindings: BTreeSet<(Role, Scope, Option<Box<Restriction>>)>,
    /// Whether a suspension has narrowed the bindings.
    is_suspended: bool,
}

impl HeldRoles {
    /// The roles that `principal` holds at `now_ms`.
    pub fn by(
        facts: &dyn AccessLookup,
        principal: PrincipalId,
        groups: &BTreeSet<String>,
        now_ms: u64,
    ) -> Self {
        let bound = Self::bound_to(facts, principal, groups, now_ms);
        let is_suspended = facts.principal(principal).is_some_and(|found| found.is_suspended());
        if is_suspended { bound.suspended() } else { bound }
    }

    /// Like [`Self::by`], but ignores a suspension, as approvals do.
    pub(crate) fn bound_to(
        facts: &dyn AccessLookup,
        principal: PrincipalId,
        groups: &BTreeSet<String>,
        now_ms: u64,
    ) -> Self {
        let mut held = BTreeSet::new();
        for subject in subjects(principal, groups) {
            facts.each_binding(&subject, &mut |it| {
                if it.is_current(now_ms) {
                    held.insert((it.grant.role, it.grant.scope, it.restriction.clone()));
                }
            });
        }
        Self { bindings: held, is_suspended: false }
    }

    /// The roles that a caller holds at `now_ms`.
    pub fn of(facts: &dyn AccessLookup, who: &Authenticated, now_ms: u64) -> Self {
        let mut bound = Self::bound_to(facts, who.caller().principal(), who.groups(), now_ms);
        match who.rights() {
            RightsInEffect::Bound => bound,
            RightsInEffect::Suspended => bound.suspended(),
            RightsInEffect::Administrator | RightsInEffect::AskingForRole => {
                bound.bindings.insert((Role::Administrator, Scope::Cluster, None));
                bound
            }
            RightsInEffect::StandIn(scope) => {
                let roles = [Role::Administrator, Role::Manager, Role::Operator];
                bound.bindings.extend(roles.map(|role| (role, scope, None)));
                bound
            }
        }
    }

    /// Narrows each binding to the actions that a suspended principal keeps.
    fn suspended(&self) -> Self {
        let narrowed = self.all().map(|(rights, scope)| {
            let kept = KEPT_IN_SUSPENSION.into_iter().filter(|action| rights.permits(*action));
            let restriction = Restriction { actions: Some(kept.collect()), context: None };
            (rights.role, scope, Some(Box::new(restriction)))
        });
        Self { bindings: narrowed.collect(), is_suspended: true }
    }

    /// Checks that one of the bindings permits `action` on a resource, see [`authorize`].
    ///
    /// # Errors
    /// As [`authorize`].
    pub fn permit(&self, action: Action, on: Resource) -> Result<Authorized, Refusal> {
        self.permit_in_context(action, on, NO_CONTEXT)
    }

    /// Like [`Self::permit`], for a call that may have an encryption context.
    ///
    /// # Errors
    /// As [`authorize`].
    pub fn permit_in_context(
        &self,
        action: Action,
        on: Resource,
        meets: ContextCheck<'_>,
    ) -> Result<Authorized, Refusal> {
        let mut check = PermissionCheck::of(action, on, meets);
        self.all().for_each(|(rights, scope)| check.see(rights, scope));

        match check.verdict() {
            Err(_) if self.is_suspended => Err(Refusal::Suspended { action }),
            verdict => verdict,
        }
    }

    /// Checks that a binding without a restriction permits `action` on a resource. Commands that can widen rights in
    /// other ways than by a grant need this, because no restriction could bound their effect.
    ///
    /// # Errors
    /// [`RestrictionProblem::NeedsUnrestricted`].
    pub fn permit_unrestricted(&self, action: Action, on: Resource) -> Result<(), Refusal> {
        match self.on(on).any(|rights| rights.is_unrestricted() && rights.permits(action)) {
            true => Ok(()),
            false => Err(RestrictionProblem::NeedsUnrestricted { action }.into()),
        }
    }

    /// Checks that the holder may create or remove a binding with the rights `granted` on a resource. Principals grant
    /// only what they hold, except for an Administrator whose binding is not narrowed.
    ///
    /// # Errors
    /// [`Refusal::GrantNotHeld`] or [`Refusal::Restriction`].
    pub fn permit_grant(&self, granted: Rights<'_>, on: Resource) -> Result<(), Refusal> {
        let binds =
            |it: &Rights<'_>| it.permits(Action::BindRole) && it.role.may_grant(granted.role);
        let binding: Vec<_> = self.on(on).filter(binds).collect();
        if binding.is_empty() {
            return Err(Refusal::GrantNotHeld { role: granted.role });
        }
        if binding.iter().any(|it| it.is_unrestricted()) {
            return Ok(());
        }
        let holds = |action| self.on(on).any(|it| it.covers(action, granted.condition(action)));
        if let Some(action) = granted.actions().find(|action| !holds(*action)) {
            return Err(RestrictionProblem::NotHeld { action }.into());
        }
        if granted.is_unrestricted() && granted.permits(Action::BindRole) {
            return Err(RestrictionProblem::NeedsUnrestricted { action: Action::BindRole }.into());
        }
        Ok(())
    }

    /// Whether an Administrator binding permits `action` on a resource.
    pub fn administers(&self, action: Action, on: Resource) -> bool {
        self.on(on).any(|it| it.role == Role::Administrator && it.permits(action))
    }

    /// Whether the principal holds no role.
    pub fn is_empty(&self) -> bool {
        self.bindings.is_empty()
    }

    /// The rights of each binding, with its scope.
    pub fn all(&self) -> impl Iterator<Item = (Rights<'_>, Scope)> {
        self.bindings.iter().map(|(role, scope, restriction)| {
            (Rights { role: *role, restriction: restriction.as_deref() }, *scope)
        })
    }

    /// The rights of each binding that applies to a resource.
    pub fn on(&self, on: Resource) -> impl Iterator<Item = Rights<'_>> {
        self.all().filter(move |(_, scope)| on.is_in(*scope)).map(|(rights, _)| rights)
    }

    /// The scopes in which one of the bindings permits `action`, at least with some encryption context.
    pub fn scopes(&self, action: Action) -> impl Iterator<Item = Scope> {
        self.all().filter(move |(rights, _)| rights.permits(action)).map(|(_, scope)| scope)
    }
}
