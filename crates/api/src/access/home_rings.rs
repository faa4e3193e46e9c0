//! Home rings: the key ring of a principal's new keys that name none.

use super::AccessService;
use conclave_core::access::Resource;
use conclave_core::access::roles::Action;
use conclave_core::ids::{InstanceId, PrincipalId};
use conclave_core::machine::command::{Command, SetHomeRing};
use conclave_core::machine::outcome::{Effect, ObjectKind, Refusal};
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::State;
use conclave_formats::Reason;
use conclave_proto::{rpc, v1};
use conclave_service::access::render;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::{CallContext, IdempotencyKey};
use conclave_service::request::mutation::{AppliedMutation, Mutation, unexpected_effect};
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::selector::{self, RingSelector};
use conclave_service::request::validate::{self, PrincipalSelector};
use conclave_service::request::visibility::Visibility;

const NO_PRINCIPAL: Refusal = Refusal::NotFound { what: ObjectKind::Principal };

impl AccessService {
    pub(super) async fn set_home_ring(
        &self,
        call: &CallContext,
        request: &v1::SetHomeRingRequest,
    ) -> Result<v1::HomeRingAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::SetHomeRing>(request)?;
        let principal = validate::principal(&request.principal)?;

        let changed = match request.ring.as_str() {
            "" => {
                let cleared = self.clear_home(call, idempotency, &principal).await;
                cleared.map(|done| (done, None))
            }
            ring => self.set_home(call, idempotency, &principal, &selector::ring(ring)?).await,
        };
        let (done, instance) = changed.map_err(explain_denial)?;
        let Effect::Principal(id) = done.effect else { return Err(unexpected_effect()) };
        let snapshot = self.ctx.state_at(done.index, &call.deadline).await?;
        let instance = instance.map_or_else(|| self.ctx.local().within(call), Ok)?;
        let shown = answer(&State(&*snapshot), id, instance)?;
        Ok(v1::HomeRingAnswer { log_index: done.index, replayed: done.replayed, ..shown })
    }

    pub(super) async fn get_home_ring(
        &self,
        call: &CallContext,
        request: &v1::GetPrincipalRequest,
    ) -> Result<v1::HomeRingAnswer, ApiError> {
        let (selector, action) = (validate::principal(&request.principal)?, Action::ListAccess);
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let sight = Visibility::of(&point.held(&point.authenticate(call)?), action, &state);
        let instance = point.listed(call, action, &state, &sight)?;
        let id = point.principal(call, &state, &selector)?;
        let home = state.principal(id).and_then(|it| it.home_ring(instance));
        if home.is_some_and(|ring| !sight.has_ring(instance, ring)) {
            return Err(Refusal::PermissionDenied { action }.into());
        }
        let log_index = AppliedStateRecords::applied_index(&*snapshot);
        Ok(v1::HomeRingAnswer { log_index, ..answer(&state, id, instance)? })
    }

    /// Also returns the ring's instance, unless this is a retry and the ring has been deleted.
    async fn set_home(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        principal: &PrincipalSelector,
        ring: &RingSelector,
    ) -> Result<(AppliedMutation, Option<InstanceId>), ApiError> {
        let (action, on) = (Action::BindRole, AccessTarget::Ring(ring));
        let mut changed_in = None;
        let done = self
            .mutations
            .run(Mutation { call, idempotency, action, on }, &mut |preparation| {
                let ((instance, ring), principal) =
                    (preparation.ring(ring)?, preparation.principal(principal)?);
                let change = SetHomeRing { principal, instance, ring, is_home: true };
                changed_in = Some(instance);
                Ok(Command::SetHomeRing(change))
            })
            .await?;
        Ok((done, changed_in))
    }

    /// Clears a home ring. The permission on that ring suffices; without such a ring, it is needed in the instance.
    async fn clear_home(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        principal: &PrincipalSelector,
    ) -> Result<AppliedMutation, ApiError> {
        let ring = self.visible_home(call, principal).await?;
        let (action, on) =
            (Action::BindRole, ring.as_ref().map_or(AccessTarget::Here, AccessTarget::Ring));
        let cleared = self
            .mutations
            .run(Mutation { call, idempotency, action, on }, &mut |preparation| {
                let (instance, principal) =
                    (preparation.point.within(call)?, preparation.principal(principal)?);
                let ring = preparation
                    .state
                    .principal(principal)
                    .ok_or(NO_PRINCIPAL)?
                    .ring_for_new_keys(instance);
                let change = SetHomeRing { principal, instance, ring, is_home: false };
                Ok(Command::SetHomeRing(change))
            })
            .await;
        match cleared {
            // The first attempt of a retry has removed the ring on which the caller was authorized.
            Err(error)
                if ring.is_none()
                    && matches!(
                        error.reason(),
                        Some(Reason::NotFound | Reason::PermissionDenied)
                    ) =>
            {
                self.mutations.replay_or(call, idempotency, Action::Status, error).await
            }
            cleared => cleared,
        }
    }

    /// Returns a principal's home ring if it exists, and the caller has a role on it.
    async fn visible_home(
        &self,
        call: &CallContext,
        principal: &PrincipalSelector,
    ) -> Result<Option<RingSelector>, ApiError> {
        let point = self.ctx.fresh(call).await?;
        let held = point.held(&point.authenticate(call)?);
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let find = || {
            let instance = point.instance(call.instance.as_ref())?;
            let ring = state
                .principal(point.principal(call, &state, principal).ok()?)?
                .home_ring(instance)?;
            held.on(Resource::Ring(instance, ring)).next()?;
            state.ring(instance, ring).map(|ring| RingSelector::Id(ring.id))
        };
        Ok(find())
    }
}

fn answer(
    state: &State<'_>,
    principal: PrincipalId,
    instance: InstanceId,
) -> Result<v1::HomeRingAnswer, ApiError> {
    let record = state.principal(principal).ok_or(NO_PRINCIPAL)?;
    let home_ring = render::home_ring(state, &record, instance);
    Ok(v1::HomeRingAnswer { principal: record.name, home_ring, ..Default::default() })
}

fn explain_denial(error: ApiError) -> ApiError {
    match error.reason() == Some(Reason::PermissionDenied) && error.metadata().contains_key("action") {
        true => error.with_next(
            "ask an Administrator, or a Manager of both the home ring and the ring in which the principal creates keys now",
        ),
        false => error,
    }
}
