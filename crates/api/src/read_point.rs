//! The one view from which a request is judged, and the time at which.

use crate::call::{Call, Object};
use crate::error::ApiError;
use crate::journaled::Draft;
use crate::validate::{InstanceSelector, KeySelector, RingSelector, ScopeSelector};
use crate::visibility::Visibility;
use conclave_core::access::{self, Authenticated, Authorized, Held, Resource};
use conclave_core::approvals;
use conclave_core::command::Scope;
use conclave_core::entry::{Caller, Stamp};
use conclave_core::ids::{InstanceId, KeyId, RingId};
use conclave_core::instances::DEFAULT;
use conclave_core::model::KeyRecord;
use conclave_core::outcome::{ObjectKind, Refusal};
use conclave_core::roles::Action;
use conclave_core::state::State;
use conclave_core::view::View;
use std::borrow::Borrow;
use std::convert::Infallible;
use std::num::NonZeroU32;
use std::sync::Arc;

/// A view with the time to judge by: each kind of thing ends by a clock of its own, see [`Stamp`].
#[derive(Clone)]
pub(crate) struct ReadPoint {
    pub(crate) view: Arc<View>,
    pub(crate) now: Stamp,
}

/// On what a call wants to act, by the names that it gives.
#[derive(Clone, Copy)]
pub(crate) enum Target<'a> {
    /// On the cluster.
    Cluster,
    /// In the instance that the call names, or the default one.
    Here,
    /// On this instance.
    Instance(&'a InstanceSelector),
    /// On a key ring of the instance at hand.
    Ring(&'a RingSelector),
    /// On a key.
    Key(&'a KeySelector),
    /// Where a role holds.
    Scope(&'a ScopeSelector),
}

impl Target<'_> {
    /// Notes the object for the audit record of a refusal, given what was found at `place`.
    pub(crate) fn note(self, call: &Call, place: Option<Resource>) {
        let object = match (place, self) {
            (Some(Resource::Key(.., key)), _) => Some(Object::Key(key)),
            // The key was purged, or is not in the instance that the call names.
            (None, Target::Key(KeySelector::Id(key))) => Some(Object::Key(*key)),
            _ => place.and_then(Resource::instance).map(Object::Instance),
        };
        if let Some(object) = object {
            call.is_about(object);
        }
    }

    /// There is no such thing, or the caller may not see it.
    pub(crate) fn missing(self, call: &Call) -> ApiError {
        let here = || match &call.instance {
            Some(instance) => ApiError::not_found(ObjectKind::Instance, instance),
            None => ApiError::not_found(ObjectKind::Instance, DEFAULT),
        };
        match self {
            Target::Cluster | Target::Here => here(),
            Target::Instance(selector) => ApiError::not_found(ObjectKind::Instance, selector),
            Target::Ring(selector) => ApiError::not_found(ObjectKind::Ring, selector),
            Target::Key(selector) => ApiError::not_found(ObjectKind::Key, selector),
            Target::Scope(ScopeSelector::Cluster) => here(),
            Target::Scope(ScopeSelector::Instance(selector)) => {
                Target::Instance(selector).missing(call)
            }
            Target::Scope(ScopeSelector::Ring(selector)) => Target::Ring(selector).missing(call),
            Target::Scope(ScopeSelector::Key(selector)) => Target::Key(selector).missing(call),
        }
    }
}

/// Where keys are looked up.
pub(crate) trait Keys {
    type Key: Borrow<KeyRecord>;
    /// Why it is not known whether there is one.
    type Error;

    fn id_of(&self, within: InstanceId, alias: &str) -> Result<Option<KeyId>, Self::Error>;
    fn key_of(&self, id: KeyId) -> Result<Option<Self::Key>, Self::Error>;
}

impl Keys for State<'_> {
    type Key = KeyRecord;
    type Error = Infallible;

    fn id_of(&self, within: InstanceId, alias: &str) -> Result<Option<KeyId>, Infallible> {
        Ok(self.alias(within, alias))
    }

    fn key_of(&self, id: KeyId) -> Result<Option<KeyRecord>, Infallible> {
        Ok(self.key(id))
    }
}

impl ReadPoint {
    /// Who the caller is, with a credential that is good at this point.
    pub(crate) fn authenticate(&self, call: &Call) -> Result<Authenticated, ApiError> {
        self.good(call, &self.identify(call)?)
    }

    /// Proof that the credential is good; the connection keeps its place from now on.
    fn good(&self, call: &Call, caller: &Caller) -> Result<Authenticated, ApiError> {
        let who = access::authenticate(&*self.view, caller, self.now.rights_ms())?;
        call.peer.standing.vouch();
        call.count(caller.principal())?;
        Ok(who)
    }

    /// Whose credential is shown.
    fn identify(&self, call: &Call) -> Result<Caller, ApiError> {
        let identified = call.credential()?.identify(call, &self.view, self.now.rights_ms());
        let identified = identified.inspect(|caller| call.shows(caller.principal()));
        match identified {
            // Before init there are no principals; that says more than an unknown credential.
            Err(_) if self.view.seal().is_none() => Err(ApiError::not_initialized()),
            identified => identified,
        }
    }

    /// Who the caller is, if a role permits `action` in the cluster.
    pub(crate) fn judge(&self, call: &Call, action: Action) -> Result<Authenticated, ApiError> {
        let who = self.authenticate(call)?;
        access::authorize(&*self.view, &who, action, Resource::Cluster, self.now.rights_ms())?;
        Ok(who)
    }

    /// Who the caller is, if a role permits `action` on what the call names.
    pub(crate) fn judge_on(
        &self,
        call: &Call,
        action: Action,
        state: &State<'_>,
        on: Target<'_>,
    ) -> Result<Authenticated, ApiError> {
        let who = self.authenticate(call)?;
        self.permit(call, &who, action, on, self.place(call, state, on))?;
        Ok(who)
    }

    /// Proof that a role permits `action` on what the call names and what is found at `place`.
    pub(crate) fn permit(
        &self,
        call: &Call,
        who: &Authenticated,
        action: Action,
        on: Target<'_>,
        place: Option<Resource>,
    ) -> Result<Authorized, ApiError> {
        let resource = place.unwrap_or(Resource::UnknownKey);
        let judged = access::authorize(&*self.view, who, action, resource, self.now.rights_ms());
        self.seen(call, action, on, place, judged)
    }

    /// The same for a change that others may have to agree to: asking takes less than doing.
    pub(crate) fn judge_to_ask(
        &self,
        call: &Call,
        action: Action,
        state: &State<'_>,
        on: Target<'_>,
    ) -> Result<Authenticated, ApiError> {
        let who = self.authenticate(call)?;
        let place = self.place(call, state, on);
        let resource = place.unwrap_or(Resource::UnknownKey);
        let now_ms = self.now.rights_ms();
        let judged = approvals::may_ask(&*self.view, &who, action, resource, now_ms);
        self.seen(call, action, on, place, judged)?;
        Ok(who)
    }

    /// What is not there and what the caller may not see answer alike. Whoever may counts.
    fn seen<T>(
        &self,
        call: &Call,
        action: Action,
        on: Target<'_>,
        place: Option<Resource>,
        judged: Result<T, Refusal>,
    ) -> Result<T, ApiError> {
        on.note(call, place);
        match (judged, place) {
            (Ok(permitted), Some(place)) => {
                if action == Action::DisableKey {
                    call.revokes();
                }
                let counted = place.instance().map(|instance| self.count(call, instance));
                counted.transpose().map(|_| permitted)
            }
            (Ok(_), None) | (Err(Refusal::NotFound { .. }), _) => Err(on.missing(call)),
            (Err(refusal), _) => Err(refusal.into()),
        }
    }

    /// Counts a call about an instance, if that has a quota.
    fn count(&self, call: &Call, instance: InstanceId) -> Result<(), ApiError> {
        let quota = self.view.instance(instance).and_then(|instance| instance.quota);
        match quota.and_then(|quota| NonZeroU32::new(quota.calls_per_second)) {
            Some(per_second) => call.count_in(instance, per_second),
            None => Ok(()),
        }
    }

    /// The roles of a caller, to sort out what is listed.
    pub(crate) fn held(&self, who: &Authenticated) -> Held {
        Held::of(&*self.view, who, self.now.rights_ms())
    }

    /// The instance whose parts a call lists. Without a role in any of them the caller is refused as a
    /// whole, or the instance unknown.
    pub(crate) fn listed(
        &self,
        call: &Call,
        action: Action,
        state: &State<'_>,
        sight: &Visibility,
    ) -> Result<InstanceId, ApiError> {
        let instance = self.instance(call.instance.as_ref());
        match instance.filter(|instance| sight.has_instance(*instance)) {
            Some(instance) => self.count(call, instance).map(|()| instance),
            None => {
                self.judge_on(call, action, state, Target::Here)?;
                Err(Target::Here.missing(call))
            }
        }
    }

    /// The instance in which the names of a call are looked up.
    pub(crate) fn within(&self, call: &Call) -> Result<InstanceId, ApiError> {
        self.instance(call.instance.as_ref()).ok_or_else(|| Target::Here.missing(call))
    }

    /// The instance that is named, or the default one.
    pub(crate) fn instance(&self, given: Option<&InstanceSelector>) -> Option<InstanceId> {
        match given {
            None => self.view.instance_named(DEFAULT),
            Some(InstanceSelector::Id(id)) => self.view.instance(*id).map(|found| found.id),
            Some(InstanceSelector::Name(name)) => self.view.instance_named(name),
        }
    }

    /// The key that a call names, if it is there.
    pub(crate) fn key(
        &self,
        call: &Call,
        state: &State<'_>,
        selector: &KeySelector,
    ) -> Option<KeyRecord> {
        let Ok(found) = self.key_in(call, state, selector);
        found
    }

    /// The same, wherever keys are kept.
    pub(crate) fn key_in<K: Keys>(
        &self,
        call: &Call,
        keys: &K,
        selector: &KeySelector,
    ) -> Result<Option<K::Key>, K::Error> {
        let within = || self.instance(call.instance.as_ref());
        let id = match selector {
            KeySelector::Id(id) => Some(*id),
            KeySelector::Alias(alias) => match within() {
                Some(within) => keys.id_of(within, alias)?,
                None => None,
            },
        };
        let Some(id) = id else { return Ok(None) };
        let key = keys.key_of(id)?;
        // By id a key is found wherever it lies, unless the caller says where.
        Ok(key.filter(|key| call.instance.is_none() || within() == Some(key.borrow().instance)))
    }

    /// The key ring that a call names, if it is there.
    pub(crate) fn ring(
        &self,
        call: &Call,
        state: &State<'_>,
        selector: &RingSelector,
    ) -> Option<(InstanceId, RingId)> {
        let within = self.instance(call.instance.as_ref())?;
        let ring = match selector {
            RingSelector::Id(id) => state.ring(within, *id)?.id,
            RingSelector::Name(name) => state.ring_named(within, name)?,
        };
        Some((within, ring))
    }

    /// The scope that a call names, if it is there. A key or instance that is gone is still a scope by
    /// its id, so that what was bound there can be taken away.
    pub(crate) fn scope(
        &self,
        call: &Call,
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

    /// What a call names, if it is there.
    pub(crate) fn place(&self, call: &Call, state: &State<'_>, on: Target<'_>) -> Option<Resource> {
        match on {
            Target::Cluster => Some(Resource::Cluster),
            Target::Here => self.instance(call.instance.as_ref()).map(Resource::Instance),
            Target::Instance(selector) => self.instance(Some(selector)).map(Resource::Instance),
            Target::Ring(selector) => {
                let (instance, ring) = self.ring(call, state, selector)?;
                Some(Resource::Ring(instance, ring))
            }
            Target::Key(selector) => {
                self.key(call, state, selector).map(|key| Resource::of_key(&key))
            }
            Target::Scope(selector) => {
                let scope = self.scope(call, state, selector)?;
                Some(Resource::of_scope(state, scope))
            }
        }
    }

    /// The same with the proof, for an operation of the data plane: what is found out goes into its
    /// record, also when it is refused.
    pub(crate) fn judge_use(
        &self,
        call: &Call,
        action: Action,
        draft: &mut Draft,
    ) -> Result<Authorized, ApiError> {
        let who = self.identified(call, draft)?;
        Ok(access::authorize(&*self.view, &who, action, Resource::Cluster, self.now.rights_ms())?)
    }

    /// Who the caller is, for an operation of the data plane.
    pub(crate) fn identified(
        &self,
        call: &Call,
        draft: &mut Draft,
    ) -> Result<Authenticated, ApiError> {
        draft.judged_at(self.view.index());
        let caller = self.identify(call)?;
        draft.by(caller.principal());
        self.good(call, &caller)
    }
}
