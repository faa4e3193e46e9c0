//! The service `conclave.v1.Instances`.

pub(crate) mod defaults;
pub(crate) mod render;
mod rings;
mod rules;

use crate::handler_macro::handlers;
use crate::keys::{parse_deletion_policy, parse_options};
use crate::pagination::PageRequest;
use conclave_core::access::roles::Action;
use conclave_core::ids::InstanceId;
use conclave_core::instances::model::InstanceRecord;
use conclave_core::machine::command::{
    CloseInstance, Command, CreateInstance, DeleteInstance, ReopenInstance, SetDeletionFloor,
    SetInstancePolicy, SetQuota,
};
use conclave_core::machine::outcome::Effect;
use conclave_core::ports::platform::{Entropy, random_uuid};
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::State;
use conclave_proto::v1::instances_server::Instances;
use conclave_proto::{rpc, v1};
use conclave_service::error::ApiError;
use conclave_service::request::call_context::{CallContext, IdempotencyKey};
use conclave_service::request::mutation::{
    AppliedMutation, Mutation, MutationPipeline, unexpected_effect,
};
use conclave_service::request::node_context::NodeContext;
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::visibility::Visibility;
use conclave_service::request::{selector, validate};
use std::sync::Arc;

/// Implements the `Instances` gRPC service. See `proto/conclave/v1/instances.proto`.
pub struct InstancesService {
    pub(crate) ctx: Arc<NodeContext>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) mutations: Arc<MutationPipeline>,
}

conclave_proto::instances_calls! { handlers Instances for InstancesService, get_ref }

impl InstancesService {
    async fn create_instance(
        &self,
        call: &CallContext,
        request: &v1::CreateInstanceRequest,
    ) -> Result<v1::InstanceAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::CreateInstance>(request)?;
        let name = selector::group_name(&request.name)?;
        let policy = parse_deletion_policy::policy_change(request.policy.as_ref())?;
        let annotations = validate::labels("annotations", request.annotations.clone())?;
        let annotations = Some(annotations).filter(|all| !all.is_empty());
        let id = InstanceId(random_uuid(&*self.entropy));
        let (action, on) = (Action::CreateInstance, AccessTarget::Cluster);
        let done = self
            .mutations
            .run(Mutation { call, idempotency, action, on }, &mut |_| {
                Ok(Command::CreateInstance(CreateInstance {
                    id,
                    name: name.clone(),
                    policy: policy.clone().for_new_instance(),
                    annotations: annotations.clone(),
                }))
            })
            .await?;
        self.instance_answer(call, done, Some(id)).await
    }

    async fn set_instance_policy(
        &self,
        call: &CallContext,
        request: &v1::SetInstancePolicyRequest,
    ) -> Result<v1::InstanceAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::SetInstancePolicy>(request)?;
        let selector = selector::instance("instance", &request.instance)?;
        let policy = parse_deletion_policy::policy_change(request.policy.as_ref())?;
        let rules = request.rules.as_ref().map(rules::parse).transpose()?;
        let extras = request.extras.clone().map(parse_options::extras).transpose()?;
        let name = Some(request.name.as_str()).filter(|it| !it.is_empty());
        let name = name.map(selector::group_name).transpose()?;
        let (action, on) = (Action::SetInstancePolicy, AccessTarget::Instance(&selector));
        let done = self
            .mutations
            .run(Mutation { call, idempotency, action, on }, &mut |preparation| {
                let instance = preparation.instance(&selector)?;
                let present =
                    preparation.state.instance(instance).and_then(|record| record.rules?.admission);
                let kept = present.filter(|_| !request.replace_admission).unwrap_or_default();
                Ok(Command::SetInstancePolicy(SetInstancePolicy {
                    instance,
                    policy: policy.clone(),
                    rules: rules.clone().map(|rules| rules::keeping(rules, kept)),
                    extras: extras.clone(),
                    name: name.clone(),
                }))
            })
            .await?;
        self.instance_answer(call, done, None).await
    }

    async fn set_quota(
        &self,
        call: &CallContext,
        request: &v1::SetQuotaRequest,
    ) -> Result<v1::InstanceAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::SetQuota>(request)?;
        let selector = selector::instance("instance", &request.instance)?;
        let (keys, calls_per_second) = (request.keys, request.calls_per_second);
        if keys.is_none() && calls_per_second.is_none() {
            return Err(ApiError::field(
                "keys",
                "specify at least one of `keys` and `calls_per_second`",
            ));
        }
        let (action, on) = (Action::CreateInstance, AccessTarget::Cluster);
        let done = self
            .mutations
            .run(Mutation { call, idempotency, action, on }, &mut |preparation| {
                let instance = preparation.instance(&selector)?;
                Ok(Command::SetQuota(SetQuota { instance, keys, calls_per_second }))
            })
            .await?;
        self.instance_answer(call, done, None).await
    }

    async fn delete_instance(
        &self,
        call: &CallContext,
        request: &v1::InstanceRequest,
    ) -> Result<v1::DeletedAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::DeleteInstance>(request)?;
        let selector = selector::instance("instance", &request.instance)?;
        let (action, on) = (Action::DeleteInstance, AccessTarget::Instance(&selector));
        let done = self
            .mutations
            .run(Mutation { call, idempotency, action, on }, &mut |preparation| {
                Ok(Command::DeleteInstance(DeleteInstance {
                    instance: preparation.instance(&selector)?,
                }))
            })
            .await?;
        let Effect::Instance(id) = done.effect else { return Err(unexpected_effect()) };
        let (log_index, replayed) = (done.index, done.replayed);
        Ok(v1::DeletedAnswer { id: id.to_string(), log_index, replayed })
    }

    async fn close_instance(
        &self,
        call: &CallContext,
        request: &v1::InstanceRequest,
    ) -> Result<v1::InstanceAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::CloseInstance>(request)?;
        let command =
            |instance| Command::CloseInstance(CloseInstance { instance, only_destroyed: None });
        self.open_or_close(call, idempotency, request, Action::DeleteInstance, command).await
    }

    async fn retire_instance(
        &self,
        call: &CallContext,
        request: &v1::InstanceRequest,
    ) -> Result<v1::InstanceAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::RetireInstance>(request)?;
        let command = |instance| {
            Command::CloseInstance(CloseInstance { instance, only_destroyed: Some(true) })
        };
        self.open_or_close(call, idempotency, request, Action::DeleteInstance, command).await
    }

    async fn reopen_instance(
        &self,
        call: &CallContext,
        request: &v1::InstanceRequest,
    ) -> Result<v1::InstanceAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::ReopenInstance>(request)?;
        let command = |instance| Command::ReopenInstance(ReopenInstance { instance });
        self.open_or_close(call, idempotency, request, Action::CancelDeletion, command).await
    }

    async fn open_or_close(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        request: &v1::InstanceRequest,
        action: Action,
        command: impl Fn(InstanceId) -> Command + Send + Sync,
    ) -> Result<v1::InstanceAnswer, ApiError> {
        let selector = selector::instance("instance", &request.instance)?;
        let on = AccessTarget::Instance(&selector);
        let done = self
            .mutations
            .run(Mutation { call, idempotency, action, on }, &mut |preparation| {
                Ok(command(preparation.instance(&selector)?))
            })
            .await?;
        self.instance_answer(call, done, None).await
    }

    async fn get_instance(
        &self,
        call: &CallContext,
        request: &v1::GetInstanceRequest,
    ) -> Result<v1::InstanceAnswer, ApiError> {
        let selector = selector::instance("instance", &request.instance)?;
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let on = AccessTarget::Instance(&selector);
        let id = match &call.options().lookup_purpose {
            // A front end reads the call's instance for an operation in some part of it.
            Some(purpose) => {
                let held = point.held(&point.authenticate(call)?);
                let listed = |_, &action| {
                    point
                        .listed(call, action, &state, &Visibility::of(&held, action, &state))
                        .map(Some)
                };
                purpose.actions.iter().try_fold(None, listed)?
            }
            None => {
                point.authorize_on(call, Action::GetInstance, &state, on)?;
                point.instance(Some(&selector))
            }
        };
        let found = id.and_then(|id| state.instance(id));
        let record = found.ok_or_else(|| on.missing(call))?;

        let mut instance = render::instance(&state, &point.view, &record);
        if call.options().lookup_purpose.is_none() {
            instance.closing_warning =
                conclave_service::keys::holders::closing_warning(&state, &point.view, record.id)
                    .unwrap_or_default();
        }
        Ok(v1::InstanceAnswer {
            instance: Some(instance),
            log_index: AppliedStateRecords::applied_index(&*snapshot),
            replayed: false,
        })
    }

    async fn list_instances(
        &self,
        call: &CallContext,
        request: &v1::ListInstancesRequest,
    ) -> Result<v1::ListInstancesAnswer, ApiError> {
        let page = PageRequest::new(request.limit, request.cursor)?;
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let held = point.held(&point.authenticate(call)?);
        let sight = Visibility::of(&held, Action::GetInstance, &state);
        let mut found = sight.instances(&state);
        found.sort_by(|a, b| a.name.cmp(&b.name));
        let (found, next_cursor) = page.select(found, |instance| instance.id.0);
        let shown = |record: &InstanceRecord| match sight.has_whole(record.id) {
            true => render::instance(&state, &point.view, record),
            false => render::partly_visible_instance(record),
        };
        Ok(v1::ListInstancesAnswer {
            instances: found.iter().map(shown).collect(),
            next_cursor,
            log_index: AppliedStateRecords::applied_index(&*snapshot),
        })
    }

    async fn list_instance_summaries(
        &self,
        call: &CallContext,
        request: &v1::ListInstanceSummariesRequest,
    ) -> Result<v1::ListInstanceSummariesAnswer, ApiError> {
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let held = point.held(&point.authenticate(call)?);
        let sight = Visibility::of_any_role(&held, &state);
        let mut found = match request.selected_only {
            true => Vec::from_iter(state.instance(point.listed(
                call,
                Action::GetInstance,
                &state,
                &sight,
            )?)),
            false => sight.instances(&state),
        };
        found.retain(|instance| sight.has_instance(instance.id));
        found.sort_by(|a, b| a.name.cmp(&b.name));
        let beyond_keys = Visibility::beyond_single_keys(&held, &state);
        let summary = |record: &InstanceRecord| v1::InstanceSummary {
            instance: Some(render::mount(record)),
            has_only_key_roles: !beyond_keys.has_instance(record.id),
        };
        Ok(v1::ListInstanceSummariesAnswer { summaries: found.iter().map(summary).collect() })
    }

    async fn instance_answer(
        &self,
        call: &CallContext,
        done: AppliedMutation,
        made: Option<InstanceId>,
    ) -> Result<v1::InstanceAnswer, ApiError> {
        let Effect::Instance(id) = done.effect else { return Err(unexpected_effect()) };
        let snapshot = self.ctx.state_at(done.index, &call.deadline).await?;
        let state = State(&*snapshot);
        let view = self.ctx.view.load();
        let record = state.instance(id);
        Ok(v1::InstanceAnswer {
            // `None` if the instance has been deleted in the meantime.
            instance: record.map(|record| render::instance(&state, &view, &record)),
            log_index: done.index,
            replayed: done.replayed && made != Some(id),
        })
    }

    async fn set_deletion_floor(
        &self,
        call: &CallContext,
        request: &v1::SetDeletionFloorRequest,
    ) -> Result<v1::DeletionFloorAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::SetDeletionFloor>(request)?;
        let floor_ms = parse_deletion_policy::millis("floor_s", request.floor_s)?;
        let (action, on) = (Action::SetDeletionFloor, AccessTarget::Cluster);
        let mutation = Mutation { call, idempotency, action, on };
        let done = self
            .mutations
            .run(mutation, &mut |_| Ok(Command::SetDeletionFloor(SetDeletionFloor { floor_ms })))
            .await?;
        let Effect::DeletionFloor { floor_ms } = done.effect else {
            return Err(unexpected_effect());
        };
        let (log_index, replayed) = (done.index, done.replayed);
        Ok(v1::DeletionFloorAnswer { floor_s: floor_ms / 1_000, log_index, replayed })
    }

    async fn get_deletion_floor(
        &self,
        call: &CallContext,
        _: &v1::GetDeletionFloorRequest,
    ) -> Result<v1::DeletionFloorAnswer, ApiError> {
        self.ctx.fresh(call).await?.judge(call, Action::GetInstance)?;
        let snapshot = self.ctx.replica().state();
        Ok(v1::DeletionFloorAnswer {
            floor_s: State(&*snapshot).machine().deletion_floor_ms / 1_000,
            log_index: AppliedStateRecords::applied_index(&*snapshot),
            replayed: false,
        })
    }
}

#[cfg(test)]
mod tests;
