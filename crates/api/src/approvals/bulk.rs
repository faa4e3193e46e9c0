//! RPCs on approval requests for many keys.

use super::ApprovalsService;
use conclave_core::access::{Authenticated, Resource};
use conclave_core::approvals::bulk::BulkRequest;
use conclave_core::approvals::bulk::model::BulkAction;
use conclave_core::approvals::bulk::requested::EarlierRequests;
use conclave_core::approvals::bulk::selection::BulkSelection;
use conclave_core::approvals::{self, ApprovalRecord};
use conclave_core::ids::{ApprovalId, KeyId};
use conclave_core::limits::KEYS_PER_REQUEST;
use conclave_core::machine::command::{ChangeKeys, Command, Scope};
use conclave_core::machine::idempotency::stored_response;
use conclave_core::machine::outcome::{Effect, ObjectKind, Outcome};
use conclave_core::state::State;
use conclave_formats::Reason;
use conclave_proto::{rpc, v1};
use conclave_service::error::ApiError;
use conclave_service::request::call_context::{CallContext, IdempotencyKey};
use conclave_service::request::mutation::unexpected_effect;
use conclave_service::request::read_point::ViewAndTime;
use conclave_service::request::selector::InstanceSelector;
use conclave_service::request::validate::{self, KeySelector};
use conclave_service::request::visibility::Visibility;
use std::collections::{BTreeMap, BTreeSet};

/// How many keys a call reads before it lets the other calls on its thread run.
const KEYS_PER_TURN: usize = 64;

/// The keys of a call that need approval.
struct GuardedKeys {
    /// Those that an earlier request of the caller will change.
    requested: BTreeMap<ApprovalId, BTreeSet<KeyId>>,
    others: BulkSelection,
}

impl ApprovalsService {
    pub(super) async fn request_key_changes(
        &self,
        call: &CallContext,
        request: &v1::RequestKeyChangesRequest,
    ) -> Result<v1::RequestKeyChangesAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::RequestKeyChanges>(request)?;
        let action = BulkAction::ALL.into_iter().find(|action| action.verb() == request.change);
        let action = action
            .ok_or_else(|| ApiError::field("change", "expected enable, disable or rotate"))?;
        let keys = selectors(&request.keys)?;

        let point = self.ctx.fresh(call).await?;
        let who = point.authenticate(call)?;
        let GuardedKeys { requested, others } =
            self.guarded_keys(call, &point, &who, action, &keys).await?;
        let mut answer = v1::RequestKeyChangesAnswer {
            requests: requested.iter().map(|(id, keys)| requested_keys(*id, keys)).collect(),
            log_index: point.view.index(),
            ..Default::default()
        };

        let command = others.command();
        if let Some((log_index, opened)) = self.opened_before(&who, idempotency) {
            answer.requests.retain(|earlier| earlier.approval_id != opened.approval_id);
            answer.requests.push(opened);
            answer.log_index = log_index;
            answer.replayed = true;
        } else if request.dry_run
            || others.keys().len() < 2
            || !self.can_share(&point, &who, &command)
        {
            answer.unrequested_key_ids = others.keys().iter().map(ToString::to_string).collect();
        } else {
            let done =
                self.mutations.decide(call, idempotency, Command::ChangeKeys(command)).await?;
            let Effect::Waits { approval } = done.effect else { return Err(unexpected_effect()) };
            answer.requests.push(requested_keys(approval, others.keys()));
            answer.log_index = done.index;
            answer.replayed = done.replayed;
        }
        Ok(answer)
    }

    pub(super) async fn list_approval_keys(
        &self,
        call: &CallContext,
        request: &v1::ListApprovalKeysRequest,
    ) -> Result<v1::ListApprovalKeysAnswer, ApiError> {
        let id = validate::approval_id(&request.id)?;
        let limit = validate::limit(request.limit)?;
        let after = validate::cursor(&request.cursor)?.map(KeyId);

        let point = self.ctx.fresh(call).await?;
        let who = point.authenticate(call)?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let is_visible = |record: &ApprovalRecord| {
            approvals::is_visible_to(&state, &who, record, point.now.rights_ms())
        };
        let record = state.approval(id).filter(is_visible);
        let record = record.ok_or_else(|| ApiError::not_found(ObjectKind::Approval, id))?;
        let Some(bulk) = BulkRequest::read(&state, &record) else { return Ok(Default::default()) };

        let is_over = record.state_at(&state, point.now.approvals_ms()).is_over();
        let mut rest = (0..).zip(&bulk.list.keys).skip_while(|(_, key)| Some(**key) <= after);
        let page = rest.by_ref().take(limit);
        let keys: Vec<_> = page
            .map(|(position, key)| listed_key(&state, &bulk, position, *key, is_over))
            .collect();
        let next_cursor =
            rest.next().and(keys.last()).map(|last| last.id.clone()).unwrap_or_default();
        Ok(v1::ListApprovalKeysAnswer { keys, next_cursor })
    }

    /// Authorizes the call in its instance, and finds the keys on which the caller could make the change after approval.
    async fn guarded_keys(
        &self,
        call: &CallContext,
        point: &ViewAndTime,
        who: &Authenticated,
        change: BulkAction,
        keys: &[KeySelector],
    ) -> Result<GuardedKeys, ApiError> {
        let action = change.action();
        let held = point.held(who);
        if change == BulkAction::Disable {
            call.revokes();
        }

        let (instance, earlier) = {
            let snapshot = self.ctx.replica().state();
            let state = State(&*snapshot);
            let sight = Visibility::of(&held, action, &state);
            let instance = point.listed_in(call, shared_instance(keys)?, action, &state, &sight)?;

            let caller = who.caller().principal();
            (instance, EarlierRequests::read(&state, caller, change, point.now.approvals_ms()))
        };

        let mut requested = BTreeMap::<_, BTreeSet<_>>::new();
        let mut others = BulkSelection::new(change, instance);
        for turn in keys.chunks(KEYS_PER_TURN) {
            tokio::task::yield_now().await;
            let snapshot = self.ctx.replica().state();
            let state = State(&*snapshot);

            for key in turn.iter().filter_map(|selector| point.key(call, &state, selector)) {
                if key.instance != instance || held.permit(action, Resource::of_key(&key)).is_err()
                {
                    continue;
                }
                if let Some(approval) = earlier.of_key(&key) {
                    requested.entry(approval).or_default().insert(key.id);
                } else if others.can_change(&key, point.now.at_ms)
                    && approvals::approvers(&state, action, Scope::Key(key.id)) > 0
                {
                    others.add(&key);
                }
            }
        }
        Ok(GuardedKeys { requested, others })
    }

    /// Whether the caller and enough approvers have their roles in the whole scope of the command.
    fn can_share(&self, point: &ViewAndTime, who: &Authenticated, command: &ChangeKeys) -> bool {
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let on = Resource::of_scope(&state, command.scope());

        point.held(who).permit(command.action.action(), on).is_ok()
            && command.has_approvers(&state, &point.view, point.now.rights_ms())
    }

    /// Returns the request that an earlier attempt of this call opened, with its log index.
    fn opened_before(
        &self,
        who: &Authenticated,
        idempotency: IdempotencyKey,
    ) -> Option<(u64, v1::RequestedKeys)> {
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let first =
            stored_response(&state, who.caller().principal(), idempotency.id, idempotency.digest)?;
        let Outcome::Done(Effect::Waits { approval }) = first.outcome else { return None };

        let keys = state.bulk_keys(approval).map(|list| list.keys).unwrap_or_default();
        Some((first.index, requested_keys(approval, &keys)))
    }
}

fn selectors(keys: &str) -> Result<Vec<KeySelector>, ApiError> {
    if keys.is_empty() {
        return Err(ApiError::field("keys", "must name at least one key"));
    }

    let count = keys.split(',').count();
    if count > KEYS_PER_REQUEST {
        let message =
            format!("{count} keys were given, but a request can have at most {KEYS_PER_REQUEST}");
        let next = "split the keys over several requests";
        return Err(ApiError::new(Reason::InvalidArgument, message, next).with("field", "keys"));
    }
    keys.split(',').map(|key| validate::key(key.trim())).collect()
}

/// Returns the instance that the names include. A request covers one instance, so all of them must agree.
fn shared_instance(keys: &[KeySelector]) -> Result<Option<&InstanceSelector>, ApiError> {
    let first = keys.first().and_then(|key| key.split().0);
    if keys.iter().any(|key| key.split().0 != first) {
        return Err(ApiError::field("keys", "must all name the same instance, or none"));
    }
    Ok(first)
}

fn requested_keys<'a>(
    approval: ApprovalId,
    keys: impl IntoIterator<Item = &'a KeyId>,
) -> v1::RequestedKeys {
    let key_ids = keys.into_iter().map(ToString::to_string).collect();
    v1::RequestedKeys { approval_id: approval.to_string(), key_ids }
}

fn listed_key(
    state: &State<'_>,
    bulk: &BulkRequest,
    position: u32,
    id: KeyId,
    is_over: bool,
) -> v1::ApprovalKey {
    // The result is part of the key's history, which a purge can drop.
    let Some(key) = state.key(id) else {
        return v1::ApprovalKey {
            id: id.to_string(),
            result: "purged".to_owned(),
            ..Default::default()
        };
    };

    let skipped = bulk.list.skipped.get(&position);
    let result = match skipped {
        Some(_) => "skipped",
        None if position < bulk.progress.position() => "changed",
        None if is_over => "cancelled",
        None => "pending",
    };

    // Those who see the request may have no role outside its scope.
    let is_in_scope = Resource::of_key(&key).is_in(bulk.command.scope());
    v1::ApprovalKey {
        id: id.to_string(),
        alias: key.aliases.first().filter(|_| is_in_scope).cloned().unwrap_or_default(),
        result: result.to_owned(),
        reason: skipped.map(|skipped| skipped.reason().as_str().to_owned()).unwrap_or_default(),
        message: skipped.map(ToString::to_string).unwrap_or_default(),
    }
}
