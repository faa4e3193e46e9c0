//! The service `conclave.v1.Approvals`.

mod accept_approvers;
mod bulk;
pub mod parse;
mod policies;

use crate::handler_macro::handlers;
use conclave_core::approvals::listing::{self, RequestFilter};
use conclave_core::approvals::{ApprovalRecord, is_visible_to};
use conclave_core::ids::{ApprovalId, InstanceId, KeyId, PrincipalId};
use conclave_core::machine::command::{Approve, Command, RejectApproval, Scope, WithdrawApproval};
use conclave_core::machine::outcome::{Effect, ObjectKind};
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::State;
use conclave_formats::{Reason, advice};
use conclave_proto::rpc::{Change, Rpc};
use conclave_proto::v1::approvals_server::Approvals;
use conclave_proto::{rpc, v1};
use conclave_service::approvals::access_context::node_addresses;
use conclave_service::approvals::render;
use conclave_service::error::ApiError;
use conclave_service::limits::LIST_PAGE_BYTES;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::{AppliedMutation, MutationPipeline, unexpected_effect};
use conclave_service::request::node_context::NodeContext;
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::{selector, validate};
use std::sync::Arc;

/// Implements the `Approvals` gRPC service. See `proto/conclave/v1/approvals.proto`.
pub struct ApprovalsService {
    pub(crate) ctx: Arc<NodeContext>,
    pub(crate) mutations: Arc<MutationPipeline>,
}

conclave_proto::approvals_calls! { handlers Approvals for ApprovalsService, get_ref }

impl ApprovalsService {
    async fn list_approvals<'a>(
        &self,
        call: &CallContext,
        request: &'a v1::ListApprovalsRequest,
    ) -> Result<v1::ListApprovalsAnswer, ApiError> {
        let limit = validate::limit(request.limit)?;
        let after = validate::cursor(&request.cursor)?.map(ApprovalId);
        let wanted = parse::approval_state(&request.state)?;
        let point = self.ctx.fresh(call).await?;
        let who = point.authenticate(call)?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);

        let given = |text: &'a String| Some(text.as_str()).filter(|text| !text.is_empty());
        let requester = given(&request.requested_by).map(validate::principal).transpose()?;
        let instance =
            given(&request.instance).map(|it| selector::instance("instance", it)).transpose()?;
        let key = given(&request.key_id).map(|id| id.parse().map(KeyId)).transpose();
        // To a caller without a role there, an instance appears not to exist.
        let held = point.held(&who);
        let has_role = |id: &InstanceId| {
            held.all().any(|(_, scope)| {
                scope == Scope::Cluster || state.instance_containing(scope) == Some(*id)
            })
        };
        let own_instance = |named| {
            let found = point.instance_of_name(call, Some(&named)).filter(has_role);
            found.ok_or_else(|| AccessTarget::Instance(&named).missing(call))
        };
        let filter = RequestFilter {
            state: wanted,
            waits_for_caller: request.waits_for_caller,
            requested_by: requester.map(|it| point.principal(call, &state, &it)).transpose()?,
            instance: instance.map(own_instance).transpose()?,
            key: key.map_err(|_| ApiError::field("key_id", "expected a UUID"))?,
            newest_first: request.newest_first,
            after,
        };

        let (mut approvals, mut bytes) = (Vec::new(), 0);
        for record in listing::list(&state, &point.view, &who, point.now, filter) {
            let mut approval = render::approval(&state, &point, &record, who.caller().principal());
            approval.credential_problem =
                render::credential_problem(&state, &point, &record, &who, &approval);
            // A page of manifests would not fit into a response.
            approval.statement.take_if(|_| record.manifest().is_some());

            bytes += prost::Message::encoded_len(&approval);
            approvals.push(approval);
            if approvals.len() == limit || bytes >= LIST_PAGE_BYTES {
                return Ok(v1::ListApprovalsAnswer {
                    approvals,
                    next_cursor: record.id.to_string(),
                });
            }
        }
        Ok(v1::ListApprovalsAnswer { approvals, next_cursor: String::new() })
    }

    async fn get_approval(
        &self,
        call: &CallContext,
        request: &v1::GetApprovalRequest,
    ) -> Result<v1::ApprovalAnswer, ApiError> {
        let id = validate::approval_id(&request.id)?;
        let point = self.ctx.fresh(call).await?;
        let who = point.authenticate(call)?;

        let (mut approval, key, log_index) = {
            let snapshot = self.ctx.replica().state();
            let state = State(&*snapshot);
            let is_seen = |record: &ApprovalRecord| {
                is_visible_to(&state, &who, record, point.now.rights_ms())
            };
            let record = state.approval(id).filter(is_seen);
            let record = record.ok_or_else(|| ApiError::not_found(ObjectKind::Approval, id))?;

            let mut approval = render::detailed(&state, &point, &record, &who);
            if approval.waits_for_caller {
                approval.context.extend(node_addresses(&record.command(), &**self.ctx.replica()));
            }

            let key = render::key_id(&record).and_then(|id| state.key(id));
            (approval, key, AppliedStateRecords::applied_index(&*snapshot))
        };

        let impact = approval.key_details.as_mut().and_then(|details| details.impact.as_mut());
        if let Some((key, impact)) = key.zip(impact) {
            self.ctx.add_cache_holders(call, &key, impact).await;
        }

        Ok(v1::ApprovalAnswer { approval: Some(approval), log_index, replayed: false })
    }

    async fn approve(
        &self,
        call: &CallContext,
        request: &v1::ApproveRequest,
    ) -> Result<v1::ApprovalAnswer, ApiError> {
        let signature = parse::signature(request.signature.as_ref())?;
        let command = |approval| Command::Approve(Approve { approval, signature });
        let error = match self.decide::<rpc::Approve>(call, request, &request.id, command).await {
            Err(error) if error.reason() == Some(Reason::ApprovalDenied) => error,
            other => return other,
        };

        let snapshot = self.ctx.replica().state();
        let (state, now) = (State(&*snapshot), self.ctx.local().now);
        let record = state.approval(validate::approval_id(&request.id)?);
        let Some(others) = record.and_then(|record| render::who_can_approve(&state, now, &record))
        else {
            return Err(error);
        };
        let next = advice![error.next().clone(), format!("; {others}")];
        Err(error.with_next(next))
    }

    async fn reject_approval(
        &self,
        call: &CallContext,
        request: &v1::DecideRequest,
    ) -> Result<v1::ApprovalAnswer, ApiError> {
        let command = |approval| Command::RejectApproval(RejectApproval { approval });
        self.decide::<rpc::RejectApproval>(call, request, &request.id, command).await
    }

    async fn withdraw_approval(
        &self,
        call: &CallContext,
        request: &v1::DecideRequest,
    ) -> Result<v1::ApprovalAnswer, ApiError> {
        let command = |approval| Command::WithdrawApproval(WithdrawApproval { approval });
        self.decide::<rpc::WithdrawApproval>(call, request, &request.id, command).await
    }

    async fn decide<R: Rpc<Request: Change>>(
        &self,
        call: &CallContext,
        request: &R::Request,
        id: &str,
        command: impl FnOnce(ApprovalId) -> Command,
    ) -> Result<v1::ApprovalAnswer, ApiError> {
        let idempotency = call.idempotency_key::<R>(request)?;
        let id = validate::approval_id(id)?;
        let AppliedMutation { index, replayed, effect } =
            self.mutations.decide(call, idempotency, command(id)).await?;
        let Effect::Approval { approval, .. } = effect else { return Err(unexpected_effect()) };
        let snapshot = call.visible_state(self.ctx.state_at(index, &call.deadline).await?);
        let state = State(&*snapshot);
        // The request is gone if its key has been purged in the meantime.
        let record = state.approval(approval);
        let record = record.ok_or_else(|| ApiError::not_found(ObjectKind::Approval, approval))?;
        Ok(v1::ApprovalAnswer {
            approval: Some(render::approval(
                &state,
                &self.ctx.local(),
                &record,
                call.principal().unwrap_or(PrincipalId::NOBODY),
            )),
            log_index: index,
            replayed,
        })
    }
}

#[cfg(test)]
mod tests;
