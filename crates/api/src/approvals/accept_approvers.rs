//! RPCs that list and accept approvers whose role or credential is newer than an approval policy.

use super::ApprovalsService;
use conclave_core::access::roles::Action;
use conclave_core::approvals::entitlement::Entitlement;
use conclave_core::approvals::roster::ApproverRoster;
use conclave_core::limits::ENTITLEMENTS_PER_COMMAND;
use conclave_core::machine::command::{AcceptApprovers, Command, Scope};
use conclave_core::state::State;
use conclave_proto::{rpc, v1};
use conclave_service::access;
use conclave_service::approvals::render;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::read_point::{AccessTarget, ViewAndTime};
use conclave_service::request::{selector, validate};

impl ApprovalsService {
    pub(super) async fn list_unaccepted_approvers(
        &self,
        call: &CallContext,
        request: &v1::ListUnacceptedApproversRequest,
    ) -> Result<v1::ListUnacceptedApproversAnswer, ApiError> {
        let selector = selector::scope(&request.scope)?;
        let limit = validate::limit(request.limit)?;
        let after = validate::position(&request.cursor)?;
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let (state, on) = (State(&*snapshot), AccessTarget::Scope(&selector));
        point.authorize_on(call, Action::ListAccess, &state, on)?;
        let scope = point.scope(call, &state, &selector).ok_or_else(|| on.missing(call))?;
        let mut all = unaccepted(&state, &point, scope)?;
        all.retain(|it| position(it) > after);
        // Entitlements with the same sort key are accepted together, so never split them across pages.
        let last = all.get(limit - 1).map(position).filter(|_| all.len() > limit);
        all.retain(|it| last.as_ref().is_none_or(|last| position(it) <= *last));
        Ok(v1::ListUnacceptedApproversAnswer {
            entitlements: all.iter().map(|it| render::entitlement(&point.view, it)).collect(),
            next_cursor: last.map_or_else(String::new, |last| access::render::hex(&last)),
        })
    }

    pub(super) async fn accept_approvers(
        &self,
        call: &CallContext,
        request: &v1::AcceptApproversRequest,
    ) -> Result<v1::ApprovalPolicyAnswer, ApiError> {
        if !(1..=ENTITLEMENTS_PER_COMMAND).contains(&request.principals.len()) {
            let allowed = format!("specify 1 to {ENTITLEMENTS_PER_COMMAND} principals");
            return Err(ApiError::field("principals", allowed));
        }
        let named = request.principals.iter().map(|name| validate::principal(name));
        let named = named.collect::<Result<Vec<_>, _>>()?;
        // Take a read barrier so that a credential just created through another node is included.
        let point = self.ctx.fresh(call).await?;
        let command = |state: &State<'_>, scope| {
            let principals = named
                .iter()
                .map(|it| point.principal(call, state, it))
                .collect::<Result<Vec<_>, _>>()?;
            let mut entitlements = unaccepted(state, &self.ctx.local(), scope)?;
            let is_named = |it: &Entitlement| {
                request.indexes.is_empty() || request.indexes.contains(&it.index)
            };
            entitlements.retain(|it| principals.contains(&it.principal) && is_named(it));
            let is_missing = |index: &&u64| entitlements.iter().all(|it| it.index != **index);
            if let Some(index) = request.indexes.iter().find(is_missing) {
                let problem = format!("these principals have nothing to accept at index {index}");
                return Err(ApiError::field("indexes", problem));
            }
            Ok(Command::AcceptApprovers(AcceptApprovers { scope, entitlements }))
        };
        self.change_policy::<rpc::AcceptApprovers>(call, request, &request.scope, &command).await
    }
}

fn unaccepted(
    state: &State<'_>,
    point: &ViewAndTime,
    scope: Scope,
) -> Result<Vec<Entitlement>, ApiError> {
    match scope {
        Scope::Instance(_) | Scope::Key(_) => {
            let (own, now_ms) = (state.instance_containing(scope), point.now.rights_ms());
            let roster = ApproverRoster::near(state, &point.view, own, now_ms);
            Ok(roster.unaccepted(&point.view, scope))
        }
        Scope::Cluster | Scope::Ring(..) => Err(ApiError::field(
            "scope",
            "approvers can be accepted only for instance:NAME or key:KEY",
        )),
    }
}

/// Returns the pagination sort key of an entitlement: the principal id, then the index.
fn position(entitlement: &Entitlement) -> Vec<u8> {
    [&entitlement.principal.bytes()[..], &entitlement.index.to_be_bytes()].concat()
}
