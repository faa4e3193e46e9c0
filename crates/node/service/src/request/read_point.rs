//! Authenticates and authorizes requests, and resolves their names, against one view at one point in time.

use super::call_context::{CallContext, RefusalAuditTarget};
use super::selector::{self, InstanceSelector, RingSelector, ScopeSelector};
use super::validate::KeySelector;
pub use super::view_and_time::ViewAndTime;
use super::visibility::Visibility;
use crate::access::encryption_context::LazyContext;
use crate::audit::journal_writer::AuditDraft;
use crate::error::ApiError;
use conclave_core::access::caller_roles::CallerRoles;
use conclave_core::access::lookup_purpose::LookupPurpose;
use conclave_core::access::restriction::Rights;
use conclave_core::access::roles::{Action, Role};
use conclave_core::access::{
    self, AccessLookup, Authenticated, Authorized, ContextCheck, HeldRoles, Resource,
};
use conclave_core::approvals;
use conclave_core::audit::caller_credential::CredentialId;
use conclave_core::feature_levels::BASELINE;
use conclave_core::ids::{InstanceId, KeyId, RingId, TokenId};
use conclave_core::instances::DEFAULT;
use conclave_core::keys::model::KeyRecord;
use conclave_core::keys::object::earlier_id;
use conclave_core::machine::command::Scope;
use conclave_core::machine::entry::{Caller, CredentialRef};
use conclave_core::machine::outcome::{ObjectKind, Refusal, RestrictionProblem};
use conclave_core::state::State;
use conclave_formats::names::NameError;
use conclave_formats::{Reason, advice};
use std::borrow::Borrow;
use std::convert::Infallible;
use std::num::NonZeroU32;

/// The object on which a call acts, as the caller named it.
#[derive(Clone, Copy)]
pub enum AccessTarget<'a> {
    /// The whole cluster.
    Cluster,
    /// The instance that the call's header selects, or the default instance.
    Here,
    /// A specific instance.
    Instance(&'a InstanceSelector),
    /// A key ring, by id or name.
    Ring(&'a RingSelector),
    /// A key, by id or alias.
    Key(&'a KeySelector),
    /// The scope of a role binding or approval policy.
    Scope(&'a ScopeSelector),
}

impl<'a> AccessTarget<'a> {
    /// The instance that a name includes, or else that of the call.
    pub fn instance_or_here(named: Option<&'a InstanceSelector>) -> Self {
        named.map_or(Self::Here, Self::Instance)
    }

    /// Returns the instance of a key or key ring that is given as `INSTANCE/NAME`.
    pub fn named_instance(self) -> Option<&'a InstanceSelector> {
        match self {
            Self::Key(key) | Self::Scope(ScopeSelector::Key(key)) => key.split().0,
            Self::Ring(ring) | Self::Scope(ScopeSelector::Ring(ring)) => ring.split().0,
            _ => None,
        }
    }

    /// Records the target on the call for the audit record of a refusal. `place` is the resolved target, if found.
    pub fn note(self, call: &CallContext, place: Option<Resource>) {
        let object = match (place, self) {
            (Some(Resource::Key(.., key)), _) => Some(RefusalAuditTarget::Key(key)),
            // The key was purged, or is not in the instance that the call names.
            (None, AccessTarget::Key(key)) => key.literal_id().map(RefusalAuditTarget::Key),
            _ => place.and_then(Resource::instance).map(RefusalAuditTarget::Instance),
        };
        if let Some(object) = object {
            call.is_about(object);
        }
    }

    /// Returns the `NOT_FOUND` error for a target that does not exist or that the caller may not see.
    pub fn missing(self, call: &CallContext) -> ApiError {
        let here = || match &call.instance {
            Some(instance) => ApiError::not_found(ObjectKind::Instance, instance),
            None => ApiError::not_found(ObjectKind::Instance, DEFAULT),
        };
        match self {
            AccessTarget::Cluster | AccessTarget::Here => here(),
            AccessTarget::Instance(selector) => ApiError::not_found(ObjectKind::Instance, selector),
            AccessTarget::Ring(RingSelector::In(_)) if call.has_fixed_instance => {
                ApiError::field("ring", NameError::RingName)
            }
            AccessTarget::Key(KeySelector::In(_)) if call.has_fixed_instance => {
                ApiError::field("key", NameError::Alias)
            }
            AccessTarget::Ring(selector) => ApiError::not_found(ObjectKind::Ring, selector),
            AccessTarget::Key(selector) => ApiError::not_found(ObjectKind::Key, selector),
            AccessTarget::Scope(ScopeSelector::Cluster) => here(),
            AccessTarget::Scope(ScopeSelector::Instance(selector)) => {
                AccessTarget::Instance(selector).missing(call)
            }
            AccessTarget::Scope(ScopeSelector::Ring(selector)) => {
                AccessTarget::Ring(selector).missing(call)
            }
            AccessTarget::Scope(ScopeSelector::Key(selector)) => {
                AccessTarget::Key(selector).missing(call)
            }
        }
    }
}

/// A source of key records: the state itself, or the record cache in front of it.
pub trait KeyLookup {
    /// A key record, owned or shared.
    type Key: Borrow<KeyRecord>;
    /// The error for a lookup that cannot determine whether the key exists.
    type Error;

    /// Returns the id of the key with this alias in an instance.
    fn id_of(&self, within: InstanceId, alias: &str) -> Result<Option<KeyId>, Self::Error>;
    /// Returns the id of the object with this earlier identifier in a key ring.
    fn id_of_object(&self, ring: RingId, identifier: &str) -> Result<Option<KeyId>, Self::Error>;
    /// Returns the record of a key.
    fn key_of(&self, id: KeyId) -> Result<Option<Self::Key>, Self::Error>;
}

impl KeyLookup for State<'_> {
    type Key = KeyRecord;
    type Error = Infallible;

    fn id_of(&self, within: InstanceId, alias: &str) -> Result<Option<KeyId>, Infallible> {
        Ok(self.alias(within, alias))
    }

    fn id_of_object(&self, ring: RingId, identifier: &str) -> Result<Option<KeyId>, Infallible> {
        Ok(self.object_by_earlier_id(ring, identifier))
    }

    fn key_of(&self, id: KeyId) -> Result<Option<KeyRecord>, Infallible> {
        Ok(self.key(id))
    }
}

impl ViewAndTime {
    /// Parses the scope of a new role binding. An omitted one is never wider than the instance that the caller works in.
    pub fn scope_of_grant(
        &self,
        call: &CallContext,
        role: Role,
        scope: &str,
    ) -> Result<ScopeSelector, ApiError> {
        let is_of_cluster =
            role == Role::Operator || (role == Role::Administrator && call.instance.is_none());
        if !scope.is_empty() || is_of_cluster {
            return selector::scope(scope);
        }

        match &call.instance {
            Some(selected) => Ok(ScopeSelector::Instance(selected.clone())),
            None if self.view.instances().nth(1).is_none() => Ok(ScopeSelector::Cluster),
            None => {
                self.authenticate(call)?;
                let next = advice![
                    "set ",
                    Scope,
                    ", to cluster for all instances, or select one with ",
                    Instance
                ];
                Err(ApiError::field(
                    "scope",
                    "is required, because the cluster has several instances",
                )
                .with_next(next))
            }
        }
    }

    /// Fails unless the cluster is at a feature level at which this release serves. Commands have their own check.
    pub fn check_level(&self) -> Result<(), Refusal> {
        let (needed, level) = (BASELINE, self.view.feature_level());
        if needed <= level { Ok(()) } else { Err(Refusal::FeatureLevel { needed, level }) }
    }

    /// Identifies the caller and checks that its credential is valid at this read point.
    pub fn authenticate(&self, call: &CallContext) -> Result<Authenticated, ApiError> {
        self.good(call, &self.identify(call)?)
    }

    /// Checks the credential's validity, marks the connection as authenticated and applies the rate limit.
    fn good(&self, call: &CallContext, caller: &Caller) -> Result<Authenticated, ApiError> {
        let who =
            access::authenticate(&*self.view, caller, self.now.rights_ms()).inspect_err(|_| {
                call.presents(|| access::audit_credential(&*self.view, caller));
            })?;
        self.note_credential(call, &who);
        call.peer.standing.mark_authenticated();
        call.count(caller.principal())?;
        Ok(who)
    }

    /// Keeps the caller's credential for the audit records of the call, and updates its last use.
    fn note_credential(&self, call: &CallContext, who: &Authenticated) {
        let lasting = call.presents(|| who.audit_credential());
        let (Some(lasting), Caller::Principal { principal, credential }) = (lasting, who.caller())
        else {
            return;
        };
        call.note_use(&lasting.id, *principal, self.now.unscaled_ms);
        // Of the credentials that stand in for another, only sessions are stored and listed.
        if let (Some(session), CredentialRef::Token(_)) = (lasting.session, credential) {
            call.note_use(&CredentialId::Token(session), *principal, self.now.unscaled_ms);
        }
    }

    /// Resolves the presented credential to a caller, without checking that it is still valid.
    fn identify(&self, call: &CallContext) -> Result<Caller, ApiError> {
        let identified = call.identify(&self.view, self.now.rights_ms());
        let identified = identified.inspect(|caller| call.shows(caller.principal()));
        match identified {
            // There are no principals before `Init`, so this error is more useful than "unknown credential".
            Err(_) if self.view.seal().is_none() => Err(ApiError::not_initialized()),
            Err(error) if self.view.seal().is_some_and(|seal| seal.pending_plan().is_some()) => {
                Err(error.with_next(advice![
                    "tokens work once the custodians have confirmed the setup plan: ",
                    ConfirmPlan
                ]))
            }
            identified => identified,
        }
    }

    /// Authenticates the caller and checks that one of its roles permits `action` on the cluster.
    pub fn judge(&self, call: &CallContext, action: Action) -> Result<Authenticated, ApiError> {
        let who = self.authenticate(call)?;
        access::authorize(&*self.view, &who, action, Resource::Cluster, self.now.rights_ms())
            .map_err(|refusal| self.denial(call, AccessTarget::Cluster, refusal))?;
        Ok(who)
    }

    /// Authenticates the caller and checks that one of its roles permits `action` on the target `on`.
    pub fn authorize_on(
        &self,
        call: &CallContext,
        action: Action,
        state: &State<'_>,
        on: AccessTarget<'_>,
    ) -> Result<Authenticated, ApiError> {
        let who = self.authenticate(call)?;
        self.permit(call, &who, action, on, self.place(call, state, on))?;
        Ok(who)
    }

    /// Checks that a role permits `action` on the target `on`. `place` is the resolved target, if it exists.
    pub fn permit(
        &self,
        call: &CallContext,
        who: &Authenticated,
        action: Action,
        on: AccessTarget<'_>,
        place: Option<Resource>,
    ) -> Result<Authorized, ApiError> {
        self.permit_in_context(call, who, action, on, place, &|_| false)
    }

    /// Like `permit`, for a key use that may have an encryption context.
    pub(crate) fn permit_in_context(
        &self,
        call: &CallContext,
        who: &Authenticated,
        action: Action,
        on: AccessTarget<'_>,
        place: Option<Resource>,
        meets: ContextCheck<'_>,
    ) -> Result<Authorized, ApiError> {
        let (resource, now_ms) = (place.unwrap_or(Resource::UnknownKey), self.now.rights_ms());
        let judged =
            access::authorize_in_context(&*self.view, who, action, resource, meets, now_ms);
        self.seen(call, action, on, place, judged)
    }

    /// Checks that the caller may perform the operation for which a front end makes this call.
    pub fn authorize_purpose(
        &self,
        call: &CallContext,
        purpose: &LookupPurpose,
        state: &State<'_>,
        on: AccessTarget<'_>,
    ) -> Result<(), ApiError> {
        debug_assert!(!purpose.actions.is_empty(), "a lookup without actions checks nothing");
        for &action in &purpose.actions {
            let who = self.authorize_to_request(call, action, state, on)?;
            if let Some(associated_data) = &purpose.associated_data {
                let (context, place) = (
                    LazyContext::of(call.context_source(Some(associated_data))),
                    self.place(call, state, on),
                );
                self.permit_in_context(call, &who, action, on, place, &|it| context.meets(it))?;
            }
        }
        Ok(())
    }

    /// Like `authorize_on`, but checks the weaker permission to request a change that may need approval.
    pub fn authorize_to_request(
        &self,
        call: &CallContext,
        action: Action,
        state: &State<'_>,
        on: AccessTarget<'_>,
    ) -> Result<Authenticated, ApiError> {
        let who = self.authenticate(call)?;
        let place = self.place(call, state, on);
        let resource = place.unwrap_or(Resource::UnknownKey);
        let now_ms = self.now.rights_ms();
        let judged = approvals::may_request(&*self.view, &who, action, resource, now_ms);
        self.seen(call, action, on, place, judged)?;
        Ok(who)
    }

    /// Reports missing and invisible targets alike as `NOT_FOUND`. Counts permitted calls against the instance quota.
    pub(crate) fn seen<T>(
        &self,
        call: &CallContext,
        action: Action,
        on: AccessTarget<'_>,
        place: Option<Resource>,
        judged: Result<T, Refusal>,
    ) -> Result<T, ApiError> {
        on.note(call, place);
        match (judged, place) {
            (Ok(permitted), Some(place)) => {
                if action == Action::DisableKey {
                    call.revokes();
                }
                let counted = place.instance().map(|instance| self.admit(call, action, instance));
                counted.transpose().map(|_| permitted)
            }
            (Ok(_), None) | (Err(Refusal::NotFound { .. }), _) => Err(on.missing(call)),
            (Err(refusal), _) => Err(self.denial(call, on, refusal)),
        }
    }

    /// Applies the instance's rules and quota to a call. The network rules spare an Administrator in what that role
    /// permits, so that a wrong rule can always be corrected.
    pub fn admit(
        &self,
        call: &CallContext,
        action: Action,
        instance: InstanceId,
    ) -> Result<(), ApiError> {
        let Some(record) = self.view.instance(instance) else { return Ok(()) };
        if let Some(rules) = &record.rules {
            let rule = rules.refusing(call.peer.address());
            if let Some(rule) = rule.filter(|_| !self.administers(call, action)) {
                let message = "the rules of the instance do not allow requests from this address";
                let next = advice!["connect from an allowed network; see the rules: ", GetInstance];
                return Err(
                    ApiError::new(Reason::PermissionDenied, message, next).with("rule", rule)
                );
            }
            if rules.metrics == Some(true) {
                call.meter(instance);
            }
        }
        let quota = record.quota;
        match quota.and_then(|quota| NonZeroU32::new(quota.calls_per_second)) {
            Some(per_second) => call.count_for_instance(instance, per_second),
            None => Ok(()),
        }
    }

    /// Whether a cluster-wide Administrator binding of the caller permits `action`.
    fn administers(&self, call: &CallContext, action: Action) -> bool {
        let holds = |who| self.held(&who).administers(action, Resource::Cluster);
        Role::Administrator.permits(action) && self.authenticate(call).is_ok_and(holds)
    }

    /// Returns the caller's roles, for filtering list results.
    pub fn held(&self, who: &Authenticated) -> HeldRoles {
        HeldRoles::of(&*self.view, who, self.now.rights_ms())
    }

    /// Reports the caller's roles to the front end that has made the call, if it asks for them.
    pub fn report_roles(&self, call: &CallContext, who: &Authenticated, state: &State<'_>) {
        if let Some(slot) = &call.options().roles_slot {
            let (address, now_ms) = (call.peer.address(), self.now.rights_ms());
            slot.0.get_or_init(|| CallerRoles::of(state, &self.view, who, address, now_ms));
        }
    }

    /// Returns the instance whose contents the call lists. If the caller can see nothing in that instance, fails with a
    /// permission error or `NOT_FOUND`.
    pub fn listed(
        &self,
        call: &CallContext,
        action: Action,
        state: &State<'_>,
        sight: &Visibility,
    ) -> Result<InstanceId, ApiError> {
        self.listed_in(call, None, action, state, sight)
    }

    /// Like [`Self::listed`], for a call that lists the contents of a key ring.
    pub fn listed_ring(
        &self,
        call: &CallContext,
        action: Action,
        state: &State<'_>,
        sight: &Visibility,
        selector: &RingSelector,
    ) -> Result<(InstanceId, RingId), ApiError> {
        if let Some((instance, ring)) = self.ring(call, state, selector)
            && sight.has_ring(instance, ring)
        {
            return self.admit(call, action, instance).map(|()| (instance, ring));
        }

        let named = selector.split().0.filter(|_| !call.has_fixed_instance);
        self.listed_in(call, named, action, state, sight)?;
        Err(AccessTarget::Ring(selector).missing(call))
    }

    /// Like [`Self::listed`], in the instance that a name includes, if it includes one.
    pub fn listed_in(
        &self,
        call: &CallContext,
        named: Option<&InstanceSelector>,
        action: Action,
        state: &State<'_>,
        sight: &Visibility,
    ) -> Result<InstanceId, ApiError> {
        let instance = self.instance_of_name(call, named);
        match instance.filter(|instance| sight.has_instance(*instance)) {
            Some(instance) => self.admit(call, action, instance).map(|()| instance),
            None => {
                let who = self.authenticate(call)?;
                let here = AccessTarget::instance_or_here(named);
                let place = self.place(call, state, here);
                // A caller with a narrowed binding in the instance knows that it exists.
                let held = self.held(&who);
                let narrowed = held.all().find(|(rights, scope)| {
                    rights.role.permits(action)
                        && !rights.permits(action)
                        && instance.is_some()
                        && Resource::of_scope(state, *scope).instance() == instance
                });
                if let Some((Rights { role, .. }, _)) = narrowed.filter(|_| !who.is_suspended()) {
                    here.note(call, place);
                    return Err(
                        Refusal::from(RestrictionProblem::ActionExcluded { role, action }).into()
                    );
                }
                self.permit(call, &who, action, here, place)?;
                Err(here.missing(call))
            }
        }
    }

    /// Returns the instance in which the call's names are resolved.
    pub fn within(&self, call: &CallContext) -> Result<InstanceId, ApiError> {
        self.within_named(call, None)
    }

    /// Like [`Self::instance_of_name`], but fails with `NOT_FOUND`.
    pub fn within_named(
        &self,
        call: &CallContext,
        named: Option<&InstanceSelector>,
    ) -> Result<InstanceId, ApiError> {
        let missing = || AccessTarget::instance_or_here(named).missing(call);
        self.instance_of_name(call, named).ok_or_else(missing)
    }

    /// Returns the instance in which a name is resolved: the one that it includes, or else that of the call.
    pub fn instance_of_name(
        &self,
        call: &CallContext,
        named: Option<&InstanceSelector>,
    ) -> Option<InstanceId> {
        match named {
            Some(_) if call.has_fixed_instance => None,
            _ => self.instance(named.or(call.instance.as_ref())),
        }
    }

    /// Resolves an instance selector; `None` selects the default instance.
    pub fn instance(&self, given: Option<&InstanceSelector>) -> Option<InstanceId> {
        match given {
            None => self.view.instance_named(DEFAULT),
            Some(InstanceSelector::Id(id)) => self.view.instance(*id).map(|found| found.id),
            Some(InstanceSelector::Name(name)) => self.view.instance_named(name),
            Some(InstanceSelector::OfAccessKey(id)) => {
                let (_, access_key) = self.view.access_key(TokenId(id.token))?;
                self.view.instance(access_key.instance).map(|found| found.id)
            }
        }
    }

    /// Resolves a key selector against `state`.
    pub fn key(
        &self,
        call: &CallContext,
        state: &State<'_>,
        selector: &KeySelector,
    ) -> Option<KeyRecord> {
        let Ok(found) = self.key_in(call, state, selector);
        found
    }

    /// Resolves a key selector against any source of key records.
    pub(crate) fn key_in<K: KeyLookup>(
        &self,
        call: &CallContext,
        keys: &K,
        selector: &KeySelector,
    ) -> Result<Option<K::Key>, K::Error> {
        let (named, selector) = selector.split();
        let within = || self.instance_of_name(call, named);
        let id = match selector {
            KeySelector::Resolved(id) => return keys.key_of(*id),
            // A name has at most one instance.
            KeySelector::In(_) => None,
            KeySelector::Id(id) => Some(*id),
            KeySelector::Alias(alias) => match within() {
                Some(within) => keys.id_of(within, alias)?,
                None => None,
            },
            KeySelector::Object(identifier) => earlier_id::resolve(
                identifier,
                |id| keys.key_of(id).map(|key| key.is_some()),
                || {
                    self.home_ring(call)
                        .map_or(Ok(None), |ring| keys.id_of_object(ring, identifier))
                },
            )?,
        };
        let Some(id) = id else { return Ok(None) };
        let key = keys.key_of(id)?;
        // A key id is resolved in any instance, unless the name or the call selects an instance.
        let is_anywhere = named.is_none() && call.instance.is_none();
        Ok(key.filter(|key| is_anywhere || within() == Some(key.borrow().instance)))
    }

    /// Returns the authenticated caller's home ring in its home instance.
    fn home_ring(&self, call: &CallContext) -> Option<RingId> {
        let caller = self.view.principal(call.principal()?)?;
        caller.object_ring().map(|(_, ring)| ring)
    }

    /// Resolves a key ring selector. Like a key's id, a ring's id needs no instance.
    pub fn ring(
        &self,
        call: &CallContext,
        state: &State<'_>,
        selector: &RingSelector,
    ) -> Option<(InstanceId, RingId)> {
        let in_instance = |instance| Self::ring_in(instance, call, state, selector);
        let found = self.instance_of_name(call, selector.split().0).and_then(in_instance);

        if found.is_none() && call.instance.is_none() && matches!(selector, RingSelector::Id(_)) {
            return self.view.instances().find_map(|instance| in_instance(instance.id));
        }
        found
    }

    /// Looks for a key ring in the instance `within`, whichever instance the selector names.
    pub(super) fn ring_in(
        within: InstanceId,
        call: &CallContext,
        state: &State<'_>,
        selector: &RingSelector,
    ) -> Option<(InstanceId, RingId)> {
        let ring = match selector {
            RingSelector::In(_) => return Self::ring_in(within, call, state, selector.split().1),
            RingSelector::Id(id) => state.ring(within, *id)?.id,
            RingSelector::Name(name) => state.ring_named(within, name)?,
            RingSelector::Home => {
                let caller = call.principal().and_then(|id| state.principal(id));
                let ring = caller.map_or(within.default_ring(), |it| it.ring_for_new_keys(within));
                state.ring(within, ring)?.id
            }
        };
        Some((within, ring))
    }

    /// Resolves a scope selector. A deleted key or instance still resolves by id, so that its role bindings can be removed.
    pub fn scope(
        &self,
        call: &CallContext,
        state: &State<'_>,
        selector: &ScopeSelector,
    ) -> Option<Scope> {
        match selector {
            ScopeSelector::Cluster => Some(Scope::Cluster),
            ScopeSelector::Instance(InstanceSelector::Id(id)) => Some(Scope::Instance(*id)),
            ScopeSelector::Instance(name) => self.instance(Some(name)).map(Scope::Instance),
            ScopeSelector::Ring(ring) => {
                self.ring(call, state, ring).map(|(instance, ring)| Scope::Ring(instance, ring))
            }
            ScopeSelector::Key(KeySelector::Id(id)) => Some(Scope::Key(*id)),
            ScopeSelector::Key(key) => self.key(call, state, key).map(|key| Scope::Key(key.id)),
        }
    }

    /// Resolves a call's target to a resource, or returns `None` if it does not exist.
    pub fn place(
        &self,
        call: &CallContext,
        state: &State<'_>,
        on: AccessTarget<'_>,
    ) -> Option<Resource> {
        match on {
            AccessTarget::Cluster => Some(Resource::Cluster),
            AccessTarget::Here => self.instance(call.instance.as_ref()).map(Resource::Instance),
            AccessTarget::Instance(selector) => {
                self.instance(Some(selector)).map(Resource::Instance)
            }
            AccessTarget::Ring(selector) => {
                let (instance, ring) = self.ring(call, state, selector)?;
                Some(Resource::Ring(instance, ring))
            }
            AccessTarget::Key(selector) => {
                self.key(call, state, selector).map(|key| Resource::of_key(&key))
            }
            AccessTarget::Scope(selector) => {
                let scope = self.scope(call, state, selector)?;
                Some(Resource::of_scope(state, scope))
            }
        }
    }

    /// Authorizes a data-plane `action` on the cluster. The caller and log index are added to the audit record `draft`,
    /// even if the call is refused.
    pub fn authorize_data_plane(
        &self,
        call: &CallContext,
        action: Action,
        draft: &mut AuditDraft,
    ) -> Result<Authorized, ApiError> {
        let who = self.identified(call, draft)?;
        Ok(access::authorize(&*self.view, &who, action, Resource::Cluster, self.now.rights_ms())?)
    }

    /// Authenticates the caller of a data-plane operation, and adds the caller and log index to its audit record.
    pub(crate) fn identified(
        &self,
        call: &CallContext,
        draft: &mut AuditDraft,
    ) -> Result<Authenticated, ApiError> {
        draft.set_view_index(self.view.index());
        let batch = call.batch_at(self);
        if let Some(who) = batch.and_then(|batch| batch.caller.get()) {
            let principal = who.caller().principal();
            call.shows(principal);
            draft.by(principal);
            draft.recorded.details.credential = call.presents(|| who.audit_credential()).cloned();
            return call.count(principal).map(|()| who.clone());
        }
        let caller = self.identify(call)?;
        draft.by(caller.principal());
        let who = self.good(call, &caller)?;
        draft.recorded.details.credential = call.audit_credential().cloned();
        if let Some(batch) = batch {
            batch.caller.get_or_init(|| who.clone());
        }
        Ok(who)
    }
}
