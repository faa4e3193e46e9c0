//! The revocation workload: a key use that starts after a disable has returned must not succeed on any node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use uuid::Uuid;

use super::block_on;
use crate::failure::{Failure, Result, ensure, require};
use crate::history::{ClientOperation, History, Outcome, RecordedCall};
use crate::scale::generator;
use crate::sdk::{ClusterConnector, NodeSession};
use crate::wait::wait_until_async;

/// The signing algorithm of each key that is disabled in turn; `None` for a key that encrypts. RSA and ML-DSA signatures
/// are made on another thread. The number is prime, so that each key meets each node.
const KEYS: [Option<&str>; 7] =
    [None, None, Some("ed25519"), None, Some("rsa-2048"), None, Some("ml-dsa-65")];
/// Number of rounds between two checks of which node is the leader.
const BLOCK: u32 = 10;
/// Background encrypt calls in flight per node, so that a read barrier round is always outstanding.
const LOAD_PER_NODE: usize = 3;
/// Timeout of each call.
pub(super) const REVOCATION_CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Time allowed for a leader to be elected.
const LEADER_WITHIN: Duration = Duration::from_secs(30);

/// Selects which outcomes count as violations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RevocationCheckMode {
    /// Both a successful use after a disable and a refusal after an enable.
    Both,
    /// Only a successful use after a disable, to prove that this check alone detects a mutant.
    Disables,
}

/// Counters collected over the revocation rounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RevocationStats {
    /// Disables that were followed by uses.
    pub rounds: u64,
    /// Uses begun after a disable had returned.
    pub after_disable: u64,
    /// Uses after a disable during which the leader was known and did not change.
    pub placed: u64,
    /// Uses counted in `placed` that were sent to a follower.
    pub on_followers: u64,
    /// Uses after a disable that were neither refused nor served, for example during a brief loss of quorum.
    pub inconclusive: u64,
    /// Successful calls of the background load.
    pub load: u64,
}

impl RevocationStats {
    /// Checks the run's coverage: at least 30% of the uses went to followers, and at most 10% were inconclusive.
    pub fn check_spread(&self) -> Result<()> {
        require(self.placed > 0 && self.on_followers * 10 >= self.placed * 3, || {
            format!("less than 30 % of the uses were on followers: {self:?}")
        })?;
        require(self.inconclusive * 10 <= self.after_disable, || {
            format!("more than 10 % of the uses were neither refused nor served: {self:?}")
        })
    }
}

/// A key of a revocation run.
pub struct RevocationKey {
    /// The key's alias.
    pub alias: String,
    /// A ciphertext of the key; `None` for a signing key.
    ciphertext: Option<Vec<u8>>,
}

impl RevocationKey {
    /// Encrypts or signs.
    pub async fn protect(
        &self,
        session: &NodeSession,
        message: &[u8],
    ) -> (ClientOperation, Outcome) {
        match self.ciphertext {
            Some(_) => (ClientOperation::Encrypt, session.encrypt(&self.alias, message).await.0),
            None => (ClientOperation::Sign, session.sign(&self.alias, message).await),
        }
    }
}

/// The keys of a revocation run.
pub struct RevocationTestKeys {
    keys: Vec<RevocationKey>,
}

impl RevocationTestKeys {
    /// Creates the keys, and a ciphertext for each that encrypts, through the first node of `access`.
    pub async fn create(access: &ClusterConnector, prefix: &str) -> Result<RevocationTestKeys> {
        let sessions = access.sessions(REVOCATION_CALL_TIMEOUT)?;
        let session = first(&sessions)?;
        let mut keys = Vec::new();
        for (number, algorithm) in KEYS.into_iter().enumerate() {
            let (alias, request_id) = (format!("{prefix}-{number}"), Uuid::new_v4());
            if let Some(algorithm) = algorithm {
                wait_until_async(LEADER_WITHIN, &alias, || {
                    session.create_signing_key(&alias, algorithm, request_id)
                })
                .await?;
                keys.push(RevocationKey { alias, ciphertext: None });
                continue;
            }
            change(session, ClientOperation::Create, &alias).await?;
            let what = format!("a ciphertext of {alias}");
            let ciphertext = wait_until_async(REVOCATION_CALL_TIMEOUT, &what, || async {
                match session.encrypt(&alias, b"before the disable").await {
                    (_, Some(ciphertext)) => Ok(ciphertext),
                    (outcome, None) => Err(format!("{outcome:?}")),
                }
            })
            .await?;
            keys.push(RevocationKey { alias, ciphertext: Some(ciphertext) });
        }
        Ok(RevocationTestKeys { keys })
    }

    /// Returns the key at index `place`, modulo the number of keys. The first two encrypt.
    pub fn get(&self, place: usize) -> &RevocationKey {
        &self.keys[place % self.keys.len()]
    }
}

/// Runs rounds: disable on one node, use on others, enable again. Stops at the first violation.
pub async fn rounds(
    access: &ClusterConnector,
    keys: &RevocationTestKeys,
    rounds: u32,
    seed: u64,
    judge: RevocationCheckMode,
    history: &History,
) -> Result<RevocationStats> {
    let mut run = RevocationRunner {
        sessions: access.sessions(REVOCATION_CALL_TIMEOUT)?,
        keys,
        judge,
        rng: generator(seed, 99),
        history,
        uses: RevocationStats::default(),
    };
    require(run.sessions.len() >= 2, || "rounds need at least two nodes".to_owned())?;
    let load = BackgroundEncryptLoad::start(access.clone());
    let outcome = run.all(rounds).await;
    let served = load.stop()?;
    outcome?;
    run.uses.load = served;
    require(served > 0, || "the load beside the rounds was never served".to_owned())?;
    Ok(run.uses)
}

/// Encrypts and decrypts with a disabled key, or signs twice; success is a violation. For each of the two calls, returns
/// `true` if it was refused because of the key's state, and `false` if it was inconclusive.
pub async fn must_be_refused(
    session: &NodeSession,
    key: &RevocationKey,
    history: &History,
) -> Result<[bool; 2]> {
    let (alias, invoked) = (&key.alias, history.now());
    let second = async {
        match &key.ciphertext {
            Some(ciphertext) => (ClientOperation::Decrypt, session.decrypt(ciphertext).await.0),
            None => key.protect(session, b"again").await,
        }
    };
    let (first, second) = tokio::join!(key.protect(session, b"after the disable"), second);
    let returned = history.now();
    for (op, outcome) in [first.clone(), second.clone()] {
        history.record(RecordedCall {
            client: 0,
            node: session.node,
            op,
            key: alias.to_owned(),
            request_id: None,
            invoked,
            returned,
            outcome,
        });
    }
    Ok([refusal(&first.1, session, alias)?, refusal(&second.1, session, alias)?])
}

/// Retries a change with one request id until it succeeds, and returns its log index.
pub async fn change(session: &NodeSession, op: ClientOperation, alias: &str) -> Result<u64> {
    let request_id = Uuid::new_v4();
    let what = format!("{op:?} of {alias} on node {}", session.node);
    wait_until_async(LEADER_WITHIN, &what, || async {
        match session.change(op, alias, request_id).await {
            Outcome::Changed(key) => Ok(key.log_index),
            other => Err(format!("{other:?}")),
        }
    })
    .await
}

struct RevocationRunner<'a> {
    sessions: Vec<NodeSession>,
    keys: &'a RevocationTestKeys,
    judge: RevocationCheckMode,
    rng: StdRng,
    history: &'a History,
    uses: RevocationStats,
}

impl RevocationRunner<'_> {
    async fn all(&mut self, rounds: u32) -> Result<()> {
        let mut done = 0;
        while done < rounds {
            let block = BLOCK.min(rounds - done);
            let before = self.leader().await?;
            let mut by_node = vec![0u64; self.sessions.len()];
            for number in done..done + block {
                self.round(number, &mut by_node)
                    .await
                    .map_err(|failure| failure.context(format!("round {number}")))?;
            }
            // The followers are only known if the leader and term stayed the same for the whole block.
            if self.leader().await? == before {
                self.uses.placed += by_node.iter().sum::<u64>();
                for (session, uses) in self.sessions.iter().zip(by_node) {
                    if session.node != before.1 {
                        self.uses.on_followers += uses;
                    }
                }
            }
            done += block;
        }
        Ok(())
    }

    async fn round(&mut self, number: u32, by_node: &mut [u64]) -> Result<()> {
        let places = self.sessions.len();
        // Use round-robin: with random choice, a short run on two nodes would be too uneven one time in fifty.
        let use_at = number as usize % places;
        let disable_at = (use_at + self.rng.random_range(1..places)) % places;
        let key = self.keys.get(number as usize);
        change(&self.sessions[disable_at], ClientOperation::Disable, &key.alias).await?;
        let said = must_be_refused(&self.sessions[use_at], key, self.history).await?;
        self.uses.rounds += 1;
        for refused in said {
            self.uses.after_disable += 1;
            by_node[use_at] += 1;
            self.uses.inconclusive += u64::from(!refused);
        }
        let enable_at = self.rng.random_range(0..places);
        change(&self.sessions[enable_at], ClientOperation::Enable, &key.alias).await?;
        let again = (enable_at + 1) % places;
        self.must_serve(again, key).await
    }

    /// Checks that a node does not refuse a key after an enable on another node has returned.
    async fn must_serve(&self, place: usize, key: &RevocationKey) -> Result<()> {
        let (session, alias) = (&self.sessions[place], &key.alias);
        let (_, outcome) = key.protect(session, b"after the enable").await;
        let judged = self.judge == RevocationCheckMode::Both;
        ensure(!judged || !matches!(outcome, Outcome::Refused(_)), || {
            format!(
                "node {} refused {alias} after its enable had returned: {outcome:?}",
                session.node
            )
        })
    }

    async fn leader(&self) -> Result<(u64, u32)> {
        leader_seen(first(&self.sessions)?).await
    }
}

/// Waits until the session's node knows a leader, and returns the term and the leader's id.
pub(super) async fn leader_seen(session: &NodeSession) -> Result<(u64, u32)> {
    wait_until_async(LEADER_WITHIN, "a leader", || async {
        match session.leader().await {
            Ok((term, Some(leader))) => Ok((term, leader)),
            other => Err(format!("{other:?}")),
        }
    })
    .await
}

/// Returns `true` for a `KEY_STATE` refusal and `false` for an inconclusive outcome. Anything else is a violation.
fn refusal(outcome: &Outcome, session: &NodeSession, alias: &str) -> Result<bool> {
    match outcome {
        Outcome::Refused(reason) if reason == "KEY_STATE" => Ok(true),
        Outcome::Unavailable(_) | Outcome::Unknown(_) => Ok(false),
        other => Err(Failure::violation(format!(
            "node {} answered {other:?} for {alias}, a use begun after its disable had returned",
            session.node
        ))),
    }
}

/// Background load on its own thread that encrypts on all nodes with a key that stays enabled.
pub(super) struct BackgroundEncryptLoad {
    stop: Arc<AtomicBool>,
    served: Arc<AtomicU64>,
    thread: JoinHandle<Result<()>>,
}

impl BackgroundEncryptLoad {
    pub(super) fn start(access: ClusterConnector) -> BackgroundEncryptLoad {
        let (stop, served) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let (to_stop, to_served) = (stop.clone(), served.clone());
        let thread =
            thread::spawn(move || block_on(BackgroundEncryptLoad::run(access, to_stop, to_served)));
        BackgroundEncryptLoad { stop, served, thread }
    }

    async fn run(
        access: ClusterConnector,
        stop: Arc<AtomicBool>,
        served: Arc<AtomicU64>,
    ) -> Result<()> {
        let sessions = access.sessions(REVOCATION_CALL_TIMEOUT)?;
        let alias = format!("load-{}", Uuid::new_v4().simple());
        change(first(&sessions)?, ClientOperation::Create, &alias).await?;
        let local = tokio::task::LocalSet::new();
        for session in sessions.iter().flat_map(|session| vec![session; LOAD_PER_NODE]) {
            let (session, stop, served) = (session.clone(), stop.clone(), served.clone());
            let alias = alias.clone();
            local.spawn_local(async move {
                while !stop.load(Ordering::SeqCst) {
                    match session.encrypt(&alias, b"load").await.0 {
                        Outcome::Used => drop(served.fetch_add(1, Ordering::SeqCst)),
                        _ => tokio::time::sleep(Duration::from_millis(20)).await,
                    }
                }
            });
        }
        local.await;
        Ok(())
    }

    pub(super) fn stop(self) -> Result<u64> {
        self.stop.store(true, Ordering::SeqCst);
        self.thread
            .join()
            .unwrap_or_else(|_| Err(Failure::harness("the load's thread panicked")))?;
        Ok(self.served.load(Ordering::SeqCst))
    }
}

fn first(sessions: &[NodeSession]) -> Result<&NodeSession> {
    sessions.first().ok_or_else(|| Failure::harness("no nodes"))
}
