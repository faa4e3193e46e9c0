//! The state of the `Crypto` service, and the steps that all its calls share.

use crate::handler_macro::confirm_reason;
use conclave_core::audit::journal::Operation;
use conclave_core::ports::platform::Entropy;
use conclave_service::audit::journal_writer::{AuditDraft, DataPlaneLogWriter, Unaudited};
use conclave_service::error::ApiError;
use conclave_service::keyring::KeyUseAuthorizer;
use conclave_service::keys::usage_reporter::UsageReporter;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::node_context::NodeContext;
use std::sync::Arc;
use tonic::{Request, Response, Status};

const BYTES_WITHOUT_TURN: usize = 16 << 10;

/// Implements the `Crypto` gRPC service.
pub struct CryptoService {
    pub(crate) ctx: Arc<NodeContext>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) key_use: Arc<KeyUseAuthorizer>,
    pub(crate) journal: Arc<DataPlaneLogWriter>,
    pub(crate) reporter: Arc<UsageReporter>,
}

impl CryptoService {
    /// Runs `work` on the request's message, and responds once the audit record is written, whether the work fails or not.
    /// The record names `operation`, and `size` gives the number of bytes that the caller has sent or asked for.
    pub(super) async fn serve<M, A>(
        &self,
        request: Request<M>,
        operation: Operation,
        size: fn(&M) -> usize,
        work: impl AsyncFnOnce(
            &Self,
            &CallContext,
            M,
            &mut AuditDraft,
        ) -> Result<Unaudited<A>, ApiError>,
    ) -> Result<Response<A>, Status> {
        // The record is begun first, so that a call with invalid metadata leaves one too.
        let bytes = size(request.get_ref());
        let mut draft = AuditDraft::new(operation, bytes);
        let call = draft.requested(&request).and_then(|()| self.ctx.call(&request));

        let mut is_reason_recorded = false;
        let outcome = match call {
            Ok(mut call) => {
                call.takes_turns = bytes > BYTES_WITHOUT_TURN;
                let outcome = work(self, &call, request.into_inner(), &mut draft).await;
                is_reason_recorded = call.is_reason_recorded();
                outcome.map_err(|error| draft.failed(&self.ctx, &call, error))
            }
            Err(error) => Err(error),
        };

        // Invariant 12: if the record cannot be written, the result is dropped and the call fails.
        let mut response = self.journal.answer(draft.ends(&*self.ctx.clock, outcome)).await;
        if is_reason_recorded {
            confirm_reason(&mut response);
        }
        response
    }
}
