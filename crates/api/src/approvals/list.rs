//! Lists approval requests.

use super::{ApprovalsService, parse};
use conclave_core::access::Authenticated;
use conclave_core::approvals::listing::{self, RequestFilter};
use conclave_core::ids::{ApprovalId, InstanceId, KeyId};
use conclave_core::machine::command::Scope;
use conclave_core::state::State;
use conclave_proto::v1;
use conclave_service::approvals::render;
use conclave_service::error::ApiError;
use conclave_service::limits::LIST_PAGE_BYTES;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::read_point::{AccessTarget, ViewAndTime};
use conclave_service::request::{selector, validate};

const REQUESTS_PER_TURN: usize = 16;

impl ApprovalsService {
    pub(super) async fn list_approvals(
        &self,
        call: &CallContext,
        request: &v1::ListApprovalsRequest,
    ) -> Result<v1::ListApprovalsAnswer, ApiError> {
        let limit = validate::limit(request.limit)?;
        let point = self.ctx.fresh(call).await?;
        let who = point.authenticate(call)?;
        let snapshot = self.ctx.replica().state();
        let state = || State(&*snapshot);
        let mut filter = filter(call, &point, &state(), &who, request)?;

        let (mut approvals, mut bytes) = (Vec::new(), 0);
        loop {
            let ids: Vec<_> = listing::candidates(&state(), &point.view, &who, point.now, filter)
                .take(REQUESTS_PER_TURN)
                .collect();
            for approval in ids.iter().filter_map(|id| listed(&point, &state(), &who, filter, *id))
            {
                bytes += prost::Message::encoded_len(&approval);
                let next_cursor = approval.id.clone();
                approvals.push(approval);
                if approvals.len() == limit || bytes >= LIST_PAGE_BYTES {
                    return Ok(v1::ListApprovalsAnswer { approvals, next_cursor });
                }
            }

            if ids.len() < REQUESTS_PER_TURN {
                return Ok(v1::ListApprovalsAnswer { approvals, next_cursor: String::new() });
            }
            filter.after = ids.last().copied();
            call.turn(&point).await;
        }
    }
}

fn filter<'a>(
    call: &CallContext,
    point: &ViewAndTime,
    state: &State<'_>,
    who: &Authenticated,
    request: &'a v1::ListApprovalsRequest,
) -> Result<RequestFilter<'a>, ApiError> {
    let given = |text: &'a String| Some(text.as_str()).filter(|text| !text.is_empty());
    let requester = given(&request.requested_by).map(validate::principal).transpose()?;
    let instance =
        given(&request.instance).map(|it| selector::instance("instance", it)).transpose()?;
    let key = given(&request.key_id).map(|id| id.parse().map(KeyId)).transpose();

    // To a caller without a role there, an instance appears not to exist.
    let has_role = |id: &InstanceId| {
        let covers =
            |scope| scope == Scope::Cluster || state.instance_containing(scope) == Some(*id);
        point.held(who).all().any(|(_, scope)| covers(scope))
    };
    let own_instance = |named| {
        let found = point.instance_of_name(call, Some(&named)).filter(has_role);
        found.ok_or_else(|| AccessTarget::Instance(&named).missing(call))
    };

    Ok(RequestFilter {
        state: parse::approval_state(&request.state)?,
        waits_for_caller: request.waits_for_caller,
        requested_by: requester.map(|it| point.principal(call, state, &it)).transpose()?,
        instance: instance.map(own_instance).transpose()?,
        key: key.map_err(|_| ApiError::field("key_id", "expected a UUID"))?,
        newest_first: request.newest_first,
        after: validate::cursor(&request.cursor)?.map(ApprovalId),
    })
}

fn listed(
    point: &ViewAndTime,
    state: &State<'_>,
    who: &Authenticated,
    filter: RequestFilter<'_>,
    id: ApprovalId,
) -> Option<v1::Approval> {
    let record = listing::read_if_listed(state, who, point.now, filter, id)?;
    let mut approval = render::approval(state, point, &record, who.caller().principal());
    approval.credential_problem = render::credential_problem(state, point, &record, who, &approval);
    // A page of manifests would not fit into a response.
    approval.statement.take_if(|_| record.manifest().is_some());
    Some(approval)
}
