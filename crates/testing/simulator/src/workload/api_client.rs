//! A simulated API client that calls nodes with a token, an operator certificate, or no credential.

use std::any::Any;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use conclave_crypto::identity::access_key::PresentedSignature;
use conclave_formats::names::CertName;
use conclave_proto::v1;
use conclave_proto::v1::access_client::AccessClient;
use conclave_proto::v1::approvals_client::ApprovalsClient;
use conclave_proto::v1::crypto_client::CryptoClient;
use conclave_proto::v1::events_client::EventsClient;
use conclave_proto::v1::instances_client::InstancesClient;
use conclave_proto::v1::keys_client::KeysClient;
use conclave_proto::v1::operator_client::OperatorClient;
use conclave_service::access::client_identity::{CertificateIdentity, PeerIdentity};
use tonic::Request;

use crate::cluster::{CLUSTER, Reply, ResponseFuture, SimCluster};

/// A simulated API client. Clones have the same identity.
#[derive(Clone)]
pub struct SimApiClient {
    cluster: SimCluster,
    peer: PeerIdentity,
    token: Option<String>,
    signature: Option<Arc<PresentedSignature>>,
    instance: Option<&'static str>,
    patience: Duration,
}

/// Generates one `SimApiClient` method per RPC, which sends the request to a node and returns the reply.
macro_rules! calls {
    ($($client:ident: $($method:ident($request:ident) -> $answer:ident),*;)*) => {
        impl SimApiClient {
            $($(
                /// Calls the RPC of the same name on `node`. The protobuf definitions describe its behaviour.
                pub async fn $method(
                    &self,
                    node: u32,
                    message: v1::$request,
                ) -> Reply<v1::$answer> {
                    let request = self.request(message);
                    let ask = |routes| -> ResponseFuture {
                        Box::pin(async move {
                            let answer = $client::new(routes).$method(request).await?;
                            Ok(answer.map(|answer| Box::new(answer) as Box<dyn Any + Send>))
                        })
                    };
                    let is_use = stringify!($client) == "CryptoClient";
                    let reply = self.cluster.call(node, self.patience, is_use, Box::new(ask)).await;
                    reply.map(|answer| *answer.downcast().expect("the answer of this call"))
                }
            )*)*
        }
    };
}

calls! {
    KeysClient: create_key(CreateKeyRequest) -> KeyAnswer, get_key(GetKeyRequest) -> KeyAnswer,
        rotate_key(KeyRequest) -> KeyAnswer, enable_key(KeyRequest) -> KeyAnswer,
        disable_key(KeyRequest) -> KeyAnswer, update_key(UpdateKeyRequest) -> KeyAnswer,
        set_version_enabled(SetVersionEnabledRequest) -> KeyAnswer,
        delete_key(DeleteKeyRequest) -> KeyAnswer, cancel_deletion(KeyRequest) -> KeyAnswer,
        delete_now(KeyRequest) -> KeyAnswer, restore_key(KeyRequest) -> KeyAnswer,
        purge_key(KeyRequest) -> KeyAnswer, set_key_policy(SetKeyPolicyRequest) -> KeyAnswer,
        register_resource(RegisterResourceRequest) -> KeyAnswer,
        unregister_resource(UnregisterResourceRequest) -> KeyAnswer,
        set_key_expiry(SetKeyExpiryRequest) -> KeyAnswer, trim_key(TrimKeyRequest) -> KeyAnswer,
        set_version_limit(SetVersionLimitRequest) -> KeyAnswer;
    EventsClient: add_subscription(AddSubscriptionRequest) -> SubscriptionAnswer;
    InstancesClient: create_instance(CreateInstanceRequest) -> InstanceAnswer;
    CryptoClient: encrypt(EncryptRequest) -> EncryptAnswer, decrypt(DecryptRequest) -> DecryptAnswer,
        sign(SignRequest) -> SignAnswer, verify(VerifyRequest) -> VerifyAnswer, random(RandomRequest) -> RandomAnswer;
    OperatorClient: init(InitRequest) -> InitAnswer,
        submit_share(SubmitShareRequest) -> SubmitShareAnswer, seal(SealRequest) -> SealAnswer,
        rekey(RekeyRequest) -> CeremonyAnswer,
        rotate_wrapping_key(RotateWrappingKeyRequest) -> CeremonyAnswer,
        get_challenge(GetChallengeRequest) -> GetChallengeAnswer,
        submit_proof(SubmitProofRequest) -> DrillAnswer,
        add_member(AddMemberRequest) -> AddMemberAnswer,
        invite_member(InviteMemberRequest) -> InviteMemberAnswer,
        change_member(ChangeMemberRequest) -> ChangeMemberAnswer,
        drill(DrillRequest) -> DrillAnswer, status(StatusRequest) -> StatusAnswer,
        list_deadlines(ListDeadlinesRequest) -> ListDeadlinesAnswer,
        schedule_backups(ScheduleBackupsRequest) -> BackupScheduleAnswer,
        accept_time(AcceptTimeRequest) -> AcceptTimeAnswer;
    ApprovalsClient: set_approval_policy(SetApprovalPolicyRequest) -> ApprovalPolicyAnswer,
        accept_approvers(AcceptApproversRequest) -> ApprovalPolicyAnswer,
        list_approvals(ListApprovalsRequest) -> ListApprovalsAnswer,
        approve(ApproveRequest) -> ApprovalAnswer, withdraw_approval(DecideRequest) -> ApprovalAnswer;
    AccessClient: create_principal(CreatePrincipalRequest) -> PrincipalAnswer,
        create_token(CreateTokenRequest) -> CreateTokenAnswer,
        renew_token(RenewTokenRequest) -> CreateTokenAnswer,
        create_access_key(CreateAccessKeyRequest) -> CreateAccessKeyAnswer,
        disable_principal(PrincipalRequest) -> PrincipalAnswer, log_in(LogInRequest) -> LogInAnswer,
        sign_in(SignInRequest) -> CreateTokenAnswer, sign_out(SignOutRequest) -> TokenAnswer,
        revoke_token(RevokeTokenRequest) -> TokenAnswer, bind_role(BindRoleRequest) -> BindingAnswer;
}

impl SimApiClient {
    /// Creates an unauthenticated client. Each `number` gets a distinct source address.
    pub fn nobody(cluster: &SimCluster, number: u32, patience: Duration) -> SimApiClient {
        let address = Ipv4Addr::from_bits(0x0A00_0000 + number);
        let peer = PeerIdentity {
            source: Some(SocketAddr::from((address, 40_000))),
            ..Default::default()
        };
        let cluster = cluster.clone();
        SimApiClient { cluster, peer, token: None, signature: None, instance: None, patience }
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
    pub fn within(mut self, instance: &'static str) -> SimApiClient {
        self.instance = Some(instance);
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

    fn request<T>(&self, message: T) -> Request<T> {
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
        if let Some(instance) = self.instance {
            let value = instance.parse().expect("a name is ASCII");
            request.metadata_mut().insert("x-conclave-instance", value);
        }
        request
    }
}
