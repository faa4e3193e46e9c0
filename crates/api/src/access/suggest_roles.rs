//! The `SuggestRoles` RPC: proposes narrower role bindings from a principal's recorded use.

use super::AccessService;
use conclave_core::access::Resource;
use conclave_core::access::roles::Action;
use conclave_core::machine::outcome::{ObjectKind, Refusal};
use conclave_core::state::State;
use conclave_proto::v1;
use conclave_service::access::suggestion;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::validate;

impl AccessService {
    pub(super) async fn suggest_roles(
        &self,
        call: &CallContext,
        request: &v1::SuggestRolesRequest,
    ) -> Result<v1::SuggestRolesAnswer, ApiError> {
        let selector = validate::principal(&request.principal)?;
        let point = self.ctx.fresh(call).await?;
        let who = point.judge(call, Action::ListAccess)?;
        // The answer shows who has used which keys, as the audit log and the keys' histories do.
        let held = point.held(&who);
        let permit = |action| held.permit(action, Resource::Cluster);
        permit(Action::GetHistory).or_else(|_| permit(Action::ReadAudit))?;
        let principal = {
            let snapshot = self.ctx.replica().state();
            let state = State(&*snapshot);
            state.principal(point.principal(call, &state, &selector)?)
        };
        let principal = principal.ok_or(Refusal::NotFound { what: ObjectKind::Principal })?;
        let caller = who.caller().principal();
        suggestion::suggest(&self.ctx, call, caller, principal, point.now, request.recent_only)
            .await
    }
}
