//! Makes `conclave.v1` calls with the credentials of the Key Protect client.

use conclave_core::ports::platform::{Entropy, random_uuid};
use conclave_proto::rpc::{Change, Rpc};
use http::HeaderValue;
use std::sync::Arc;
use tonic::Status;

/// Makes Conclave API calls as the client, generating a request id for each mutation.
#[derive(Clone)]
pub(crate) struct KeyProtectCaller {
    pub(crate) caller: conclave_proto::InProcessClient,
    pub(crate) entropy: Arc<dyn Entropy>,
}

impl KeyProtectCaller {
    /// Returns a copy of this caller that authenticates with `credential`.
    pub(crate) fn showing(&self, credential: HeaderValue) -> KeyProtectCaller {
        KeyProtectCaller { caller: self.caller.showing(credential), ..self.clone() }
    }

    /// Makes a call that needs no request id.
    pub(crate) async fn call<R: Rpc>(&self, request: R::Request) -> Result<R::Answer, Status> {
        self.caller.call::<R>(request).await
    }

    /// Runs a mutation under a new request id. As in Key Protect, a repeated request is executed again.
    pub(crate) async fn change<R: Rpc<Request: Change>>(
        &self,
        mut request: R::Request,
    ) -> Result<R::Answer, Status> {
        *request.request_id() = random_uuid(&*self.entropy).to_string();
        self.call::<R>(request).await
    }
}
