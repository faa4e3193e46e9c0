//! In-process SDK clients, for generating load and for calls that must follow each other within microseconds.

use std::path::PathBuf;
use std::time::Duration;

use conclave_client::v1::{
    CreateKeyRequest, KeyAnswer, KeyRequest, KeyState, ListKeysRequest, SignRequest,
};
use conclave_client::{Client, Error, Reason};
use uuid::Uuid;

use crate::cluster::Cluster;
use crate::failure::{Failure, Result};
use crate::history::{ClientOperation, ObservedKey, Outcome};

/// The addresses and credentials for connecting to a cluster, in a form that can be sent to other threads.
#[derive(Clone)]
pub struct ClusterConnector {
    /// Node id and API address.
    pub nodes: Vec<(u32, String)>,
    ca: PathBuf,
    token: PathBuf,
    fails_over: bool,
}

/// An SDK client pinned to one node, unless created through [`ClusterConnector::with_failover`]. Sessions share no state: an SDK
/// client requires a node to be as fresh as the newest response that the client has seen, which would mask a node that
/// serves stale state.
#[derive(Clone)]
pub struct NodeSession {
    /// Id of the node that this session connects to.
    pub node: u32,
    client: Client,
}

impl ClusterConnector {
    /// Returns the settings for connecting to these nodes as the administrator.
    pub fn new(cluster: &Cluster, nodes: &[u32]) -> ClusterConnector {
        ClusterConnector {
            nodes: nodes.iter().map(|id| (*id, cluster.address(*id).to_owned())).collect(),
            ca: cluster.pki().cert("ca"),
            token: cluster.token_file(),
            fails_over: false,
        }
    }

    /// Returns a copy whose sessions behave like applications: each starts at its own node and fails over to the others.
    pub fn with_failover(&self) -> ClusterConnector {
        ClusterConnector { fails_over: true, ..self.clone() }
    }

    /// Returns a copy that connects to `nodes` instead.
    pub fn only(&self, nodes: &[(u32, String)]) -> ClusterConnector {
        ClusterConnector { nodes: nodes.to_vec(), ..self.clone() }
    }

    /// A session with each node, in the order of [`ClusterConnector::nodes`].
    pub fn sessions(&self, timeout: Duration) -> Result<Vec<NodeSession>> {
        self.nodes.iter().map(|(id, address)| self.session(*id, address, timeout)).collect()
    }

    /// Returns an SDK client that knows all nodes and fails over between them.
    pub fn client(&self, timeout: Duration) -> Result<Client> {
        self.client_of(self.nodes.iter().map(|(_, address)| address.as_str()), timeout)
    }

    fn session(&self, node: u32, address: &str, timeout: Duration) -> Result<NodeSession> {
        let others = self.nodes.iter().filter(|(id, _)| self.fails_over && *id != node);
        let addresses = std::iter::once(address).chain(others.map(|(_, other)| other.as_str()));
        Ok(NodeSession { node, client: self.client_of(addresses, timeout)? })
    }

    fn client_of<'a>(
        &self,
        addresses: impl IntoIterator<Item = &'a str>,
        timeout: Duration,
    ) -> Result<Client> {
        Client::builder()
            .addrs(addresses)
            .ca_cert(&self.ca)
            .token_file(&self.token)
            .timeout(timeout)
            .build()
            .map_err(|error| Failure::harness(format!("no client: {error}")))
    }
}

impl NodeSession {
    /// Creates, rotates, enables or disables the key with this alias, and returns the outcome.
    pub async fn change(&self, op: ClientOperation, alias: &str, request_id: Uuid) -> Outcome {
        let request_id = request_id.to_string();
        let request = KeyRequest { request_id: request_id.clone(), key: alias.to_owned() };
        let answer = match op {
            ClientOperation::Create => {
                let alias = alias.to_owned();
                let request = CreateKeyRequest { request_id, alias, ..Default::default() };
                self.client.create_key(request).await
            }
            ClientOperation::Rotate => self.client.rotate_key(request).await,
            ClientOperation::Enable => self.client.enable_key(request).await,
            ClientOperation::Disable => self.client.disable_key(request).await,
            ClientOperation::Encrypt | ClientOperation::Decrypt | ClientOperation::Sign => {
                return Outcome::Refused(format!("{op:?} changes nothing"));
            }
        };
        match answer.map(seen) {
            Ok(Ok(key)) => Outcome::Changed(key),
            Ok(Err(text)) => Outcome::Refused(text),
            Err(error) => outcome_of(&error),
        }
    }

    /// Encrypts `plaintext`. Returns the outcome and, on success, the ciphertext.
    pub async fn encrypt(&self, key: &str, plaintext: &[u8]) -> (Outcome, Option<Vec<u8>>) {
        match self.client.encrypt(key, plaintext.to_vec(), Vec::new()).await {
            Ok(answer) => (Outcome::Used, Some(answer.ciphertext)),
            Err(error) => (outcome_of(&error), None),
        }
    }

    /// Creates a signing key.
    pub async fn create_signing_key(
        &self,
        alias: &str,
        algorithm: &str,
        request_id: Uuid,
    ) -> std::result::Result<(), String> {
        let (request_id, alias, algorithm) =
            (request_id.to_string(), alias.to_owned(), algorithm.to_owned());
        let request = CreateKeyRequest { request_id, alias, algorithm, ..Default::default() };
        self.client.create_key(request).await.map(drop).map_err(|error| error.to_string())
    }

    /// Signs `message`, and returns the outcome.
    pub async fn sign(&self, key: &str, message: &[u8]) -> Outcome {
        let request =
            SignRequest { key: key.to_owned(), message: message.to_vec(), ..Default::default() };
        self.client.sign(request).await.map_or_else(|error| outcome_of(&error), |_| Outcome::Used)
    }

    /// Decrypts `ciphertext`. Returns the outcome and, on success, the plaintext.
    pub async fn decrypt(&self, ciphertext: &[u8]) -> (Outcome, Option<Vec<u8>>) {
        match self.client.decrypt(ciphertext.to_vec(), Vec::new(), None).await {
            Ok(answer) => (Outcome::Used, Some(answer.plaintext)),
            Err(error) => (outcome_of(&error), None),
        }
    }

    /// The key with this alias, `None` if there is none.
    pub async fn key(&self, alias: &str) -> std::result::Result<Option<ObservedKey>, String> {
        match self.client.get_key(alias).await {
            Ok(answer) => seen(answer).map(Some),
            Err(error) if error.reason == Reason::NotFound => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Lists the aliases of all keys. An alias shared by two keys appears twice.
    pub async fn aliases(&self) -> std::result::Result<Vec<String>, String> {
        let mut request = ListKeysRequest { limit: 1_000, ..Default::default() };
        let mut aliases = Vec::new();
        loop {
            let page =
                self.client.list_keys(request.clone()).await.map_err(|error| error.to_string())?;
            aliases.extend(page.keys.into_iter().flat_map(|key| key.aliases));
            if page.next_cursor.is_empty() {
                return Ok(aliases);
            }
            request.cursor = page.next_cursor;
        }
    }

    /// Term and leader as the node knows them.
    pub async fn leader(&self) -> std::result::Result<(u64, Option<u32>), String> {
        let status = self.client.status(None).await.map_err(|error| error.to_string())?;
        let cluster = status.cluster.ok_or("status without a cluster")?;
        Ok((cluster.term, cluster.leader))
    }
}

/// Classifies an SDK error by whether the call may have taken effect.
fn outcome_of(error: &Error) -> Outcome {
    match &error.reason {
        Reason::OutcomeUnknown => Outcome::Unknown(error.to_string()),
        reason if reason.is_unavailable() => Outcome::Unavailable(reason.to_string()),
        // An unrecognized error gives no information about whether the call took effect.
        Reason::Other(text) => Outcome::Unknown(format!("{text}: {error}")),
        reason => Outcome::Refused(reason.to_string()),
    }
}

fn seen(answer: KeyAnswer) -> std::result::Result<ObservedKey, String> {
    let key = answer.key.ok_or("an answer without a key")?;
    Ok(ObservedKey {
        enabled: key.state() == KeyState::Enabled,
        id: key.id,
        primary_version: key.primary_version,
        revision: key.revision,
        versions: key.versions.iter().map(|version| version.version).collect(),
        log_index: answer.log_index,
        replayed: answer.replayed,
    })
}
