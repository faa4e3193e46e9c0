//! Creates and removes grants and access policies.

use super::AccessService;
use super::parse_document::{NewDocument, document_id};
use conclave_core::access::Resource;
use conclave_core::access::roles::Action;
use conclave_core::machine::command::{
    Command, DocumentKind, PutAccessDocument, RemoveAccessDocument, RetireGrant,
};
use conclave_core::machine::idempotency::stored_response;
use conclave_core::machine::outcome::Effect;
use conclave_core::ports::platform::random_uuid;
use conclave_core::state::State;
use conclave_proto::{rpc, v1};
use conclave_service::error::ApiError;
use conclave_service::request::call_context::{CallContext, IdempotencyKey};
use conclave_service::request::mutation::{
    AppliedMutation, Mutation, PrepareContext, unexpected_effect,
};
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::validate::{self, KeySelector};

type Answer = Result<v1::AccessDocumentAnswer, ApiError>;

impl AccessService {
    pub(super) async fn create_grant(
        &self,
        call: &CallContext,
        request: &v1::CreateGrantRequest,
    ) -> Answer {
        let idempotency = call.idempotency_key::<rpc::CreateGrant>(request)?;
        let key = validate::key(&request.key)?;
        let grant = NewDocument::grant(request, random_uuid(&*self.entropy))?;
        if !request.name.is_empty()
            && let Some(answer) = self.existing_grant(call, &key, &grant).await?
        {
            return Ok(answer);
        }
        self.put_document(call, idempotency, &key, &grant).await
    }

    pub(super) async fn put_access_policy(
        &self,
        call: &CallContext,
        request: &v1::PutAccessPolicyRequest,
    ) -> Answer {
        let idempotency = call.idempotency_key::<rpc::PutAccessPolicy>(request)?;
        let key = validate::key(&request.key)?;
        let policy = NewDocument::policy(&request.policy.clone().unwrap_or_default())?;
        self.put_document(call, idempotency, &key, &policy).await
    }

    pub(super) async fn revoke_grant(
        &self,
        call: &CallContext,
        request: &v1::AccessDocumentRequest,
    ) -> Answer {
        call.revokes();
        let idempotency = call.idempotency_key::<rpc::RevokeGrant>(request)?;
        self.remove_document(call, idempotency, DocumentKind::Grant, request).await
    }

    pub(super) async fn remove_access_policy(
        &self,
        call: &CallContext,
        request: &v1::AccessDocumentRequest,
    ) -> Answer {
        call.revokes();
        let idempotency = call.idempotency_key::<rpc::RemoveAccessPolicy>(request)?;
        self.remove_document(call, idempotency, DocumentKind::Policy, request).await
    }

    pub(super) async fn retire_grant(
        &self,
        call: &CallContext,
        request: &v1::AccessDocumentRequest,
    ) -> Answer {
        call.revokes();
        let idempotency = call.idempotency_key::<rpc::RetireGrant>(request)?;
        match self.retirement(call, idempotency, request).await? {
            Some(command) => answer(
                self.mutations
                    .decide(call, idempotency, Command::RetireGrant(command))
                    .await?
                    .executed()?,
            ),
            None => self.remove_document(call, idempotency, DocumentKind::Grant, request).await,
        }
    }

    /// Returns the command for a caller that the grant allows to retire it, or that repeats its request.
    async fn retirement(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        request: &v1::AccessDocumentRequest,
    ) -> Result<Option<RetireGrant>, ApiError> {
        let (key, id) =
            (validate::key(&request.key)?, document_id(DocumentKind::Grant, &request.id)?);
        let point = self.ctx.fresh(call).await?;
        let caller = point.authenticate(call)?.caller().principal();
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let Some(key) = point.key(call, &state, &key) else { return Ok(None) };
        let may_retire = state
            .access_document(&key, id)
            .is_some_and(|it| it.document.retirers.contains(&caller));
        if !may_retire
            && stored_response(&state, caller, idempotency.id, idempotency.digest).is_none()
        {
            return Ok(None);
        }
        point.admit(call, Action::BindRole, key.instance)?;
        Ok(Some(RetireGrant { key: key.id, grant: id.id }))
    }

    /// Finds a named grant that exists already. Creating it again must neither change it nor ask for approvals again.
    async fn existing_grant(
        &self,
        call: &CallContext,
        selector: &KeySelector,
        grant: &NewDocument,
    ) -> Result<Option<v1::AccessDocumentAnswer>, ApiError> {
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let (state, on) = (State(&*snapshot), AccessTarget::Key(selector));
        point.authorize_on(call, Action::BindRole, &state, on)?;
        let key = point.key(call, &state, selector).ok_or_else(|| on.missing(call))?;
        let preparation = PrepareContext { call, point: &point, state };
        let id = grant.resolve(&preparation, key.id)?.id;
        Ok(preparation.state.access_document(&key, id).map(|_| v1::AccessDocumentAnswer {
            id: id.id.to_string(),
            log_index: snapshot.applied_index(),
            replayed: true,
        }))
    }

    async fn put_document(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        key: &KeySelector,
        new: &NewDocument,
    ) -> Answer {
        let mutation =
            Mutation { call, idempotency, action: Action::BindRole, on: AccessTarget::Key(key) };
        let done = self
            .mutations
            .run(mutation, &mut |preparation| {
                let key = preparation.key(key)?;
                let document = new.resolve(preparation, key.id)?;
                new.check_held_actions(preparation, Resource::of_key(&key))?;
                Ok(Command::PutAccessDocument(PutAccessDocument { key: key.id, document }))
            })
            .await?;
        answer(done)
    }

    async fn remove_document(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        kind: DocumentKind,
        request: &v1::AccessDocumentRequest,
    ) -> Answer {
        let (key, document) = (validate::key(&request.key)?, document_id(kind, &request.id)?);
        let mutation =
            Mutation { call, idempotency, action: Action::BindRole, on: AccessTarget::Key(&key) };
        let done = self
            .mutations
            .run(mutation, &mut |preparation| {
                let key = preparation.key(&key)?.id;
                Ok(Command::RemoveAccessDocument(RemoveAccessDocument { key, document }))
            })
            .await?;
        answer(done)
    }
}

fn answer(done: AppliedMutation) -> Answer {
    let Effect::Binding(id) = done.effect else { return Err(unexpected_effect()) };
    Ok(v1::AccessDocumentAnswer {
        id: id.to_string(),
        log_index: done.index,
        replayed: done.replayed,
    })
}
