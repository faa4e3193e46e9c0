//! Simulated custodians, who hold the unseal shares and unseal any sealed node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use conclave_core::ids::KeyspaceId;
use conclave_core::machine::command::{CustodianIntent, ProveShare, ShareProofChallenge};
use conclave_core::seal::review_proof::{ReviewProof, ReviewSubject};
use conclave_crypto::seal::commitment::sign;
use conclave_crypto::seal::share::Share;
use conclave_formats::share_text::ShareText;
use conclave_proto::v1;
use tokio::time::sleep;

use super::api_client::SimApiClient;
use crate::cluster::{Reply, SimCluster};
use crate::evidence::ShareProofSubmissions;
use crate::net::RunningFlag;
use crate::recorder::HistoryRecorder;
use conclave_checker::history::{Action, ObservedResponse, Operation, Outcome};
use conclave_testkit::SeededRng;

/// Number of shares issued by the initialization and by each rekey.
pub(crate) const SHARES: u32 = 5;
/// Number of shares required to unseal.
const THRESHOLD: u32 = 3;

/// Timeout of a custodian's request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);

/// Interval at which the custodians check for sealed nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// First client number reserved for custodians.
const FIRST_CALLER: u32 = 1_000;

/// The secrets returned by cluster initialization.
pub struct ClusterInitSecrets {
    /// The unseal shares, encoded as strings.
    pub shares: Vec<String>,
    /// The token of the principal `admin`.
    pub admin: String,
}

/// Initializes the cluster at `node`.
pub async fn initialize(cluster: &SimCluster, node: u32) -> ClusterInitSecrets {
    initialize_with_names(cluster, node, Vec::new()).await
}

/// Like [`initialize`], with the name of each share's custodian.
pub(crate) async fn initialize_with_names(
    cluster: &SimCluster,
    node: u32,
    custodians: Vec<String>,
) -> ClusterInitSecrets {
    let operator = SimApiClient::nobody(cluster, FIRST_CALLER, REQUEST_TIMEOUT).as_operator();
    let request = v1::InitRequest {
        shares: SHARES,
        threshold: THRESHOLD,
        custodians,
        ..v1::InitRequest::default()
    };
    match operator.init(node, request).await {
        Reply::Answer(answer) => ClusterInitSecrets {
            shares: answer.shares.into_iter().map(|share| share.text).collect(),
            admin: answer.admin_token,
        },
        other => panic!("a new cluster is initialized: {other:?}"),
    }
}

/// Signs a node's challenge with a share. Without an intent, the signature is for a drill.
pub(crate) fn sign_challenge(
    text: &ShareText,
    keyspace: KeyspaceId,
    challenge: &[u8],
    intent: Option<CustodianIntent>,
) -> Vec<u8> {
    let proof = ProveShare {
        epoch: text.header().epoch,
        index: text.header().index,
        challenge: ShareProofChallenge::from_bytes(challenge).expect("the node has made it"),
        signature: [0; 64],
        intent,
    };
    let share = Share::from_text(text).expect("the cluster has dealt it");

    sign(keyspace.0, proof.epoch, &share, &proof.message(keyspace)).to_vec()
}

/// Like [`sign_challenge`], for a custodian who only reads.
pub(crate) fn sign_review(
    text: &ShareText,
    keyspace: KeyspaceId,
    challenge: &[u8],
    subject: ReviewSubject,
) -> Vec<u8> {
    let challenge = ShareProofChallenge::from_bytes(challenge).expect("the node has made it");
    let proof =
        ReviewProof { epoch: text.header().epoch, index: text.header().index, challenge, subject };
    let share = Share::from_text(text).expect("the cluster has dealt it");

    sign(keyspace.0, proof.epoch, &share, &proof.message(keyspace)).to_vec()
}

/// The custodians of a run. Clones hold the same shares.
#[derive(Clone)]
pub struct Custodians {
    cluster: SimCluster,
    recorder: HistoryRecorder,
    /// The share sets by epoch. Sets are kept even after they have become invalid.
    held: Arc<Mutex<BTreeMap<u32, StoredShareSet>>>,
    dice: SeededRng,
}

struct StoredShareSet {
    texts: Vec<String>,
    set: ShareProofSubmissions,
}

impl Custodians {
    /// Creates custodians that hold `shares`.
    pub fn new(
        cluster: &SimCluster,
        recorder: &HistoryRecorder,
        shares: Vec<String>,
        dice: SeededRng,
    ) -> Custodians {
        let (cluster, recorder) = (cluster.clone(), recorder.clone());
        let custodians = Custodians { cluster, recorder, held: Arc::default(), dice };
        custodians.receive(shares);
        custodians
    }

    /// Points these custodians at another cluster.
    #[cfg(test)]
    pub(crate) fn calling(self, cluster: &SimCluster) -> Custodians {
        Custodians { cluster: cluster.clone(), ..self }
    }

    /// Stores a newly issued set of shares and returns its epoch.
    pub(crate) fn receive(&self, texts: Vec<String>) -> u32 {
        let epoch = ShareText::parse(&texts[0]).expect("the cluster has dealt it").header().epoch;
        let set = ShareProofSubmissions { epoch, ..ShareProofSubmissions::default() };
        self.held.lock().unwrap().insert(epoch, StoredShareSet { texts, set });
        epoch
    }

    /// Whether the custodians have received the shares of `epoch`.
    pub(crate) fn hold(&self, epoch: u32) -> bool {
        self.held.lock().unwrap().contains_key(&epoch)
    }

    /// Returns the encoded share with this epoch and index. Indexes start at 1.
    pub(crate) fn share(&self, epoch: u32, index: u8) -> Option<String> {
        Some(self.held.lock().unwrap().get(&epoch)?.texts[usize::from(index) - 1].clone())
    }

    /// Updates the record of the share set of `epoch`. Panics if the custodians do not hold that set.
    pub(crate) fn note<T>(&self, epoch: u32, change: impl FnOnce(&mut ShareProofSubmissions) -> T) {
        change(&mut self.held.lock().unwrap().get_mut(&epoch).expect("they hold it").set);
    }

    /// Returns the records of all share sets, oldest first.
    pub(crate) fn sets(&self) -> Vec<ShareProofSubmissions> {
        self.held.lock().unwrap().values().map(|held| held.set.clone()).collect()
    }

    /// Submits the shares of an epoch to a sealed node of a healthy cluster. Returns whether they unseal it.
    pub(crate) async fn try_set(&self, cluster: &SimCluster, node: u32, epoch: u32) -> bool {
        for index in 1..=SHARES as u8 {
            let Some(share) = self.share(epoch, index) else { return false };
            let custodian =
                SimApiClient::nobody(cluster, FIRST_CALLER + u32::from(index), REQUEST_TIMEOUT);
            let request = v1::SubmitShareRequest { share, ..Default::default() };
            let reply = custodian.submit_share(node, request).await.map(|answer| answer.have);
            cluster.trace().tell(|| format!("share {index} of epoch {epoch}: {reply:?}"));
            if cluster.life(node).is_some_and(|life| !life.services.is_sealed()) {
                return true;
            }
        }
        false
    }

    /// Submits a threshold of shares to a node, whether or not it is sealed.
    pub(crate) async fn submit_threshold(&self, node: u32) {
        for share in 0..THRESHOLD as usize {
            self.submit(node, share).await;
        }
    }

    /// Unseals sealed nodes after a random delay, for as long as `duty` is alive. An unseal in progress always runs to
    /// completion: a cancelled call could still unseal a node without the share being recorded in the history.
    pub async fn run(mut self, duty: RunningFlag) {
        while duty.is() {
            sleep(POLL_INTERVAL).await;
            for node in self.sealed() {
                // Delay the unseal at random, so that the run also exercises sealed nodes.
                // Now and then the custodians also try a witness by mistake.
                let percent = if self.cluster.is_witness(node) { 5 } else { 40 };
                if duty.is() && self.dice.chance(percent) {
                    self.unseal(node).await;
                }
            }
        }
    }

    /// Submits shares until no running node but a witness is sealed.
    pub async fn unseal_all(&mut self) {
        while let Some(node) = self.sealed().iter().find(|node| !self.cluster.is_witness(**node)) {
            self.unseal(*node).await;
            sleep(POLL_INTERVAL).await;
        }
    }

    fn sealed(&self) -> Vec<u32> {
        let up = self.cluster.up();
        up.iter().filter(|life| life.services.is_sealed()).map(|life| life.node).collect()
    }

    /// Submits distinct shares to a node until it is unsealed or all shares have been tried.
    async fn unseal(&mut self, node: u32) {
        let first = self.dice.below(SHARES.into()) as usize;
        for turn in 0..SHARES as usize {
            // It accepts no share before it is a member, and only an unsealed node can add it.
            if self.cluster.outsiders().contains(&node) {
                return;
            }
            let share = (first + turn) % SHARES as usize;
            self.submit(node, share).await;
            if self.cluster.life(node).is_none_or(|life| !life.services.is_sealed()) {
                return;
            }
        }
    }

    async fn submit(&self, node: u32, share: usize) {
        let index = u8::try_from(share + 1).expect("few shares");
        let epoch = self.cluster.newest_seal().map_or(1, |(_, seal)| seal.epoch);
        // If the cluster has switched to shares that nobody holds, it stays sealed and the invariants report that.
        let Some(share) = self.share(epoch, index) else { return };
        let number = u32::from(index);
        let custodian = SimApiClient::nobody(&self.cluster, FIRST_CALLER + number, REQUEST_TIMEOUT);
        let invoked = self.cluster.trace().stamp();
        let request = v1::SubmitShareRequest { share, ..Default::default() };
        let outcome = match custodian.submit_share(node, request).await {
            Reply::Answer(_) => {
                self.note(epoch, |set| set.shares_accepted.push(index));
                Outcome::Done(ObservedResponse::default())
            }
            Reply::Refused(reason) => Outcome::Refused(reason),
            Reply::NotReached => return,
            Reply::Unknown => Outcome::Unknown,
        };
        self.recorder.add(Operation {
            client: FIRST_CALLER + number,
            node,
            invoked,
            returned: self.cluster.trace().stamp(),
            request: None,
            attempts: 1,
            action: Action::SubmitShare(number),
            outcome,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::SimulationPlan;
    use conclave_testkit::trace::Trace;

    /// Returns a sealed single-node cluster, its custodians, and the recorder of their operations.
    async fn sealed_cluster() -> (SimCluster, Custodians, HistoryRecorder) {
        let plan = SimulationPlan { voters: 1, learners: 0, ..SimulationPlan::from_seed(1) };
        let trace = Trace::new(false);
        let cluster = SimCluster::new(&plan, trace.clone());
        cluster.form().await;
        let secrets = initialize(&cluster, 1).await;
        let recorder = HistoryRecorder::new(trace);
        let custodians = Custodians::new(&cluster, &recorder, secrets.shares, SeededRng::new(1));
        (cluster, custodians, recorder)
    }

    #[tokio::test(start_paused = true)]
    async fn the_share_that_opens_a_node_is_put_down_although_duty_ends() {
        let (cluster, custodians, recorder) = sealed_cluster().await;
        let duty = RunningFlag::new();
        let working = tokio::spawn(custodians.run(duty.clone()));
        let node = cluster.life(1).expect("nothing hinders it");
        while node.services.is_sealed() {
            sleep(Duration::from_millis(1)).await;
        }
        assert!(!working.is_finished());
        let before = recorder.take().history.operations.len();
        assert_eq!(before, THRESHOLD as usize - 1, "the last one is not answered yet");
        duty.end();
        working.await.expect("custodians do not panic");
        let last = recorder.take().history.operations;
        assert!(matches!(last[..], [Operation { outcome: Outcome::Done(_), .. }]), "{last:?}");
    }
}
