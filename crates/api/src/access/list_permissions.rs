//! The `ListPermissions` RPC: lists the actions that the caller may request in a scope.

use super::AccessService;
use conclave_core::access::Resource;
use conclave_core::access::roles::Action;
use conclave_core::approvals;
use conclave_core::keys::lifecycle::KeyAction;
use conclave_core::keys::timers;
use conclave_core::machine::command::Scope;
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::State;
use conclave_formats::KeyKind;
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::keys::render;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::selector;

impl AccessService {
    pub(super) async fn list_permissions(
        &self,
        call: &CallContext,
        request: &v1::ListPermissionsRequest,
    ) -> Result<v1::ListPermissionsAnswer, ApiError> {
        let selector = selector::scope(&request.scope)?;
        let on = AccessTarget::Scope(&selector);
        let point = self.ctx.fresh(call).await?;
        let who = point.authenticate(call)?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        point.report_roles(call, &who, &state);
        let scope = point.scope(call, &state, &selector).ok_or_else(|| on.missing(call))?;
        let place = Resource::of_scope(&state, scope);
        on.note(call, Some(place));
        let now_ms = point.now.rights_ms();
        let may_ask =
            |action: &Action| approvals::may_request(&*point.view, &who, *action, place, now_ms);
        let permitted: Vec<_> =
            Action::ALL.into_iter().filter(|action| may_ask(action).is_ok()).collect();
        let sees = |action| permitted.contains(&action);
        let is_seen = match scope {
            Scope::Cluster => true,
            Scope::Instance(_) | Scope::Ring(..) => sees(Action::GetInstance),
            Scope::Key(_) => sees(Action::GetKey) || sees(Action::PurgeKey),
        };
        if !is_seen {
            return Err(on.missing(call));
        }
        // A caller who is only permitted to purge the key must not learn its state.
        let key = match scope {
            Scope::Key(id) if sees(Action::GetKey) => state.key(id),
            _ => None,
        };
        let key = key.and_then(|key| timers::as_of(&key, point.now.at_ms));
        let allowed = key.into_iter().flat_map(|key| {
            let allowed = key.allowed(point.now.at_ms);
            // Signing follows the same rules, and has no entries of its own in this set.
            let signs = matches!(key.algorithm.spec().kind, KeyKind::Signing | KeyKind::Mac);
            let named = |action| match action {
                KeyAction::Encrypt if signs => KeyAction::Sign,
                KeyAction::Decrypt if signs => KeyAction::Verify,
                other => other,
            };
            allowed.actions().map(|action| named(action).to_string()).collect::<Vec<_>>()
        });
        let permission = |action: Action| v1::Permission {
            action: format!("{action:?}"),
            approvers: approvals::approvers(&state, action, scope).into(),
        };
        Ok(v1::ListPermissionsAnswer {
            principal: render::name_of(&point.view, who.caller().principal()),
            permissions: permitted.into_iter().map(permission).collect(),
            allowed: allowed.collect(),
            log_index: AppliedStateRecords::applied_index(&*snapshot),
        })
    }
}
