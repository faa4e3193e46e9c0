//! The requests sent to the Conclave cluster under test.

pub(crate) mod aws;
pub(crate) mod batches;
pub(crate) mod data_keys;
pub(crate) mod files;
pub(crate) mod key_set;
pub(crate) mod sdk;
pub(crate) mod signing;

use conclave_formats::Algorithm;
use conclave_formats::text::InputText;
use conclave_formats::token::find_bearer;
use data_encoding::BASE64;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use conclave_client::{Client, Error, Reason};
use conclave_proto::v1::bench_client::BenchClient;
use conclave_proto::v1::crypto_client::CryptoClient;
use conclave_proto::v1::keys_client::KeysClient;
use conclave_proto::v1::{self, EchoDepth};
use futures::stream::{self, StreamExt, TryStreamExt};
use http::HeaderValue;
use tonic::Request;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};
use uuid::Uuid;

use crate::json::post;
use crate::load::BenchWorkload;
use crate::plan::NodeSelector;
use crate::target_cluster::TargetCluster;

/// The payload of Encrypt and Echo requests.
pub(crate) const PAYLOAD: [u8; 64] = [0x61; 64];

/// Number of connections per node. The server assigns each connection to one of its threads.
pub const CONNECTIONS: usize = 4;

/// Number of concurrent CreateKey requests while loading keys.
const CONCURRENT_CREATES: usize = 128;

/// Alias of the benchmark key. The key is left in the cluster and reused by later runs.
pub(crate) const KEY: &str = "conclave-bench";

/// Request deadline, longer than any latency worth reporting.
const DEADLINE: Duration = Duration::from_secs(10);

/// The gRPC connections and bearer token for the cluster under test.
pub struct ClusterConnections {
    leader: Vec<Channel>,
    follower: Vec<Channel>,
    /// One connection per node. With more, each would carry fewer concurrent calls than in a single-node run.
    all: Vec<Channel>,
    bearer: AsciiMetadataValue,
}

impl ClusterConnections {
    /// Connects to all nodes.
    ///
    /// # Errors
    /// A node is unreachable, or the CA certificate or token file cannot be read.
    pub async fn open(target: &TargetCluster) -> Result<Self, Error> {
        let cas = read(&target.ca_cert, InputText::certificates)?;
        let pem = |der: &Vec<u8>| {
            format!(
                "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                BASE64.encode(der)
            )
        };
        let ca = Certificate::from_pem(cas.iter().map(pem).collect::<String>());
        let bearer = format!("Bearer {}", *read(&target.token_file, find_bearer)?);
        let bearer = bearer.parse().map_err(|_| {
            let text = format!("{} does not contain a valid token", target.token_file.display());
            Error::new(
                Reason::LocalFile,
                text,
                "pass a file that contains an API token with --token-file",
            )
        })?;
        let leader = several(&target.leader, &ca).await?;
        let mut all = vec![leader[0].clone()];
        let mut follower = Vec::new();
        for node in &target.followers {
            let channels = several(node, &ca).await?;
            all.push(channels[0].clone());
            follower = channels;
        }
        Ok(Self { leader, follower, all, bearer })
    }

    /// Returns the same connections for the holder of another token.
    #[must_use]
    pub fn with_token(self, token: &str) -> Self {
        Self { bearer: format!("Bearer {token}").parse().expect("a token is ASCII text"), ..self }
    }

    fn of(&self, place: NodeSelector) -> &[Channel] {
        match place {
            NodeSelector::Leader => &self.leader,
            NodeSelector::Follower => &self.follower,
            NodeSelector::All => &self.all,
        }
    }

    /// Returns whether the cluster has a node of the kind that `place` selects.
    pub(crate) fn has(&self, place: NodeSelector) -> bool {
        !self.of(place).is_empty()
    }

    /// Returns whether the cluster serves the Echo RPC that is used as a baseline.
    pub(crate) async fn have_echo(&self) -> bool {
        let echo = EchoWorkload { wires: self, depth: EchoDepth::Bare };
        echo.call(0).await.is_ok()
    }

    /// Returns the connection for a slot.
    pub fn channel(&self, place: NodeSelector, slot: usize) -> Channel {
        let channels = self.of(place);
        channels[slot % channels.len()].clone()
    }

    /// Adds the token and a deadline to a message.
    pub fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.metadata_mut().insert("authorization", self.bearer.clone());
        request.set_timeout(DEADLINE);
        request
    }
}

async fn several(addr: &str, ca: &Certificate) -> Result<Vec<Channel>, Error> {
    let unreachable = |error: &dyn std::error::Error| {
        let mut text = format!("cannot connect to {addr}: {error}");
        if let Some(cause) = error.source() {
            text.push_str(&format!(": {cause}"));
        }
        Error::new(Reason::Unreachable, text, "run `conclave status`")
    };
    let mut channels = Vec::new();
    for _ in 0..CONNECTIONS {
        let tls = ClientTlsConfig::new().ca_certificate(ca.clone());
        let endpoint = Endpoint::from_shared(format!("https://{addr}"));
        let endpoint = endpoint.and_then(|endpoint| endpoint.tcp_nodelay(true).tls_config(tls));
        let endpoint = endpoint.map_err(|error| unreachable(&error))?;
        channels.push(endpoint.connect().await.map_err(|error| unreachable(&error))?);
    }
    Ok(channels)
}

fn read<T, E: ToString>(path: &Path, parse: fn(&InputText) -> Result<T, E>) -> Result<T, Error> {
    let text = InputText::read(path).map_err(|error| error.to_string());
    text.and_then(|text| parse(&text).map_err(|error| error.to_string())).map_err(|error| {
        let text = format!("cannot read {}: {error}", path.display());
        Error::new(Reason::LocalFile, text, "check the path and its permissions")
    })
}

/// Converts the status of a failed call.
pub fn refused(status: tonic::Status) -> Error {
    Error::from_status(&status, "the node")
}

fn timestamp(time: jiff::Timestamp) -> prost_types::Timestamp {
    prost_types::Timestamp { seconds: time.as_second(), nanos: time.subsec_nanosecond() }
}

/// Workload that sends Echo requests to the leader.
pub(crate) struct EchoWorkload<'a> {
    pub(crate) wires: &'a ClusterConnections,
    pub(crate) depth: EchoDepth,
}

impl BenchWorkload for EchoWorkload<'_> {
    async fn call(&self, slot: usize) -> Result<(), Error> {
        let message = v1::EchoRequest {
            payload: PAYLOAD.to_vec(),
            depth: self.depth.into(),
            key: KEY.to_owned(),
        };
        let mut client = BenchClient::new(self.wires.channel(NodeSelector::Leader, slot));
        let answer = client.echo(self.wires.request(message)).await;
        answer.map(drop).map_err(refused)
    }
}

/// Workload that sends Encrypt requests over gRPC.
pub struct EncryptWorkload<'a> {
    /// Connections to the cluster.
    pub wires: &'a ClusterConnections,
    /// The node or nodes that receive the requests.
    pub place: NodeSelector,
}

impl BenchWorkload for EncryptWorkload<'_> {
    async fn call(&self, slot: usize) -> Result<(), Error> {
        let message = v1::EncryptRequest {
            key: KEY.to_owned(),
            plaintext: PAYLOAD.to_vec(),
            associated_data: Vec::new(),
            ..Default::default()
        };
        let mut client = CryptoClient::new(self.wires.channel(self.place, slot));
        let answer = client.encrypt(self.wires.request(message)).await;
        answer.map(drop).map_err(refused)
    }
}

/// Workload that sends Encrypt requests as JSON, as `curl` would, over the same connections as gRPC.
pub struct EncryptJsonWorkload<'a> {
    /// Connections to the cluster.
    pub wires: &'a ClusterConnections,
}

impl BenchWorkload for EncryptJsonWorkload<'_> {
    async fn call(&self, slot: usize) -> Result<(), Error> {
        let plaintext = data_encoding::BASE64.encode(&PAYLOAD);
        let body = format!("{{\"key\":\"{KEY}\",\"plaintext\":\"{plaintext}\"}}");
        let bearer = HeaderValue::from_bytes(self.wires.bearer.as_encoded_bytes());
        let credential = ("authorization", bearer.expect("it was one before"));
        let channel = self.wires.channel(NodeSelector::Leader, slot);
        post(channel, "/conclave.v1.Crypto/Encrypt", credential, body).await.map(drop)
    }
}

/// The name of the transit key, in Conclave and in OpenBao. The first encryption creates it.
pub(crate) const TRANSIT_KEY: &str = "bench-transit";

/// Returns the path and the body of an encryption in Vault's protocol.
pub(crate) fn transit_encryption() -> (String, String) {
    let plaintext = data_encoding::BASE64.encode(&PAYLOAD);
    (format!("/v1/transit/encrypt/{TRANSIT_KEY}"), format!("{{\"plaintext\":\"{plaintext}\"}}"))
}

/// Workload that sends the leader the same requests as OpenBao gets.
pub(crate) struct EncryptTransitWorkload<'a>(pub(crate) &'a ClusterConnections);

impl BenchWorkload for EncryptTransitWorkload<'_> {
    async fn call(&self, slot: usize) -> Result<(), Error> {
        let token = self.0.bearer.as_encoded_bytes().strip_prefix(b"Bearer ").unwrap_or_default();
        let credential =
            ("x-vault-token", HeaderValue::from_bytes(token).expect("it was one before"));
        let (path, body) = transit_encryption();
        post(self.0.channel(NodeSelector::Leader, slot), &path, credential, body).await.map(drop)
    }
}

/// Creates `count` keys and returns their ids.
///
/// # Errors
/// A request failed or got no response.
pub async fn create_keys(
    wires: &ClusterConnections,
    count: u64,
    expires_at: Option<jiff::Timestamp>,
) -> Result<Vec<String>, Error> {
    let create = async |number: u64| {
        let request = v1::CreateKeyRequest {
            request_id: Uuid::now_v7().to_string(),
            description: "made by `conclave-bench`".to_owned(),
            expires_at: expires_at.map(timestamp),
            ..v1::CreateKeyRequest::default()
        };
        let slot = usize::try_from(number % 1_024).unwrap_or(0);
        let mut client = KeysClient::new(wires.channel(NodeSelector::Leader, slot));
        let answer = client.create_key(wires.request(request)).await;
        answer.map(|answer| answer.into_inner().key_id).map_err(refused)
    };
    stream::iter(0..count).map(create).buffer_unordered(CONCURRENT_CREATES).try_collect().await
}

/// Workload that alternately disables and enables keys, with at most one request in flight per key.
pub struct KeyToggleWorkload<'a> {
    wires: &'a ClusterConnections,
    /// The keys with no request in flight, least recently used first.
    keys: RefCell<VecDeque<ToggledKey>>,
}

struct ToggledKey {
    id: String,
    enabled: bool,
}

impl<'a> KeyToggleWorkload<'a> {
    /// Looks up or creates `count` benchmark keys, and records whether each is enabled.
    pub(crate) async fn prepare(
        client: &Client,
        wires: &'a ClusterConnections,
        count: usize,
    ) -> Result<KeyToggleWorkload<'a>, Error> {
        let mut keys = VecDeque::new();
        for number in 0..count {
            let key = key(client, &format!("{KEY}-{number}"), Algorithm::Aes256GcmSiv).await?;
            let enabled = key.state() == v1::KeyState::Enabled;
            keys.push_back(ToggledKey { id: key.id, enabled });
        }
        Ok(KeyToggleWorkload { wires, keys: RefCell::new(keys) })
    }

    /// Creates the workload for existing keys, which must all be enabled.
    pub fn on(
        wires: &'a ClusterConnections,
        ids: impl IntoIterator<Item = String>,
    ) -> KeyToggleWorkload<'a> {
        let keys = ids.into_iter().map(|id| ToggledKey { id, enabled: true }).collect();
        KeyToggleWorkload { wires, keys: RefCell::new(keys) }
    }

    async fn toggle(&self, key: &ToggledKey, slot: usize) -> Result<(), Error> {
        let request_id = Uuid::now_v7().to_string();
        let request = self.wires.request(v1::KeyRequest { request_id, key: key.id.clone() });
        let mut client = KeysClient::new(self.wires.channel(NodeSelector::Leader, slot));
        let answer = match key.enabled {
            true => client.disable_key(request).await,
            false => client.enable_key(request).await,
        };
        answer.map(drop).map_err(refused)
    }
}

impl BenchWorkload for KeyToggleWorkload<'_> {
    async fn call(&self, slot: usize) -> Result<(), Error> {
        let rested = self.keys.borrow_mut().pop_front();
        let mut key = rested.ok_or_else(|| {
            let text = "the benchmark has fewer keys than concurrent requests";
            Error::new(Reason::Other("INTERNAL".into()), text, "report this as a bug")
        })?;
        let done = self.toggle(&key, slot).await;
        key.enabled ^= done.is_ok();
        self.keys.borrow_mut().push_back(key);
        done
    }

    async fn syncs(&self) -> Option<u64> {
        let mut all = 0;
        for node in &self.wires.all {
            let counted = BenchClient::new(node.clone()).count(v1::CountRequest {}).await;
            all += counted.ok()?.into_inner().syncs;
        }
        Some(all)
    }
}

/// Creates the key that the Encrypt workloads use, unless it exists.
///
/// # Errors
/// The key can be neither fetched nor created.
pub async fn prepare_key(client: &Client) -> Result<(), Error> {
    key(client, KEY, Algorithm::Aes256GcmSiv).await.map(drop)
}

/// Returns the key with this alias, creating it if it does not exist.
pub(crate) async fn key(
    client: &Client,
    alias: &str,
    algorithm: Algorithm,
) -> Result<v1::Key, Error> {
    let found = match client.get_key(alias).await {
        Err(error) if error.reason == Reason::NotFound => {
            let request = v1::CreateKeyRequest {
                alias: alias.to_owned(),
                algorithm: algorithm.name().to_owned(),
                description: "made by `conclave-bench`".to_owned(),
                ..v1::CreateKeyRequest::default()
            };
            client.create_key(request).await?
        }
        found => found?,
    };
    found.key.ok_or_else(|| {
        let text = "the node's response does not contain the key";
        Error::new(Reason::Other("INTERNAL".into()), text, "check the node's log")
    })
}
