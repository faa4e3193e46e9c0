//! Role bindings.

use super::{AccessService, parse_credentials, parse_restriction};
use crate::pagination::PageRequest;
use conclave_core::access::exclusive::Exclusion;
use conclave_core::access::model::BindingRecord;
use conclave_core::access::restriction::{ContextCondition, Restriction, Rights};
use conclave_core::access::roles::{Action, Role};
use conclave_core::access::{AccessLookup, Authorized, HeldRoles, Resource};
use conclave_core::machine::command::Scope;
use conclave_core::machine::command::{
    BindRole, Command, DocumentKind, Grant, Subject, UnbindRole,
};
use conclave_core::machine::outcome::{Effect, ObjectKind, Refusal, RestrictionProblem};
use conclave_core::ports::platform::random_uuid;
use conclave_core::state::State;
use conclave_formats::Reason;
use conclave_formats::advice;
use conclave_proto::v1::bind_narrowed_role_request::Subject as NarrowedSubject;
use conclave_proto::v1::bind_role_request::Subject as BindSubject;
use conclave_proto::v1::unbind_role_request::Subject as UnbindSubject;
use conclave_proto::{rpc, v1};
use conclave_service::access::binding_id;
use conclave_service::error::ApiError;
use conclave_service::keys::visible_names::VisibleNames;
use conclave_service::request::call_context::{CallContext, IdempotencyKey};
use conclave_service::request::mutation::{AppliedMutation, Mutation, unexpected_effect};
use conclave_service::request::principals::Reach;
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::selector::{self, ScopeSelector};
use conclave_service::request::validate::{self, PrincipalSelector, SubjectSelector};

/// A binding as the caller named it.
struct NewBinding {
    role: Role,
    subject: SubjectSelector,
    scope: String,
    until_ms: Option<u64>,
    never_expires: bool,
    restriction: Option<Box<Restriction>>,
    replace: bool,
}

impl NewBinding {
    /// Returns the end date and the restriction, with the limits of the `present` binding that the caller has omitted.
    fn limits(&self, present: Option<BindingRecord>) -> (Option<u64>, Option<Box<Restriction>>) {
        let Some(present) = present.filter(|_| !self.replace) else {
            return (self.until_ms, self.restriction.clone());
        };

        let restriction = match (self.restriction.clone(), present.restriction) {
            (Some(given), Some(kept)) => Some(Box::new(Restriction {
                actions: given.actions.or(kept.actions),
                context: given.context.or(kept.context),
            })),
            (given, kept) => given.or(kept),
        };
        (self.until_ms.or(present.until_ms.filter(|_| !self.never_expires)), restriction)
    }
}

impl AccessService {
    pub(super) async fn bind_role(
        &self,
        call: &CallContext,
        request: &v1::BindRoleRequest,
    ) -> Result<v1::BindingAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::BindRole>(request)?;
        let role = validate::role(&request.role)?;
        let until_ms = validate::time("until", request.until)?;
        let subject = match request.subject.as_ref().ok_or_else(validate::no_subject)? {
            BindSubject::Principal(name) => of_principal(name)?,
            BindSubject::Group(name) => of_group(name)?,
        };
        let v1::BindRoleRequest { scope, never_expires, replace, .. } = request.clone();
        let new = NewBinding {
            role,
            subject,
            scope,
            until_ms,
            never_expires,
            restriction: None,
            replace,
        };
        self.bind(call, idempotency, new).await
    }

    pub(super) async fn bind_narrowed_role(
        &self,
        call: &CallContext,
        request: &v1::BindNarrowedRoleRequest,
    ) -> Result<v1::BindingAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::BindNarrowedRole>(request)?;
        let role = validate::role(&request.role)?;
        let until_ms = validate::time("until", request.until)?;
        let subject = match request.subject.as_ref().ok_or_else(validate::no_subject)? {
            NarrowedSubject::Principal(name) => of_principal(name)?,
            NarrowedSubject::Group(name) => of_group(name)?,
        };
        let restriction = parse_restriction::restriction(request.restriction.as_ref(), role)?;
        let restriction = Some(Box::new(restriction));
        let v1::BindNarrowedRoleRequest { scope, never_expires, replace, .. } = request.clone();
        let new =
            NewBinding { role, subject, scope, until_ms, never_expires, restriction, replace };
        self.bind(call, idempotency, new).await
    }

    async fn bind(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        new: NewBinding,
    ) -> Result<v1::BindingAnswer, ApiError> {
        if new.never_expires && new.until_ms.is_some() {
            return Err(ApiError::field("never_expires", "cannot be combined with `until`"));
        }
        // What the request omits comes from the state, which must have every change that was made before it.
        let point = self.ctx.fresh(call).await?;
        let (role, now_ms) = (new.role, point.now.rights_ms());
        let scope = point.scope_of_grant(call, role, &new.scope)?;

        let id = binding_id::new(random_uuid(&*self.entropy), now_ms);
        let (mut bound, mut limits, mut loosened) = (None, (None, None), false);
        let (action, on) = (Action::BindRole, AccessTarget::Scope(&scope));
        let mutation = Mutation { call, idempotency, action, on };
        let done = self
            .mutations
            .run(mutation, &mut |preparation| {
                let (scope, subject) =
                    (preparation.scope(&scope)?, preparation.subject(&new.subject)?);
                let grant = Grant { role, subject, scope, source: None };
                let present = preparation.state.binding(&grant);
                limits = new.limits(present.clone());
                if new.until_ms.is_none() && limits.0.is_some_and(|end_ms| end_ms <= now_ms) {
                    let next = advice!["give it a new end with ", Until];
                    return Err(ApiError::field("until", "the binding has expired").with_next(next));
                }

                let (until_ms, restriction) = limits.clone();
                let rights = Rights { role, restriction: restriction.as_deref() };
                loosened = present.is_some_and(|binding| !binding.rights().includes(rights));
                bound = Some(grant.clone());
                Ok(Command::BindRole(BindRole { grant, id, until_ms, restriction }))
            })
            .await?;
        let answer = self.binding_answer(call, done, bound, limits.0, limits.1).await?;
        Ok(v1::BindingAnswer { loosened, ..answer })
    }

    pub(super) async fn unbind_role(
        &self,
        call: &CallContext,
        request: &v1::UnbindRoleRequest,
    ) -> Result<v1::BindingAnswer, ApiError> {
        call.revokes();
        let idempotency = call.idempotency_key::<rpc::UnbindRole>(request)?;
        let role = validate::role(&request.role)?;
        let subject = match request.subject.as_ref().ok_or_else(validate::no_subject)? {
            UnbindSubject::Principal(name) => of_principal(name)?,
            UnbindSubject::Group(name) => of_group(name)?,
        };
        let scope = match &call.instance {
            // The request that has made a binding also removes it.
            Some(selected)
                if request.scope.is_empty()
                    && role != Role::Operator
                    && !self.is_bound_in_cluster(call, role, &subject).await? =>
            {
                ScopeSelector::Instance(selected.clone())
            }
            _ => selector::scope(&request.scope)?,
        };
        let mut unbound = None;
        let (action, on) = (Action::BindRole, AccessTarget::Scope(&scope));
        let mutation = Mutation { call, idempotency, action, on };
        let done = self
            .mutations
            .run(mutation, &mut |preparation| {
                let scope = preparation.scope(&scope)?;
                let grant =
                    Grant { role, subject: preparation.subject(&subject)?, scope, source: None };
                unbound = Some(grant.clone());
                Ok(Command::UnbindRole(UnbindRole { grant }))
            })
            .await
            .map_err(|error| self.with_source_advice(error, unbound.as_ref()))?;
        self.binding_answer(call, done, unbound, None, None).await
    }

    async fn is_bound_in_cluster(
        &self,
        call: &CallContext,
        role: Role,
        subject: &SubjectSelector,
    ) -> Result<bool, ApiError> {
        let point = self.ctx.fresh(call).await?;
        let records = self.ctx.replica().state();
        let state = State(&*records);
        let grant = |subject| Grant { role, subject, scope: Scope::Cluster, source: None };
        let subject = subject.resolve(&state, |principal| point.principal(call, &state, principal));
        Ok(subject.is_ok_and(|subject| state.binding(&grant(subject)).is_some()))
    }

    /// Explains the error of a caller that has tried to unbind what a grant or an access policy binds.
    fn with_source_advice(&self, error: ApiError, missing: Option<&Grant>) -> ApiError {
        let Some(missing) = missing.filter(|_| error.reason() == Some(Reason::NotFound)) else {
            return error;
        };
        let mut source = None;
        self.ctx.view.load().each_binding(&missing.subject, &mut |it| {
            if (it.grant.role, it.grant.scope) == (missing.role, missing.scope) {
                source = source.or(it.grant.source);
            }
        });
        let Some(source) = source.map(|it| it.document) else { return error };
        let call = match source.kind {
            DocumentKind::Grant => "RevokeGrant",
            DocumentKind::Policy => "RemoveAccessPolicy",
        };
        error.with_next(format!(
            "a binding of this role belongs to {source}; remove that as a whole: `{call}`"
        ))
    }

    pub(super) async fn list_bindings(
        &self,
        call: &CallContext,
        request: &v1::ListBindingsRequest,
    ) -> Result<v1::ListBindingsAnswer, ApiError> {
        let page = PageRequest::new(request.limit, request.cursor)?;
        let point = self.ctx.fresh(call).await?;
        let (owner, reach) = match request.own {
            true => (Some(point.authenticate(call)?), Reach::Cluster),
            false => (None, point.instances_with(call, Action::ListAccess)?),
        };
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        // A team sees all who have access to its instance, which includes the holders of cluster-wide roles.
        let is_in_reach = |Grant { role, scope, .. }: &Grant| match scope {
            Scope::Cluster => *role != Role::Operator,
            _ => reach.includes(state.instance_containing(*scope)),
        };

        let listed: Vec<_> = match (&owner, &reach) {
            (Some(owner), _) => {
                let groups = owner.groups().iter().cloned().map(Subject::Group);
                let subjects =
                    [Subject::Principal(owner.caller().principal())].into_iter().chain(groups);
                let own = subjects.flat_map(|subject| point.view.bindings_of(&subject));
                own.filter(|binding| binding.is_current(point.now.rights_ms())).collect()
            }
            (None, Reach::Cluster) => point.view.bindings().collect(),
            (None, Reach::Instances(own)) => {
                let near = point.view.bindings_near(own.iter().copied());
                near.filter(|binding| is_in_reach(&binding.grant)).collect()
            }
        };
        let (bindings, next_cursor) = page.select(listed, |binding| binding.id);
        let caller = owner.map(|owner| v1::CallerMembership {
            groups: owner.groups().iter().cloned().collect(),
            suspended: owner.is_suspended(),
        });

        let names = VisibleNames::new(call, &point, &state);
        let shown = |binding| names.binding(binding);
        Ok(v1::ListBindingsAnswer {
            bindings: bindings.into_iter().map(shown).collect(),
            next_cursor,
            caller,
        })
    }

    pub(super) async fn list_key_bindings(
        &self,
        call: &CallContext,
        request: &v1::ListKeyBindingsRequest,
    ) -> Result<v1::ListBindingsAnswer, ApiError> {
        let page = PageRequest::new(request.limit, request.cursor)?;
        let key = validate::key(&request.key)?;
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let (state, on) = (State(&*snapshot), AccessTarget::Key(&key));
        let held = point.held(&point.authorize_on(call, Action::ListAccess, &state, on)?);
        let place = point.place(call, &state, on).ok_or_else(|| on.missing(call))?;
        let listed = point.view.bindings_near(place.instance()).filter(|binding| {
            let scope = binding.grant.scope;
            place.is_in(scope)
                && held.permit(Action::ListAccess, Resource::of_scope(&state, scope)).is_ok()
        });
        let (bindings, next_cursor) = page.select(listed, |binding| binding.id);
        let names = VisibleNames::new(call, &point, &state);
        let shown = |binding| names.binding(binding);
        Ok(v1::ListBindingsAnswer {
            bindings: bindings.into_iter().map(shown).collect(),
            next_cursor,
            caller: None,
        })
    }

    pub(super) async fn check_role(
        &self,
        call: &CallContext,
        request: &v1::CheckRoleRequest,
    ) -> Result<v1::CheckRoleAnswer, ApiError> {
        let selector = validate::principal(&request.principal)?;
        let action = validate::action(&request.action)?;
        let key = validate::optional_key(&request.key)?;
        let context = parse_restriction::context(&request.context)?;
        let point = self.ctx.fresh(call).await?;
        let reach = point.instances_with(call, Action::ListAccess)?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let record = state
            .principal(point.principal(call, &state, &selector)?)
            .ok_or(Refusal::NotFound { what: ObjectKind::Principal })?;
        let target = match &key {
            Some(selector) => AccessTarget::Key(selector),
            None if request.on_instance => AccessTarget::Here,
            None => {
                point.judge(call, Action::ListAccess)?;
                AccessTarget::Cluster
            }
        };
        let on = point.place(call, &state, target).filter(|on| reach.includes(on.instance()));
        let on = on.ok_or_else(|| target.missing(call))?;
        let (allowed, because) = if record.disabled {
            (false, "the principal is disabled".to_owned())
        } else {
            let facts: &dyn AccessLookup = &*point.view;
            let held = HeldRoles::by(facts, record.id, &record.groups, point.now.rights_ms());
            let meets = |it: &ContextCondition| it.is_met_by(&context);
            let (mut allowed, mut because) =
                verdict(action, held.permit_in_context(action, on, &meets));
            facts.each_binding_on(&Subject::Principal(record.id), on, &mut |it| {
                let permits =
                    it.rights().permits(action) && it.rights().condition(action).is_none_or(meets);
                if let Some(source) =
                    it.grant.source.filter(|_| allowed && permits && on.is_in(it.grant.scope))
                {
                    because += &format!("; {} allows it", source.document);
                }
            });
            if allowed && let Some(exclusion) = Exclusion::of(facts, action, on, record.id) {
                allowed = exclusion.leaves_use(action, on, &meets, point.now.rights_ms());
                because += match allowed {
                    true => {
                        "; the instance's exclusive policy must also have accepted a newer credential"
                    }
                    false => ", but the instance's exclusive policy has not accepted that role",
                };
            }
            (allowed, because)
        };
        Ok(v1::CheckRoleAnswer {
            allowed,
            because,
            on_instance: matches!(on, Resource::Instance(_)),
        })
    }

    async fn binding_answer(
        &self,
        call: &CallContext,
        done: AppliedMutation,
        grant: Option<Grant>,
        until_ms: Option<u64>,
        restriction: Option<Box<Restriction>>,
    ) -> Result<v1::BindingAnswer, ApiError> {
        let (Effect::Binding(id), Some(grant)) = (done.effect, grant) else {
            return Err(unexpected_effect());
        };
        let snapshot = self.ctx.state_at(done.index, &call.deadline).await?;
        // A repeated call leaves the binding as it was approved.
        let stored = State(&*snapshot).binding(&grant).filter(|stored| stored.id == id);
        let until_ms = stored.map_or(until_ms, |stored| stored.until_ms);
        let binding = BindingRecord { id, grant, until_ms, since: None, restriction };

        let point = self.ctx.local();
        let state = State(&*snapshot);
        Ok(v1::BindingAnswer {
            binding: Some(VisibleNames::new(call, &point, &state).binding(&binding)),
            log_index: done.index,
            replayed: done.replayed,
            loosened: false,
        })
    }
}

fn of_principal(name: &str) -> Result<SubjectSelector, ApiError> {
    let selector: PrincipalSelector = validate::principal(name)?;
    Ok(SubjectSelector::Principal(selector))
}

fn of_group(name: &str) -> Result<SubjectSelector, ApiError> {
    Ok(SubjectSelector::Group(parse_credentials::group_with_roles(name)?))
}

fn verdict(action: Action, judged: Result<Authorized, Refusal>) -> (bool, String) {
    if action == Action::Random && judged.is_err() {
        return (true, "any authenticated principal is permitted".to_owned());
    }
    match judged.map(|it| (it.by(), it.is_conditional())) {
        Ok((Some(role), false)) => (true, format!("the role {role} permits {action}")),
        Ok((Some(role), true)) => {
            (true, format!("the role {role} permits {action} with this encryption context"))
        }
        Err(Refusal::Restriction(RestrictionProblem::ActionExcluded { role, .. })) => (
            false,
            format!("the binding of the role {role} is narrowed, and does not permit {action}"),
        ),
        Err(Refusal::Restriction(RestrictionProblem::ContextMismatch { condition, .. })) => (
            false,
            format!("{action} is permitted only with an encryption context that has {condition}"),
        ),
        Err(Refusal::Suspended { .. }) => (false, "the principal is suspended".to_owned()),
        _ => (false, format!("none of the principal's roles permits {action}")),
    }
}
