//! What a manifest covers, and what its caller may read of that.

use conclave_core::access::model::{BindingRecord, PrincipalRecord};
use conclave_core::access::roles::Action;
use conclave_core::access::{Authenticated, Resource};
use conclave_core::events::model::SubscriptionRecord;
use conclave_core::feature_levels::SAFE_DEFAULTS;
use conclave_core::ids::InstanceId;
use conclave_core::instances::model::InstanceRecord;
use conclave_core::machine::command::Scope;
use conclave_core::machine::outcome::Refusal;
use conclave_core::state::State;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::read_point::{AccessTarget, ViewAndTime};
use conclave_service::request::selector::{self, InstanceSelector};

/// An authorized caller.
pub(super) struct Reach<'a> {
    pub(super) call: &'a CallContext,
    pub(super) point: &'a ViewAndTime,
    pub(super) who: Authenticated,
    /// The name of the only instance that the manifest covers.
    pub(super) instance: Option<String>,
    /// Where the caller has its role: the cluster, or that instance.
    pub(super) scope: Scope,
    /// Whether that role is Proposer.
    pub(super) proposes: bool,
}

impl<'a> Reach<'a> {
    /// Authorizes a call about `instance`, or about the cluster if that is empty.
    pub(super) fn of(
        call: &'a CallContext,
        point: &'a ViewAndTime,
        state: &State<'_>,
        instance: &str,
        may_propose: bool,
    ) -> Result<Self, ApiError> {
        let who = point.authenticate(call)?;
        let instance =
            (!instance.is_empty()).then(|| selector::group_name(instance)).transpose()?;
        let id = instance.as_ref().and_then(|name| state.instance_named(name));
        let held = point.held(&who);
        let proposes = may_propose
            && held
                .permit(Action::Propose, id.map_or(Resource::Cluster, Resource::Instance))
                .is_ok();
        let action = if proposes { Action::Propose } else { Action::ListAccess };

        let own = instance
            .clone()
            .filter(|_| held.permit(action, Resource::Cluster).is_err())
            .map(InstanceSelector::Name);
        point.authorize_on(
            call,
            action,
            state,
            own.as_ref().map_or(AccessTarget::Cluster, AccessTarget::Instance),
        )?;
        let level = point.view.feature_level();
        if level < SAFE_DEFAULTS {
            return Err(Refusal::FeatureLevel { needed: SAFE_DEFAULTS, level }.into());
        }

        let scope = own.and(id).map_or(Scope::Cluster, Scope::Instance);
        Ok(Self { call, point, who, instance, scope, proposes })
    }

    /// Returns the open instances that the manifest covers.
    pub(super) fn instances(&self, state: &State<'_>) -> Vec<InstanceRecord> {
        let mut all = match &self.instance {
            Some(name) => {
                state.instance_named(name).and_then(|id| state.instance(id)).into_iter().collect()
            }
            None => state.instances(),
        };
        all.retain(|it| it.closing.is_none());
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    /// Whether the manifest covers an open instance, or the cluster itself for `None`.
    pub(super) fn covers(&self, state: &State<'_>, instance: Option<InstanceId>) -> bool {
        let Some(id) = instance else { return self.instance.is_none() };
        state.instance(id).is_some_and(|it| {
            it.closing.is_none() && self.instance.as_ref().is_none_or(|only| *only == it.name)
        })
    }

    /// Returns the covered principals, and perhaps others.
    pub(super) fn principals(&self, state: &State<'_>) -> Vec<PrincipalRecord> {
        match self.instance {
            Some(_) => self.instances(state).iter().flat_map(|it| state.services(it)).collect(),
            None => state.principals(None, usize::MAX),
        }
    }

    /// Returns the covered role bindings, and perhaps others.
    pub(super) fn bindings(&self, state: &State<'_>) -> Vec<BindingRecord> {
        let Some(name) = &self.instance else { return state.bindings(usize::MAX) };
        let subjects = self.point.view.subjects_near(state.instance_named(name));
        subjects.iter().flat_map(|subject| state.bindings_of(subject)).collect()
    }

    /// Returns the covered subscriptions of the caller, and of the teams that it manages.
    pub(super) fn subscriptions(&self, state: &State<'_>) -> Vec<SubscriptionRecord> {
        let (caller, held) = (self.who.caller().principal(), self.point.held(&self.who));
        let mut all = state.subscriptions();
        all.retain(|it| {
            self.covers(state, it.instance)
                && it.is_managed_by(caller, &held)
                && (it.instance.is_some() || it.owner == caller)
        });
        all
    }

    /// Checks that the caller may read the keys of an instance.
    pub(super) fn read_keys(&self, instance: InstanceId) -> Result<(), ApiError> {
        if self.proposes {
            return self.point.admit(self.call, Action::Propose, instance);
        }
        let selector = InstanceSelector::Id(instance);
        let (on, place) = (AccessTarget::Instance(&selector), Some(Resource::Instance(instance)));
        self.point.permit(self.call, &self.who, Action::ListKeys, on, place).map(drop)
    }
}
