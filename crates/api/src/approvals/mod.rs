//! The service `conclave.v1.Approvals`.

mod accept_approvers;
mod bulk;
mod list;
pub mod parse;
mod policies;

use crate::handler_macro::handlers;
use conclave_core::approvals::{ApprovalRecord, is_visible_to};
use conclave_core::ids::{ApprovalId, PrincipalId};
use conclave_core::machine::command::{Approve, Command, RejectApproval, WithdrawApproval};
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
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::{AppliedMutation, MutationPipeline, unexpected_effect};
use conclave_service::request::node_context::NodeContext;
use conclave_service::request::read_point::ViewAndTime;
use conclave_service::request::validate;
use std::sync::Arc;

/// Implements the `Approvals` gRPC service. See `proto/conclave/v1/approvals.proto`.
pub struct ApprovalsService {
    pub(crate) ctx: Arc<NodeContext>,
    pub(crate) mutations: Arc<MutationPipeline>,
}

conclave_proto::approvals_calls! { handlers Approvals for ApprovalsService, get_ref }

impl ApprovalsService {
    async fn get_approval(
        &self,
        call: &CallContext,
        request: &v1::GetApprovalRequest,
    ) -> Result<v1::ApprovalAnswer, ApiError> {
        let id = validate::approval_id(&request.id)?;
        let show = move |ctx: &NodeContext, call: &CallContext, point: &ViewAndTime| {
            let (who, snapshot) = (point.authenticate(call)?, ctx.replica().state());
            let state = State(&*snapshot);
            let is_seen = |record: &ApprovalRecord| {
                is_visible_to(&state, &who, record, point.now.rights_ms())
            };
            let record = state.approval(id).filter(is_seen);
            let record = record.ok_or_else(|| ApiError::not_found(ObjectKind::Approval, id))?;

            let mut approval = render::detailed(&state, point, &record, &who);
            if approval.waits_for_caller {
                approval.context.extend(node_addresses(&record.command(), &**ctx.replica()));
            }

            let key = render::key_id(&record).and_then(|id| state.key(id));
            Ok((approval, key, AppliedStateRecords::applied_index(&*snapshot)))
        };

        let point = self.ctx.fresh(call).await?;
        let record = State(&*self.ctx.replica().state()).approval(id);
        let (mut approval, key, log_index) = match record.is_some_and(|it| it.manifest().is_some())
        {
            true => self.ctx.work_on_manifest(call, show).await?,
            false => show(&self.ctx, call, &point)?,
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
        let (state, point) = (State(&*snapshot), self.ctx.local());
        let record = state.approval(validate::approval_id(&request.id)?);
        let Some(others) =
            record.and_then(|record| render::who_can_approve(&state, &point, &record))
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
