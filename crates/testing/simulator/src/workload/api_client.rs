//! A simulated API client that calls nodes with a token, an operator certificate, or no credential.

use std::any::Any;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use conclave_crypto::identity::access_key::PresentedSignature;
use conclave_formats::names::CertName;
use conclave_proto::rpc::{self, Rpc};
use conclave_proto::{codec, v1};
use conclave_service::access::client_identity::{CertificateIdentity, PeerIdentity};
use prost::Message;
use tonic::codegen::Bytes;
use tonic::codegen::http::Uri;
use tonic::{Request, Response, Status};

use crate::cluster::{CLUSTER, KeyUse, Reply, ResponseFuture, SimCluster};
use conclave_formats::consequence::Consequence;

/// A simulated API client. Clones have the same identity.
#[derive(Clone)]
pub struct SimApiClient {
    cluster: SimCluster,
    peer: PeerIdentity,
    token: Option<String>,
    signature: Option<Arc<PresentedSignature>>,
    instance: Option<String>,
    reason: Option<String>,
    patience: Duration,
}

/// Generates one `SimApiClient` method per RPC, which sends the request to a node and returns the reply.
macro_rules! methods {
    (; $($method:ident($request:ident) -> $answer:ident: $rpc:ident;)*) => {
        impl SimApiClient {
            $(
                /// Calls the RPC of the same name on `node`. The protobuf definitions describe its behaviour.
                // Inlined, so that no code is generated for the methods that no client uses.
                #[inline]
                pub async fn $method(&self, node: u32, message: v1::$request) -> Reply<v1::$answer> {
                    self.send::<rpc::$rpc>(node, message).await
                }
            )*
        }
    };
}

conclave_proto::public_calls! { methods }

impl SimApiClient {
    /// Creates an unauthenticated client. Each `number` gets a distinct source address.
    pub fn nobody(cluster: &SimCluster, number: u32, patience: Duration) -> SimApiClient {
        let address = Ipv4Addr::from_bits(0x0A00_0000 + number);
        let peer = PeerIdentity {
            source: Some(SocketAddr::from((address, 40_000))),
            ..Default::default()
        };
        let cluster = cluster.clone();
        SimApiClient {
            cluster,
            peer,
            token: None,
            signature: None,
            instance: None,
            reason: None,
            patience,
        }
    }

    /// Makes this client present an operator certificate.
    pub fn as_operator(mut self) -> SimApiClient {
        let name = CertName::parse(&format!("conclave://{CLUSTER}/operator/olga"));
        let name = Some(name.expect("a name of ours"));
        self.peer.certificate = Some(CertificateIdentity {
            name,
            sha256: [7; 32],
            key_sha256: [7; 32],
            since_ms: 0,
            over_ms: u64::MAX,
        });
        self
    }

    /// Makes this client present a bearer token.
    pub fn showing(mut self, token: &str) -> SimApiClient {
        self.token = Some(token.to_owned());
        self
    }

    /// Makes this client present a client certificate.
    pub fn with_certificate(mut self, certificate: CertificateIdentity) -> SimApiClient {
        self.peer.certificate = Some(certificate);
        self
    }

    /// Makes this client present the signature of an access key, as the AWS front end does.
    pub fn with_signature(mut self, signature: PresentedSignature) -> SimApiClient {
        self.signature = Some(Arc::new(signature));
        self
    }

    /// Makes this client address `instance` instead of the default instance.
    pub fn within(mut self, instance: &str) -> SimApiClient {
        self.instance = Some(instance.to_owned());
        self
    }

    /// Makes this client give a reason for its changes.
    pub fn with_reason(mut self, reason: String) -> SimApiClient {
        self.reason = Some(reason);
        self
    }

    /// Points this client at another cluster.
    pub fn calling(mut self, cluster: &SimCluster) -> SimApiClient {
        self.cluster = cluster.clone();
        self
    }

    /// Returns the cluster that this client calls.
    pub fn cluster(&self) -> &SimCluster {
        &self.cluster
    }

    /// Calls the RPC `R` on `node`.
    pub async fn send<R: Rpc>(&self, node: u32, message: R::Request) -> Reply<R::Answer> {
        let message = message.encode_to_vec().into();
        let reply = self.send_encoded(node, R::PATH, message, std::convert::identity).await;

        reply.map(|bytes| codec::decode(bytes).expect("the node has encoded this message"))
    }

    /// Sends an encoded request to `path` on `node`. `interpret` converts the node's response, and decides whether it
    /// counts as a success.
    pub(crate) async fn send_encoded<T: Send + 'static>(
        &self,
        node: u32,
        path: &'static str,
        message: Bytes,
        interpret: impl FnOnce(Result<Bytes, Status>) -> Result<T, Status> + Send + 'static,
    ) -> Reply<T> {
        let request = self.request(message);
        let is_use = path.starts_with("/conclave.v1.Crypto/") || path == rpc::LogIn::PATH;
        let ask = move |routes| -> ResponseFuture {
            Box::pin(async move {
                let response = rpc::unary_encoded(routes, Uri::default(), path, request).await;
                // `interpret` may accept a refusal, such as a `Sign` that waits for approval. That used no key.
                let has_used_key = is_use && response.is_ok();
                let answer = interpret(response.map(Response::into_inner))?;

                let mut answer = Response::new(Box::new(answer) as Box<dyn Any + Send>);
                if has_used_key {
                    answer.extensions_mut().insert(KeyUse);
                }
                Ok(answer)
            })
        };
        let reply = self.cluster.call(node, self.patience, Box::new(ask)).await;

        match &reply {
            Reply::Answer(_) => self.cluster.count_call(path, true),
            // Opening an approval request is the only success of calls such as `AcceptTime`.
            Reply::Refused(reason) => self.cluster.count_call(path, reason == "APPROVAL_REQUIRED"),
            Reply::Unknown => self.cluster.count_call(path, false),
            Reply::NotReached => {}
        }
        reply.map(|answer| *answer.downcast().expect("the answer of this call"))
    }

    /// Adds this client's identity, instance and timeout to a message.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.extensions_mut().insert(self.peer.clone());
        if let Some(signature) = &self.signature {
            request.extensions_mut().insert(signature.clone());
        }
        request.set_timeout(self.patience);
        if let Some(token) = &self.token {
            let value = format!("Bearer {token}").parse().expect("a token is ASCII");
            request.metadata_mut().insert("authorization", value);
        }
        if let Some(instance) = &self.instance {
            let value = instance.parse().expect("a name is ASCII");
            request.metadata_mut().insert("x-conclave-instance", value);
        }
        // The workloads mean their side effects, but never to lock the cluster out.
        let accepted =
            Consequence::ALL.into_iter().filter(|kind| *kind != Consequence::LastAdministrator);
        let accepted = Consequence::list(accepted).parse().expect("the names are ASCII");
        request.metadata_mut().insert(conclave_formats::metadata::ACCEPT, accepted);
        if let Some(reason) = &self.reason {
            let value = reason.parse().expect("simulated reasons are ASCII");
            request.metadata_mut().insert(conclave_formats::approval_reason::HEADER, value);
        }
        request
    }
}
