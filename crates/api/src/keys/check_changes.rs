//! `CheckKeyChanges`: a dry run of several changes, made by the handlers that would make them.

use super::KeysService;
use conclave_core::access::roles::Action;
use conclave_core::approvals;
use conclave_core::machine::command::Scope;
use conclave_core::state::State;
use conclave_formats::Reason;
use conclave_proto::v1::{self, key_change::Request};
use conclave_service::error::ApiError;
use conclave_service::limits::CHANGES_CHECKED;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::validate;

impl KeysService {
    pub(super) async fn check_key_changes(
        &self,
        call: &mut CallContext,
        request: v1::CheckKeyChangesRequest,
    ) -> Result<v1::CheckKeyChangesAnswer, ApiError> {
        call.begin_dry_run();
        let call = &*call;
        self.ctx.fresh(call).await?.authenticate(call)?;
        if request.changes.len() > CHANGES_CHECKED {
            let rule = format!("must have at most {CHANGES_CHECKED} items");
            return Err(ApiError::field("changes", rule));
        }
        let actions = request.actions.iter().map(|it| validate::action(it));
        let actions: Vec<Action> = actions.collect::<Result<_, _>>()?;
        for (index, change) in request.changes.into_iter().enumerate() {
            let outcome = Box::pin(self.make_change(call, change)).await;
            outcome.map_err(|error| error.with("change", index.to_string()))?;
        }
        if !actions.is_empty() {
            self.check_actions(call, &request.key, &actions).await?;
        }
        Ok(v1::CheckKeyChangesAnswer {})
    }

    async fn make_change(
        &self,
        call: &CallContext,
        change: v1::KeyChange,
    ) -> Result<v1::KeyAnswer, ApiError> {
        match change.request.ok_or_else(|| ApiError::field("changes", "an item has no request"))? {
            Request::ImportKey(request) => self.import_key(call, request).await,
            Request::ImportPublicKey(request) => self.import_public_key(call, request).await,
            Request::LockKeyExport(request) => self.lock_key_export(call, request).await,
            Request::SetKeyPolicy(request) => self.set_key_policy(call, request).await,
        }
    }

    async fn check_actions(
        &self,
        call: &CallContext,
        key: &str,
        actions: &[Action],
    ) -> Result<(), ApiError> {
        let (selector, point) = (validate::key(key)?, self.ctx.fresh(call).await?);
        let snapshot = call.visible_state(self.ctx.replica().state());
        let (state, on) = (State(&*snapshot), AccessTarget::Key(&selector));
        for action in actions {
            point.authorize_to_request(call, *action, &state, on)?;
            let key = point.key(call, &state, &selector).ok_or_else(|| on.missing(call))?;
            if approvals::approvers(&state, *action, Scope::Key(key.id)) > 0 {
                let (message, next) = (format!("{action} needs approval"), "make the call itself");
                return Err(ApiError::new(Reason::ApprovalRequired, message, next));
            }
        }
        Ok(())
    }
}
