//! Principals and groups.

use super::AccessService;
use crate::events::parse;
use conclave_core::access::roles::Action;
use conclave_core::ids::PrincipalId;
use conclave_core::machine::command::{
    Command, CreatePrincipal, DisablePrincipal, SetGroupMember, SetMail, SetSuspension,
};
use conclave_core::machine::outcome::{Effect, ObjectKind, Refusal};
use conclave_core::ports::platform::random_uuid;
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::State;
use conclave_core::state::view::StateView;
use conclave_proto::{rpc, v1};
use conclave_service::access::render;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::{CallContext, IdempotencyKey};
use conclave_service::request::mutation::{Mutation, PrepareCommand, unexpected_effect};
use conclave_service::request::read_point::{AccessTarget, ViewAndTime};
use conclave_service::request::validate::{self, PrincipalSelector};
use std::borrow::Cow;

impl AccessService {
    pub(super) async fn create_principal(
        &self,
        call: &CallContext,
        request: &v1::CreatePrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::CreatePrincipal>(request)?;
        validate::principal_or_service_name(&request.name)?;
        let certificate = validate::cert_san(&request.cert_san, &self.ctx.config)?;
        let mail = parse::optional_mail(&request.email)?;
        let id = PrincipalId(random_uuid(&*self.entropy));
        self.change_principal(call, idempotency, Some(id), &mut |preparation| {
            let name = preparation.point.name_of_new_principal(call, &request.name)?;
            let (certificate, mail) = (certificate.clone(), mail.clone());
            Ok(Command::CreatePrincipal(CreatePrincipal { id, name, certificate, mail }))
        })
        .await
    }

    pub(super) async fn update_principal(
        &self,
        call: &CallContext,
        request: &v1::UpdatePrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::UpdatePrincipal>(request)?;
        let selector = validate::principal(&request.principal)?;
        let mail = parse::optional_mail(&request.email)?;
        self.change_principal(call, idempotency, None, &mut |preparation| {
            let (principal, mail) = (preparation.principal(&selector)?, mail.clone());
            Ok(Command::SetMail(SetMail { principal, mail }))
        })
        .await
    }

    pub(super) async fn disable_principal(
        &self,
        call: &CallContext,
        request: &v1::PrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::DisablePrincipal>(request)?;
        let selector = validate::principal(&request.principal)?;
        self.change_principal(call, idempotency, None, &mut |preparation| {
            Ok(Command::DisablePrincipal(DisablePrincipal {
                principal: preparation.principal(&selector)?,
            }))
        })
        .await
    }

    pub(super) async fn suspend_principal(
        &self,
        call: &CallContext,
        request: &v1::PrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::SuspendPrincipal>(request)?;
        self.set_suspension(call, idempotency, request, true).await
    }

    pub(super) async fn resume_principal(
        &self,
        call: &CallContext,
        request: &v1::PrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::ResumePrincipal>(request)?;
        self.set_suspension(call, idempotency, request, false).await
    }

    async fn set_suspension(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        request: &v1::PrincipalRequest,
        suspended: bool,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let selector = validate::principal(&request.principal)?;

        self.change_principal(call, idempotency, None, &mut |preparation| {
            let principal = preparation.principal(&selector)?;
            Ok(Command::SetSuspension(SetSuspension { principal, suspended }))
        })
        .await
    }

    pub(super) async fn add_to_group(
        &self,
        call: &CallContext,
        request: &v1::GroupRequest,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::AddToGroup>(request)?;
        self.set_group_member(call, idempotency, request, true).await
    }

    pub(super) async fn remove_from_group(
        &self,
        call: &CallContext,
        request: &v1::GroupRequest,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::RemoveFromGroup>(request)?;
        self.set_group_member(call, idempotency, request, false).await
    }

    async fn set_group_member(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        request: &v1::GroupRequest,
        member: bool,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let group = validate::group(&request.group)?;
        let selector = validate::principal(&request.principal)?;
        self.change_principal(call, idempotency, None, &mut |preparation| {
            let principal = preparation.principal(&selector)?;
            Ok(Command::SetGroupMember(SetGroupMember { group: group.clone(), principal, member }))
        })
        .await
    }

    pub(super) async fn get_principal(
        &self,
        call: &CallContext,
        request: &v1::GetPrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let selector = validate::principal(&request.principal)?;
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let id = listed_principal(call, &point, &state, &selector)?;
        Ok(v1::PrincipalAnswer {
            principal: Some(shown(&state, &point.view, id)?),
            log_index: AppliedStateRecords::applied_index(&*snapshot),
            replayed: false,
        })
    }

    pub(super) async fn list_principals(
        &self,
        call: &CallContext,
        request: &v1::ListPrincipalsRequest,
    ) -> Result<v1::ListPrincipalsAnswer, ApiError> {
        let limit = validate::limit(request.limit)?;
        let after = validate::cursor(&request.cursor)?.map(PrincipalId);
        let point = self.ctx.fresh(call).await?;
        let reach = point.instances_with(call, Action::ListAccess)?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        // Fetch one extra record to detect whether there is another page.
        let listed = reach.principals(&state, &point.view).filter(|it| Some(it.id) > after);
        let mut records: Vec<_> = listed.take(limit + 1).map(Cow::into_owned).collect();
        let more = records.len() > limit;
        records.truncate(limit);
        let next = records.last().filter(|_| more).map(|last| last.id.to_string());
        Ok(v1::ListPrincipalsAnswer {
            principals: records
                .into_iter()
                .map(|record| render::principal(&state, &point.view, record))
                .collect(),
            next_cursor: next.unwrap_or_default(),
        })
    }

    /// Runs a command that changes a principal, and returns the principal. `made` is the ID that this call gives a new one.
    pub(super) async fn change_principal(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        made: Option<PrincipalId>,
        prepare: &mut PrepareCommand<'_>,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let mutation = Mutation {
            call,
            idempotency,
            action: Action::ManagePrincipals,
            on: AccessTarget::Cluster,
        };
        let done = self.mutations.run(mutation, prepare).await?;

        let Effect::Principal(id) = done.effect else { return Err(unexpected_effect()) };
        let snapshot = self.ctx.state_at(done.index, &call.deadline).await?;
        Ok(v1::PrincipalAnswer {
            principal: Some(shown(&State(&*snapshot), &self.ctx.view.load(), id)?),
            log_index: done.index,
            replayed: done.replayed && made != Some(id),
        })
    }
}

/// Resolves a principal whose credentials and roles the caller may list: any, or a service of the caller's team.
pub(super) fn listed_principal(
    call: &CallContext,
    point: &ViewAndTime,
    state: &State<'_>,
    selector: &PrincipalSelector,
) -> Result<PrincipalId, ApiError> {
    let reach = point.instances_with(call, Action::ListAccess)?;
    let id = point.principal(call, state, selector)?;
    if !reach.includes(state.principal(id).and_then(|principal| principal.instance)) {
        point.judge(call, Action::ListAccess)?;
    }
    Ok(id)
}

fn shown(state: &State<'_>, view: &StateView, id: PrincipalId) -> Result<v1::Principal, ApiError> {
    let record = state.principal(id).ok_or(Refusal::NotFound { what: ObjectKind::Principal })?;
    Ok(render::principal(state, view, record))
}
