//! RPCs that manage a principal's credentials other than API tokens, and the trusted JWT issuers.

use super::{AccessService, parse_credentials};
use conclave_core::access::roles::Action;
use conclave_core::machine::command::{
    AddCredential, AddIssuer, Command, RemoveIssuer, RevokeCredential,
};
use conclave_core::machine::outcome::Effect;
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::State;
use conclave_proto::{rpc, v1};
use conclave_service::access::jwt_verifier::at_url;
use conclave_service::access::render;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::{Mutation, unexpected_effect};
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::validate;

impl AccessService {
    pub(super) async fn add_credential(
        &self,
        call: &CallContext,
        request: &v1::AddCredentialRequest,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::AddCredential>(request)?;
        let selector = validate::principal(&request.principal)?;
        let credential =
            parse_credentials::credential(request.credential.as_ref(), &self.ctx.config)?;
        self.change_principal(call, idempotency, None, &mut |preparation| {
            let principal = preparation.principal(&selector)?;
            let credential = credential.clone();
            Ok(Command::AddCredential(AddCredential { principal, credential }))
        })
        .await
    }

    pub(super) async fn revoke_credential(
        &self,
        call: &CallContext,
        request: &v1::RevokeCredentialRequest,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::RevokeCredential>(request)?;
        self.change_principal(call, idempotency, None, &mut |_| {
            let credential = request.id.clone();
            Ok(Command::RevokeCredential(RevokeCredential { credential }))
        })
        .await
    }

    pub(super) async fn add_issuer(
        &self,
        call: &CallContext,
        request: &v1::AddIssuerRequest,
    ) -> Result<v1::IssuerAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::AddIssuer>(request)?;
        let point = self.ctx.fresh(call).await?;
        let present =
            State(&*self.ctx.replica().state()).issuer(&request.name).filter(|_| !request.replace);
        if present.is_some() {
            point.judge(call, Action::ManagePrincipals)?;
        }
        let issuer =
            parse_credentials::issuer(&parse_credentials::completed(request.clone(), present))?;
        if at_url(&point.view, &issuer.url).any(|other| other.name != issuer.name) {
            point.judge(call, Action::ManagePrincipals)?;
            self.ctx.issuers.check_distinct_keys(&point.view, &issuer).await?;
        }
        let command = || Command::AddIssuer(AddIssuer { issuer: issuer.clone() });
        self.change_issuer(call, idempotency, &issuer.name, command).await
    }

    pub(super) async fn remove_issuer(
        &self,
        call: &CallContext,
        request: &v1::RemoveIssuerRequest,
    ) -> Result<v1::IssuerAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::RemoveIssuer>(request)?;
        let name = &request.name;
        let command = || Command::RemoveIssuer(RemoveIssuer { name: name.clone() });
        self.change_issuer(call, idempotency, name, command).await
    }

    async fn change_issuer(
        &self,
        call: &CallContext,
        idempotency: conclave_service::request::call_context::IdempotencyKey,
        name: &str,
        command: impl Fn() -> Command + Send + Sync,
    ) -> Result<v1::IssuerAnswer, ApiError> {
        let (action, on) = (Action::ManagePrincipals, AccessTarget::Cluster);
        let mutation = Mutation { call, idempotency, action, on };
        let done = self.mutations.run(mutation, &mut |_| Ok(command())).await?;
        let Effect::Issuer = done.effect else { return Err(unexpected_effect()) };
        let snapshot = self.ctx.state_at(done.index, &call.deadline).await?;
        let issuer = State(&*snapshot).issuer(name);
        Ok(v1::IssuerAnswer {
            issuer: issuer.as_ref().map(render::issuer),
            log_index: done.index,
            replayed: done.replayed,
        })
    }

    pub(super) async fn list_issuers(
        &self,
        call: &CallContext,
        _: &v1::ListIssuersRequest,
    ) -> Result<v1::ListIssuersAnswer, ApiError> {
        self.ctx.fresh(call).await?.judge(call, Action::ListAccess)?;
        let snapshot = self.ctx.replica().state();
        Ok(v1::ListIssuersAnswer {
            issuers: State(&*snapshot).issuers().iter().map(render::issuer).collect(),
            log_index: AppliedStateRecords::applied_index(&*snapshot),
        })
    }
}
