//! Listing, setting and removing approval policies.

use super::{ApprovalsService, parse};
use conclave_core::access::roles::Action;
use conclave_core::access::{AccessLookup, Resource};
use conclave_core::approvals::PolicyInForce;
use conclave_core::approvals::policy::ApprovalPolicy;
use conclave_core::approvals::roster::ApproverRoster;
use conclave_core::instances::model::InstanceRecord;
use conclave_core::machine::command::{Command, Scope, SetApprovalPolicy};
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::{KeyApprovalIndexEntry, State};
use conclave_proto::rpc::{self, Change, Rpc};
use conclave_proto::v1;
use conclave_service::access::render;
use conclave_service::approvals;
use conclave_service::error::ApiError;
use conclave_service::keys::visible_names::VisibleNames;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::{Mutation, unexpected_effect};
use conclave_service::request::read_point::{AccessTarget, ViewAndTime};
use conclave_service::request::selector::{self, ScopeSelector};
use conclave_service::request::validate;
use conclave_service::request::visibility::Visibility;

impl ApprovalsService {
    pub(super) async fn list_approval_policies(
        &self,
        call: &CallContext,
        _: &v1::ListApprovalPoliciesRequest,
    ) -> Result<v1::ListApprovalPoliciesAnswer, ApiError> {
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let held = point.held(&point.judge(call, Action::Status)?);
        let sight = Visibility::of(&held, Action::GetInstance, &state);
        let of_instances = sight.instances(&state).into_iter().filter_map(|instance| {
            let policy = instance.approvals.filter(|_| sight.has_whole(instance.id))?;
            Some(PolicyInForce::of(Scope::Instance(instance.id), policy))
        });
        let of_cluster =
            state.approval_policy().map(|policy| PolicyInForce::of(Scope::Cluster, policy));
        Ok(v1::ListApprovalPoliciesAnswer {
            policies: listed(call, &point, &state, of_cluster.into_iter().chain(of_instances)),
            log_index: AppliedStateRecords::applied_index(&*snapshot),
        })
    }

    pub(super) async fn list_key_approval_policies(
        &self,
        call: &CallContext,
        request: &v1::ListKeyApprovalPoliciesRequest,
    ) -> Result<v1::ListKeyApprovalPoliciesAnswer, ApiError> {
        let limit = validate::limit(request.limit)?;
        let after = validate::position(&request.cursor)?;
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let held = point.held(&point.judge(call, Action::Status)?);
        let sight = Visibility::of(&held, Action::GetInstance, &state);
        let is_visible = |entry: &KeyApprovalIndexEntry| {
            let key = Resource::of_scope(&state, Scope::Key(entry.key));
            held.permit(Action::GetInstance, key).is_ok()
        };
        let instances = sight.instances(&state).into_iter();
        let entries = instances.flat_map(|instance| own_policies(&state, instance, &after));
        let page: Vec<_> = entries.filter(is_visible).take(limit).collect();
        let last = page.last().filter(|_| page.len() == limit);
        let next_cursor = last.map_or_else(String::new, |it| render::hex(&it.position));
        let needs =
            page.into_iter().map(|entry| PolicyInForce::of(Scope::Key(entry.key), entry.policy));
        Ok(v1::ListKeyApprovalPoliciesAnswer {
            policies: listed(call, &point, &state, needs),
            next_cursor,
        })
    }

    pub(super) async fn get_approval_policy(
        &self,
        call: &CallContext,
        request: &v1::GetApprovalPolicyRequest,
    ) -> Result<v1::ApprovalPolicyAnswer, ApiError> {
        let selector = selector::scope(&request.scope)?;
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let (action, on) = match &selector {
            ScopeSelector::Cluster => (Action::Status, AccessTarget::Cluster),
            ScopeSelector::Key(key) => (Action::GetKey, AccessTarget::Key(key)),
            ScopeSelector::Instance(_) | ScopeSelector::Ring(_) => {
                (Action::GetInstance, AccessTarget::Scope(&selector))
            }
        };
        point.authorize_on(call, action, &state, on)?;
        let scope = point.scope(call, &state, &selector).ok_or_else(|| on.missing(call))?;
        Ok(v1::ApprovalPolicyAnswer {
            log_index: AppliedStateRecords::applied_index(&*snapshot),
            ..answer(call, &point, &state, scope)
        })
    }

    pub(super) async fn set_approval_policy(
        &self,
        call: &CallContext,
        request: &v1::SetApprovalPolicyRequest,
    ) -> Result<v1::ApprovalPolicyAnswer, ApiError> {
        // What the request omits comes from the state, which must have every change that was made before it.
        self.ctx.fresh(call).await?;
        let existing_keys = request.existing_keys.then_some(true);
        let command = |state: &State<'_>, scope| {
            let present = match scope {
                Scope::Cluster => state.approval_policy(),
                Scope::Instance(id) => state.instance(id).and_then(|instance| instance.approvals),
                Scope::Key(id) => state.key(id).and_then(|key| key.approvals),
                Scope::Ring(..) => None,
            };
            let policy = Some(parse::approval_policy(request, present)?);
            let is_instance = matches!(scope, Scope::Instance(_));
            let misplaced = [
                ("existing_keys", request.existing_keys && !is_instance, "an instance"),
                ("exclusive", request.exclusive.is_some() && !is_instance, "an instance"),
                ("grant_uses", request.grant_uses != 0 && !matches!(scope, Scope::Key(_)), "a key"),
            ];
            if let Some((field, _, owner)) = misplaced.into_iter().find(|(_, is, _)| *is) {
                return Err(ApiError::field(field, format!("applies only to {owner}'s policy")));
            }
            if policy.as_ref().is_some_and(|policy| !policy.fits(scope)) {
                let problem =
                    "dual-control guards cluster-wide commands, so only the cluster can have it";
                let next = "use the scope cluster, or the preset dual-delete or dual-destructive";
                return Err(ApiError::field("preset", problem).with_next(next));
            }

            let is_exclusive =
                matches!(scope, Scope::Instance(id) if state.exclusive_since(id).is_some());
            let exclusive = request
                .exclusive
                .or(request.replace.then_some(false))
                .filter(|new| *new != is_exclusive);
            Ok(Command::SetApprovalPolicy(SetApprovalPolicy {
                scope,
                policy,
                existing_keys,
                exclusive,
            }))
        };
        self.change_policy::<rpc::SetApprovalPolicy>(call, request, &request.scope, &command).await
    }

    pub(super) async fn remove_approval_policy(
        &self,
        call: &CallContext,
        request: &v1::RemoveApprovalPolicyRequest,
    ) -> Result<v1::ApprovalPolicyAnswer, ApiError> {
        let command = |_: &State<'_>, scope| {
            let remove =
                SetApprovalPolicy { scope, policy: None, existing_keys: None, exclusive: None };
            Ok(Command::SetApprovalPolicy(remove))
        };
        self.change_policy::<rpc::RemoveApprovalPolicy>(call, request, &request.scope, &command)
            .await
    }

    /// Runs a command that changes a scope's approval policy, and returns the resulting policy.
    pub(super) async fn change_policy<R: Rpc<Request: Change>>(
        &self,
        call: &CallContext,
        request: &R::Request,
        scope: &str,
        command: &(dyn Fn(&State<'_>, Scope) -> Result<Command, ApiError> + Sync),
    ) -> Result<v1::ApprovalPolicyAnswer, ApiError> {
        let idempotency = call.idempotency_key::<R>(request)?;
        let scope = selector::scope(scope)?;
        let (action, on) = (Action::SetApprovalPolicy, AccessTarget::Scope(&scope));
        let mut changed = None;
        let done = self
            .mutations
            .run(Mutation { call, idempotency, action, on }, &mut |preparation| {
                command(&preparation.state, *changed.insert(preparation.scope(&scope)?))
            })
            .await?;
        let snapshot = self.ctx.state_at(done.index, &call.deadline).await?;
        let scope = changed.ok_or_else(unexpected_effect)?;
        let (state, point) = (State(&*snapshot), self.ctx.local());
        Ok(v1::ApprovalPolicyAnswer {
            log_index: done.index,
            replayed: done.replayed,
            uncovered_keys: uncovered_keys(&state, scope),
            ..answer(call, &point, &state, scope)
        })
    }
}

fn answer(
    call: &CallContext,
    point: &ViewAndTime,
    state: &State<'_>,
    scope: Scope,
) -> v1::ApprovalPolicyAnswer {
    let (found, has_objects) = (stored(state, scope), state.serves_objects(scope));
    let warning = found.as_ref().and_then(|it| it.covered.object_warning()).filter(|_| has_objects);
    let of_branch_keys = found
        .as_ref()
        .and_then(|policy| approvals::local_encryption::warning(state, scope, policy));
    let warnings: Vec<_> = warning.into_iter().chain(of_branch_keys).collect();

    v1::ApprovalPolicyAnswer {
        policy: found.map(|policy| v1::ApprovalPolicy {
            scope_name: VisibleNames::new(call, point, state).scope(scope),
            ..approvals::render::policy(state, &point.view, scope, &policy)
        }),
        has_objects,
        warning: warnings.join("\n"),
        uncovered_keys: call
            .options()
            .counts_uncovered_keys
            .then(|| uncovered_keys(state, scope))
            .flatten(),
        ..Default::default()
    }
}

fn uncovered_keys(state: &State<'_>, scope: Scope) -> Option<u64> {
    let Scope::Instance(id) = scope else { return None };
    Some(state.keys_not_covered(id, &stored(state, scope)?))
}

fn stored(state: &State<'_>, scope: Scope) -> Option<ApprovalPolicy> {
    match scope {
        Scope::Cluster => state.approval_policy(),
        Scope::Instance(id) | Scope::Ring(id, _) => state.instance(id).and_then(|it| it.approvals),
        Scope::Key(id) => state.key(id).and_then(|key| key.approvals),
    }
}

/// Iterates over the keys after cursor `after` whose approval policy differs from their instance's.
fn own_policies<'a>(
    state: &'a State<'a>,
    instance: InstanceRecord,
    after: &[u8],
) -> impl Iterator<Item = KeyApprovalIndexEntry> + use<'a> {
    let mut after = after.to_vec();
    std::iter::from_fn(move || {
        loop {
            let entry = state.key_policies(instance.id, &after, 1).pop()?;
            if instance.approvals.as_ref() != Some(&entry.policy) {
                after.clone_from(&entry.position);
                return Some(entry);
            }
            after = entry.after_copies();
        }
    })
}

/// Renders approval policies, each with the number of approvers that it lacks.
fn listed(
    call: &CallContext,
    point: &ViewAndTime,
    state: &State<'_>,
    needs: impl Iterator<Item = PolicyInForce>,
) -> Vec<v1::ApprovalPolicy> {
    let needs: Vec<_> = needs.collect();
    let instances = needs.iter().filter_map(|need| state.instance_containing(need.place));
    let roster = ApproverRoster::near(state, &point.view, instances, point.now.rights_ms());
    // As in the unsatisfiable-policy alarm, count the approvers of a key's policy at instance scope.
    let widened = |need: &PolicyInForce| {
        let instance = Resource::of_scope(state, need.place).instance();
        PolicyInForce { place: instance.map_or(Scope::Cluster, Scope::Instance), ..need.clone() }
    };
    let names = VisibleNames::new(call, point, state);
    let shown = |need: PolicyInForce| v1::ApprovalPolicy {
        scope_name: names.scope(need.place),
        missing_approvers: roster.shortfall(&widened(&need)) as u32,
        ..conclave_service::approvals::render::policy(state, &point.view, need.place, &need.policy)
    };
    needs.into_iter().map(shown).collect()
}
