//! The service `conclave.v1.Bench`: baseline RPCs against which benchmarks compare the real ones.

use crate::crypto::{CryptoService, within};
use conclave_core::audit::journal::Operation;
use conclave_core::machine::command::KeyUsePurpose;
use conclave_formats::limits::MAX_PLAINTEXT;
use conclave_proto::v1::EchoDepth;
use conclave_proto::v1::bench_server::Bench;
use conclave_proto::{dispatch, v1};
use conclave_service::audit::journal_writer::{AuditDraft, Unaudited};
use conclave_service::error::ApiError;
use conclave_service::keyring::KeyVersionSelector;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::validate;
use tonic::{Request, Response, Status};

/// Implements the `Bench` gRPC service. See `proto/conclave/v1/bench.proto`.
pub struct BenchService(pub(crate) CryptoService);

conclave_proto::bench_calls! { dispatch Bench for BenchService }

#[tonic::async_trait]
impl Bench for BenchService {
    async fn echo(
        &self,
        request: Request<v1::EchoRequest>,
    ) -> Result<Response<v1::EchoAnswer>, Status> {
        let depth = EchoDepth::try_from(request.get_ref().depth).map_err(|_| unknown_depth())?;
        if depth == EchoDepth::Bare {
            return Ok(Response::new(v1::EchoAnswer { payload: request.into_inner().payload }));
        }
        // This audit record is written only at depth `Audited`.
        let mut draft = AuditDraft::new(Operation::Encrypt, request.get_ref().payload.len());
        let call = self.0.ctx.call(&request)?;
        let outcome = self.descend(&call, request.get_ref(), depth, &mut draft).await;
        let outcome = outcome.map(|()| v1::EchoAnswer { payload: request.into_inner().payload });
        if depth == EchoDepth::Audited {
            let ended = draft.ends(&*self.0.ctx.clock, outcome.map(Unaudited::new));
            return self.0.journal.answer(ended).await;
        }
        Ok(Response::new(outcome?))
    }

    async fn count(
        &self,
        _: Request<v1::CountRequest>,
    ) -> Result<Response<v1::CountAnswer>, Status> {
        Ok(Response::new(v1::CountAnswer { syncs: (self.0.ctx.config.syncs)() }))
    }
}

impl BenchService {
    /// Runs the stages of an `Encrypt` call up to `depth`, using the same functions as `Encrypt`.
    async fn descend(
        &self,
        call: &CallContext,
        request: &v1::EchoRequest,
        depth: EchoDepth,
        draft: &mut AuditDraft,
    ) -> Result<(), ApiError> {
        within("payload", request.payload.len(), MAX_PLAINTEXT)?;
        match depth {
            EchoDepth::Bare => {}
            EchoDepth::Authenticated => {
                self.0.ctx.local().authenticate(call)?;
            }
            EchoDepth::Barrier => {
                self.0.ctx.fresh(call).await?.authenticate(call)?;
            }
            EchoDepth::Permitted => {
                let selector = validate::key(&request.key)?;
                let target = KeyVersionSelector::Primary(&selector);
                self.0
                    .key_use
                    .permit_use(
                        call,
                        &KeyUsePurpose::Encrypt { bytes: 0, context: None },
                        &target,
                        draft,
                    )
                    .await?;
            }
            EchoDepth::Encrypted | EchoDepth::Audited => {
                let purpose =
                    KeyUsePurpose::Encrypt { bytes: request.payload.len() as u64, context: None };
                self.0
                    .encrypt_under(
                        call,
                        &request.key,
                        purpose,
                        &request.payload,
                        Default::default(),
                        draft,
                    )
                    .await?;
            }
        }
        Ok(())
    }
}

fn unknown_depth() -> ApiError {
    ApiError::field("depth", "must be 0 to 5; see bench.proto")
}

#[cfg(test)]
mod tests;
