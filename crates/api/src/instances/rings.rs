//! RPCs on key rings.

use super::{InstancesService, defaults, render};
use crate::pagination::PageRequest;
use conclave_core::access::Resource;
use conclave_core::access::roles::Action;
use conclave_core::ids::RingId;
use conclave_core::instances::model::KeyDefaults;
use conclave_core::machine::command::{Command, CreateRing, DeleteRing, SetRingDefaults};
use conclave_core::machine::outcome::Effect;
use conclave_core::ports::platform::random_uuid;
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::State;
use conclave_proto::{rpc, v1};
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::{AppliedMutation, Mutation, unexpected_effect};
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::selector;
use conclave_service::request::visibility::Visibility;

impl InstancesService {
    pub(super) async fn create_key_ring(
        &self,
        call: &CallContext,
        request: &v1::KeyRingRequest,
    ) -> Result<v1::KeyRingAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::CreateKeyRing>(request)?;
        let (named, name) = call.split_instance("name", &request.name)?;
        let name = selector::ring_name(name)?;
        let id = RingId(random_uuid(&*self.entropy));
        let (action, on) = (Action::ManageRings, AccessTarget::instance_or_here(named.as_ref()));
        let done = self
            .mutations
            .run(Mutation { call, idempotency, action, on }, &mut |preparation| {
                let instance = preparation.point.within_named(call, named.as_ref())?;
                Ok(Command::CreateRing(CreateRing { id, instance, name: name.clone() }))
            })
            .await?;
        self.ring_answer(call, done, Some(id)).await
    }

    pub(super) async fn set_key_ring_defaults(
        &self,
        call: &CallContext,
        request: &v1::SetKeyRingDefaultsRequest,
    ) -> Result<v1::KeyRingAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::SetKeyRingDefaults>(request)?;
        if request.ring.is_empty() {
            return Err(ApiError::field("ring", "a key ring ID (UUID) or name is required"));
        }
        let selector = selector::ring(&request.ring)?;
        let given = request.defaults.clone().unwrap_or_default();
        defaults::changed(KeyDefaults::default(), &given)?;

        // What the request omits comes from the state, which must have every change that was made before it.
        self.ctx.fresh(call).await?;
        let (action, on) = (Action::SetKeyPolicy, AccessTarget::Ring(&selector));
        let done = self
            .mutations
            .run(Mutation { call, idempotency, action, on }, &mut |preparation| {
                let (instance, ring) = preparation.ring(&selector)?;
                let present = preparation.state.ring(instance, ring).and_then(|it| it.defaults);
                let defaults = defaults::changed(present.unwrap_or_default(), &given)?;
                Ok(Command::SetRingDefaults(SetRingDefaults { instance, ring, defaults }))
            })
            .await?;
        self.ring_answer(call, done, None).await
    }

    /// `made` is the ID that this call gives a new key ring.
    async fn ring_answer(
        &self,
        call: &CallContext,
        done: AppliedMutation,
        made: Option<RingId>,
    ) -> Result<v1::KeyRingAnswer, ApiError> {
        let Effect::Ring { instance, ring } = done.effect else { return Err(unexpected_effect()) };
        let snapshot = self.ctx.state_at(done.index, &call.deadline).await?;
        let record = State(&*snapshot).ring(instance, ring);
        Ok(v1::KeyRingAnswer {
            // `None` if the key ring has been deleted in the meantime.
            ring: record.map(|record| render::ring(&self.ctx.view.load(), &record)),
            log_index: done.index,
            replayed: done.replayed && made != Some(ring),
        })
    }

    pub(super) async fn delete_key_ring(
        &self,
        call: &CallContext,
        request: &v1::DeleteKeyRingRequest,
    ) -> Result<v1::DeletedAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::DeleteKeyRing>(request)?;
        if request.ring.is_empty() {
            return Err(ApiError::field("ring", "a key ring ID (UUID) or name is required"));
        }
        let selector = selector::ring(&request.ring)?;
        let force = request.force;
        let (action, on) = (Action::ManageRings, AccessTarget::Ring(&selector));
        let done = self
            .mutations
            .run(Mutation { call, idempotency, action, on }, &mut |preparation| {
                let (instance, ring) = preparation.ring(&selector)?;
                Ok(Command::DeleteRing(DeleteRing { instance, ring, force }))
            })
            .await?;
        let Effect::Ring { ring, .. } = done.effect else { return Err(unexpected_effect()) };
        let (log_index, replayed) = (done.index, done.replayed);
        Ok(v1::DeletedAnswer { id: ring.to_string(), log_index, replayed })
    }

    /// Lists the key rings of an instance that the caller's roles permit reading.
    pub(super) async fn list_key_rings(
        &self,
        call: &CallContext,
        request: &v1::ListKeyRingsRequest,
    ) -> Result<v1::ListKeyRingsAnswer, ApiError> {
        let page = PageRequest::new(request.limit, request.cursor)?;
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let held = point.held(&point.authenticate(call)?);
        let sight = Visibility::of(&held, Action::GetInstance, &state);
        let instance = point.listed(call, Action::GetInstance, &state, &sight)?;
        let mut rings = state.rings(instance);
        rings.retain(|ring| {
            held.permit(Action::GetInstance, Resource::Ring(instance, ring.id)).is_ok()
        });
        rings.sort_by(|a, b| a.name.cmp(&b.name));
        let (rings, next_cursor) = page.select(rings, |ring| ring.id.0);
        Ok(v1::ListKeyRingsAnswer {
            next_cursor,
            rings: rings.iter().map(|ring| render::ring(&point.view, ring)).collect(),
            log_index: AppliedStateRecords::applied_index(&*snapshot),
        })
    }
}
