//! The client workload: concurrent uses and changes of a few shared keys, calls with tokens while those tokens are
//! being revoked, and occasional requests that must always be rejected.

pub mod api_client;
mod approvals;
pub mod calls;
mod ciphertext_archive;
pub mod custodians;
pub mod deletion_windows;
pub(crate) mod features;
pub(crate) mod late_approvals;
mod operator;
mod send_attempt;
mod setup;
mod short_lived_keys;
mod tokens;
mod usage_limits;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use conclave_proto::v1;
use futures::future::join_all;
use tokio::time::sleep;
use uuid::Uuid;

use self::setup::{WorkloadSetup, expect};
use super::cluster::{Reply, SimCluster};
use super::net::RunningFlag;
use super::recorder::HistoryRecorder;
use api_client::SimApiClient;
use approvals::ApprovalParticipants;
use ciphertext_archive::CiphertextArchive;
use conclave_checker::history::{Action, KeyNo, Operation, Outcome, TokenNo};
use conclave_testkit::SeededRng;
use conclave_testkit::trace::Micros;
use deletion_windows::INSTANCES;
use send_attempt::{HistoryReply, alias, is_signing, told, without_answer};
use short_lived_keys::ShortLivedKey;

/// Timeout of one client request.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Maximum number of attempts, all with the same request ID, for a mutation whose outcome is unknown.
const ATTEMPTS: u32 = 6;
/// Percent chance that a client gives up instead of retrying, so that some outcomes stay unknown.
const GIVE_UP_PERCENT: u64 = 15;
/// Maximum think time of a client between two operations.
const MAX_THINK_MS: u64 = 25;
/// Percent chance that a client stays with the node that last served it.
const SAME_NODE_PERCENT: u64 = 50;
/// How long a client avoids a node that failed to serve it, unless it is avoiding all nodes.
const AVOID_NODE_US: Micros = 700_000;
/// Offset for the client numbers of concurrent probes, since a client runs one operation at a time. A probe uses its
/// client's number plus a multiple of this value, one for each node or key.
const PROBE_CLIENT_STRIDE: u32 = 10_000;
/// Number of rounds of probes sent to a node after its partition heals.
const PROBE_ROUNDS: u32 = 4;
/// Percent chance that a version switch enables the version rather than disabling it.
const ENABLE_VERSION_PERCENT: u64 = 60;
/// Maximum number of ciphertexts kept per key for later decryption.
const MAX_KEPT_CIPHERTEXTS: usize = 64;

/// The principal of the ordinary clients.
const WORKER: &str = "worker";
/// The principal that purges short-lived keys, and can do nothing else.
const PURGER: &str = "purger";
/// The principal with the Operator role, which manages cluster membership.
const OPERATOR: &str = "operator";
/// Alias of a key that only the holders of the revocable guest tokens use.
const GUEST_KEY: &str = "guest-key";
/// Number of guest tokens, which are revoked one by one during a run.
const GUESTS: u32 = 6;

/// The kinds of operation that ordinary clients perform, with their relative weights.
const OPERATION_WEIGHTS: [(u64, KeyOperationKind); 11] = [
    (60, KeyOperationKind::Encrypt),
    (40, KeyOperationKind::Decrypt),
    (24, KeyOperationKind::Get),
    (16, KeyOperationKind::Disable),
    (28, KeyOperationKind::Enable),
    (12, KeyOperationKind::Rotate),
    (32, KeyOperationKind::Update),
    (4, KeyOperationKind::Create),
    (3, KeyOperationKind::Delete),
    (12, KeyOperationKind::Cancel),
    (8, KeyOperationKind::Switch),
];

#[derive(Clone, Copy)]
enum KeyOperationKind {
    Encrypt,
    Decrypt,
    Get,
    Disable,
    Enable,
    Rotate,
    Update,
    Create,
    Delete,
    Cancel,
    Switch,
}

/// The state that all simulated clients share: credentials, known ciphertexts and the recorder.
#[derive(Clone)]
pub struct Workload {
    cluster: SimCluster,
    recorder: HistoryRecorder,
    admin: SimApiClient,
    worker: SimApiClient,
    purger: SimApiClient,
    operator: SimApiClient,
    guests: Vec<RevocableToken>,
    people: ApprovalParticipants,
    ciphertexts: Arc<Mutex<Vec<Vec<Ciphertext>>>>,
    short: Arc<Mutex<BTreeMap<KeyNo, ShortLivedKey>>>,
    archive: CiphertextArchive,
}

/// A token that will be revoked during the run, and a caller that presents it.
#[derive(Clone)]
struct RevocableToken {
    id: String,
    caller: SimApiClient,
}

#[derive(Clone)]
struct Ciphertext {
    bytes: Vec<u8>,
    version: u32,
    plaintext: Vec<u8>,
}

/// A simulated workload client, with its own client number and RNG.
#[derive(Clone)]
pub struct WorkloadClient {
    workload: Workload,
    number: u32,
    dice: SeededRng,
    /// The node that last served this client.
    home: Option<u32>,
    /// Nodes that failed to serve this client, each with the time until which it is avoided.
    avoided: BTreeMap<u32, Micros>,
}

impl Workload {
    /// Creates the principals, tokens and keys on an unsealed cluster, using the administrator's token. The last key is
    /// left for the clients to create.
    pub async fn prepare(
        cluster: &SimCluster,
        recorder: &HistoryRecorder,
        admin: &str,
        mut dice: SeededRng,
    ) -> Workload {
        let admin = SimApiClient::nobody(cluster, 1, REQUEST_TIMEOUT).showing(admin);
        let mut setup = WorkloadSetup { admin: &admin, dice: &mut dice };
        let token = setup.principal(WORKER, "Manager").await.secret;
        let worker = SimApiClient::nobody(cluster, 2, REQUEST_TIMEOUT).showing(&token);
        let token = setup.principal(PURGER, "KeyPurge").await.secret;
        let purger = SimApiClient::nobody(cluster, 3, REQUEST_TIMEOUT).showing(&token);
        let token = setup.principal(OPERATOR, "Operator").await.secret;
        let operator = SimApiClient::nobody(cluster, 4, REQUEST_TIMEOUT).showing(&token);
        for windows in &INSTANCES {
            setup.instance(windows).await;
        }
        let mut guests = Vec::new();
        for number in 0..GUESTS {
            let token = setup.principal(&format!("guest-{number}"), "Manager").await;
            let caller =
                SimApiClient::nobody(cluster, 100 + number, REQUEST_TIMEOUT).showing(&token.secret);
            guests.push(RevocableToken {
                id: token.token.map(|token| token.id).unwrap_or_default(),
                caller,
            });
        }
        let people = ApprovalParticipants::join(&mut setup, cluster).await;
        let request_id = setup.request_id();
        let guest_key = v1::CreateKeyRequest {
            request_id,
            alias: GUEST_KEY.to_owned(),
            ..v1::CreateKeyRequest::default()
        };
        expect(worker.create_key(1, guest_key).await);
        let keys = cluster.plan().keys as usize;
        let workload = Workload {
            cluster: cluster.clone(),
            recorder: recorder.clone(),
            admin,
            worker,
            purger,
            operator,
            guests,
            people,
            ciphertexts: Arc::new(Mutex::new(vec![Vec::new(); keys])),
            short: Arc::default(),
            archive: CiphertextArchive::default(),
        };
        let mut first = workload.client(0, dice);
        for key in 0..cluster.plan().keys - 1 {
            // The client may choose a witness, or a learner that has not started yet.
            let sealed = Outcome::Refused("SEALED".to_owned());
            while first.change(Action::Create(key)).await.is_none_or(|outcome| outcome == sealed) {}
        }
        workload
    }

    /// Creates a client with the given client number and RNG.
    pub fn client(&self, number: u32, dice: SeededRng) -> WorkloadClient {
        let (workload, avoided) = (self.clone(), BTreeMap::new());
        WorkloadClient { workload, number, dice, home: None, avoided }
    }

    /// Returns a client with the Operator's token.
    pub(crate) fn operator(&self) -> SimApiClient {
        self.operator.clone()
    }

    /// Returns the number of guest tokens that the workload revokes.
    pub fn tokens(&self) -> TokenNo {
        GUESTS
    }
}

pub(crate) fn uuid(dice: &mut SeededRng) -> Uuid {
    let (high, low) = (dice.roll(), dice.roll());
    uuid::Builder::from_random_bytes(Uuid::from_u64_pair(high, low).into_bytes()).into_uuid()
}

impl WorkloadClient {
    /// Performs random uses and changes of the shared keys until `going` ends.
    pub async fn use_keys(mut self, going: RunningFlag) {
        while going.is() {
            self.think(MAX_THINK_MS).await;
            let key = self.key();
            match self.habit() {
                KeyOperationKind::Encrypt => self.encrypt(key).await,
                KeyOperationKind::Decrypt => self.decrypt(key).await,
                KeyOperationKind::Get => self.get(key).await,
                KeyOperationKind::Disable => self.stop_use(Action::Disable(key), key).await,
                KeyOperationKind::Delete => self.stop_use(Action::Delete(key), key).await,
                KeyOperationKind::Cancel => self.mutate(Action::Cancel(key)).await,
                KeyOperationKind::Switch => self.switch(key).await,
                KeyOperationKind::Enable => self.mutate(Action::Enable(key)).await,
                KeyOperationKind::Rotate => self.mutate(Action::Rotate(key)).await,
                KeyOperationKind::Update => self.mutate(Action::Update(key)).await,
                KeyOperationKind::Create => self.mutate(Action::Create(key)).await,
            }
        }
    }

    /// Replaces this client's RNG.
    pub fn with(self, dice: SeededRng) -> WorkloadClient {
        WorkloadClient { dice, ..self }
    }

    /// Seals the cluster.
    pub async fn seal(&mut self) {
        self.mutate(Action::Seal).await;
    }

    /// Liveness probe: retries until a key change and an encryption succeed on `node`. Returns `None` on success, or
    /// the last error if `within` elapses.
    pub async fn probe_liveness(&mut self, node: u32, within: Duration) -> Option<String> {
        let mut last = "nothing was tried".to_owned();
        let proof = async {
            loop {
                match self.change_and_use(node).await {
                    Ok(()) => return,
                    Err(why) => last = why,
                }
                sleep(Duration::from_millis(50)).await;
            }
        };
        match tokio::time::timeout(within, proof).await {
            Ok(()) => None,
            Err(_) => Some(last),
        }
    }

    async fn change_and_use(&mut self, node: u32) -> Result<(), String> {
        for action in [Action::Cancel(0), Action::Enable(0)] {
            let request = uuid(&mut self.dice);
            match self.at_node(node, action, Some(request)).await {
                Outcome::Done(_) => {}
                Outcome::Refused(reason) if reason == "KEY_STATE" => {}
                other => return Err(format!("{action:?}: {other:?}")),
            }
        }
        match self.at_node(node, Action::Encrypt(0), None).await {
            Outcome::Done(_) => Ok(()),
            other => Err(format!("encrypt: {other:?}")),
        }
    }

    /// Sends one attempt to `node` and records it in the history.
    async fn at_node(&mut self, node: u32, action: Action, request: Option<Uuid>) -> Outcome {
        let invoked = self.now();
        let reply = match (action, request) {
            (Action::Encrypt(key), _) => self.send_protect(node, key).await,
            (action, Some(request)) => self.send(node, action, request).await,
            (action, None) => panic!("{action:?} needs a request id"),
        };
        let outcome = match reply {
            Reply::NotReached => return Outcome::Refused("NOT_REACHED".to_owned()),
            Reply::Answer(answer) => Outcome::Done(answer),
            Reply::Refused(reason) => Outcome::Refused(reason),
            Reply::Unknown => Outcome::Unknown,
        };
        self.record_operation(node, invoked, request, 1, action, outcome.clone());
        outcome
    }

    /// Picks a key, favouring low numbers. The rarely used high-numbered keys give caches time to go stale.
    fn key(&mut self) -> KeyNo {
        let keys = self.workload.cluster.plan().keys.into();
        self.dice.below(keys).min(self.dice.below(keys)) as KeyNo
    }

    fn habit(&mut self) -> KeyOperationKind {
        let mut roll = self.dice.below(OPERATION_WEIGHTS.iter().map(|(weight, _)| weight).sum());
        for (weight, habit) in OPERATION_WEIGHTS {
            if roll < weight {
                return habit;
            }
            roll -= weight;
        }
        KeyOperationKind::Get
    }

    async fn think(&mut self, most_ms: u64) {
        sleep(Duration::from_micros(self.dice.below(most_ms * 1_000 + 1))).await;
    }

    /// Picks a node: often the last one that served this client, otherwise one that is not being avoided. Waiting for
    /// unavailable nodes would test nothing.
    fn node(&mut self) -> u32 {
        if let Some(home) = self.home.filter(|_| self.dice.chance(SAME_NODE_PERCENT)) {
            return home;
        }
        let (now, all) = (self.now(), self.workload.cluster.nodes());
        self.avoided.retain(|_, until| *until > now);
        let good = all.iter().copied().filter(|node| !self.avoided.contains_key(node));
        let good: Vec<u32> = good.collect();
        let nodes = if good.is_empty() { &all } else { &good };
        nodes[self.dice.below(nodes.len() as u64) as usize]
    }

    /// Records whether `node` served a request, to guide later node choices.
    fn tried(&mut self, node: u32, has_served: bool) {
        if has_served {
            self.home = Some(node);
            self.avoided.remove(&node);
        } else {
            self.home = None;
            self.avoided.insert(node, self.now() + AVOID_NODE_US);
        }
    }

    fn now(&self) -> Micros {
        self.workload.cluster.trace().stamp()
    }

    fn record_operation(
        &mut self,
        node: u32,
        invoked: Micros,
        request: Option<Uuid>,
        attempts: u32,
        action: Action,
        outcome: Outcome,
    ) {
        let has_served = match &outcome {
            Outcome::Done(_) => true,
            Outcome::Refused(reason) => !["SEALED", "NO_QUORUM"].contains(&reason.as_str()),
            Outcome::Unknown => false,
        };
        self.tried(node, has_served);
        self.workload.recorder.add(Operation {
            client: self.number,
            node,
            invoked,
            returned: self.now(),
            request,
            attempts,
            action,
            outcome,
        });
    }

    /// Performs a mutation, retrying on any node with the same request ID while the outcome is unknown.
    pub async fn mutate(&mut self, action: Action) {
        self.change(action).await;
    }

    /// Like `mutate`, but returns the outcome, or `None` if no attempt reached a node.
    async fn change(&mut self, action: Action) -> Option<Outcome> {
        let request = uuid(&mut self.dice);
        let invoked = self.now();
        let mut may_have_happened = false;
        for attempt in 1..=ATTEMPTS {
            let node = self.node();
            let reply = self.send(node, action, request).await;
            let is_last = attempt == ATTEMPTS || self.dice.chance(GIVE_UP_PERCENT);
            let outcome = match reply {
                Reply::Answer(answer) => Outcome::Done(answer),
                // An earlier attempt may still take effect.
                Reply::Refused(_) if may_have_happened => Outcome::Unknown,
                Reply::Refused(reason) => Outcome::Refused(reason),
                Reply::Unknown if is_last => Outcome::Unknown,
                Reply::NotReached if is_last && may_have_happened => Outcome::Unknown,
                // No attempt reached a node, so there is nothing to record.
                Reply::NotReached if is_last => return None,
                Reply::Unknown => {
                    self.tried(node, false);
                    may_have_happened = true;
                    continue;
                }
                Reply::NotReached => {
                    self.tried(node, false);
                    self.think(MAX_THINK_MS).await;
                    continue;
                }
            };
            self.record_operation(node, invoked, Some(request), attempt, action, outcome.clone());
            return Some(outcome);
        }
        None
    }

    /// Disables or deletes a key, then immediately tries to encrypt or sign with it on all other nodes.
    async fn stop_use(&mut self, action: Action, key: KeyNo) {
        self.home = None;
        self.mutate(action).await;
        let Some(home) = self.home else { return };
        let nodes = self.workload.cluster.nodes().into_iter().filter(|node| *node != home);
        let looks = nodes.map(|node| {
            let number = self.number + PROBE_CLIENT_STRIDE * node;
            let look = self.workload.client(number, SeededRng::new(self.dice.roll()));
            look.look(node, key)
        });
        join_all(looks).await;
    }

    /// Uses all keys concurrently on a node that was partitioned, to expose stale state at the moment it
    /// resumes serving.
    pub async fn visit(&mut self, node: u32) {
        for _ in 0..PROBE_ROUNDS {
            let looks = (0..self.workload.cluster.plan().keys).map(|key| {
                let number = self.number + PROBE_CLIENT_STRIDE * (key + 1);
                let look = self.workload.client(number, SeededRng::new(self.dice.roll()));
                look.look(node, key)
            });
            join_all(looks).await;
            self.think(MAX_THINK_MS).await;
        }
    }

    async fn look(mut self, node: u32, key: KeyNo) {
        self.encrypt_at(node, key).await;
    }

    async fn encrypt(&mut self, key: KeyNo) {
        let node = self.node();
        self.encrypt_at(node, key).await;
    }

    async fn encrypt_at(&mut self, node: u32, key: KeyNo) {
        let invoked = self.now();
        let reply = self.send_protect(node, key).await;
        let action = if is_signing(key) { Action::Sign(key) } else { Action::Encrypt(key) };
        self.one_attempt(node, invoked, action, reply);
    }

    async fn decrypt(&mut self, key: KeyNo) {
        let kept = self.workload.ciphertexts.lock().unwrap()[key as usize].clone();
        if kept.is_empty() {
            return self.encrypt(key).await;
        }
        let ciphertext = kept[self.dice.below(kept.len() as u64) as usize].clone();
        let (node, invoked) = (self.node(), self.now());
        let action = Action::Decrypt(key, ciphertext.version);
        let reply = self.send_check(node, key, ciphertext).await;
        self.one_attempt(node, invoked, action, reply);
    }

    /// Enables or disables a random key version for which a ciphertext is kept.
    async fn switch(&mut self, key: KeyNo) {
        let kept = self.workload.ciphertexts.lock().unwrap()[key as usize].clone();
        if let Some(last) = (kept.len() as u64).checked_sub(1) {
            let version = kept[self.dice.below(last + 1) as usize].version;
            let on = self.dice.chance(ENABLE_VERSION_PERCENT);
            self.mutate(Action::Switch(key, version, on)).await;
        }
    }

    async fn get(&mut self, key: KeyNo) {
        let (node, invoked) = (self.node(), self.now());
        let request = v1::GetKeyRequest { key: alias(key) };
        let reply = match self.workload.worker.get_key(node, request).await {
            Reply::Answer(answer) => Reply::Answer(told(&answer)),
            other => without_answer(other),
        };
        self.one_attempt(node, invoked, Action::Get(key), reply);
    }

    fn one_attempt(
        &mut self,
        node: u32,
        invoked: Micros,
        action: Action,
        reply: HistoryReply,
    ) -> Option<Outcome> {
        let outcome = match reply {
            Reply::NotReached => {
                self.tried(node, false);
                return None;
            }
            Reply::Answer(answer) => Outcome::Done(answer),
            Reply::Refused(reason) => Outcome::Refused(reason),
            Reply::Unknown => Outcome::Unknown,
        };
        self.record_operation(node, invoked, None, 1, action, outcome.clone());
        Some(outcome)
    }
}
