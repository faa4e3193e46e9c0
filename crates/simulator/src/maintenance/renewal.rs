//! An Administrator and the custodians carry out the renewals of a plan, while its faults strike.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_core::command::{Challenge, Intent, ProveShare};
use conclave_core::ids::CeremonyId;
use conclave_core::model::{SealRecord, Stage};
use conclave_crypto::commitment::sign;
use conclave_crypto::share::Share;
use conclave_formats::share_text::ShareText;
use conclave_proto::v1;
use conclave_proto::v1::submit_proof_request::Intent as Requested;
use conclave_testkit::Dice;
use tokio::time::{Instant, sleep, sleep_until};

use crate::caller::Caller;
use crate::ceremony::{Custodians, SHARES};
use crate::cluster::{Reply, SimCluster};
use crate::net::Alive;
use crate::plan::RenewalKind;
use crate::workload::uuid;

/// The number of the Administrator's terminal among the callers.
const TERMINAL: u32 = 1_100;
/// How long the terminal waits for an answer.
const PATIENCE: Duration = Duration::from_secs(3);
/// The longest pause between two steps: long enough for faults to strike in every stage.
const PAUSE_MS: u64 = 400;
/// When the new wrapping key is not in use after this time, all nodes that had it may have restarted. An unseal
/// ceremony brings it back.
const STALLED: Duration = Duration::from_secs(4);

/// The people who take part in renewals.
pub(super) struct Renewals {
    cluster: SimCluster,
    custodians: Custodians,
    admin: Caller,
    dice: Dice,
    /// The newest log index that they have seen. They ignore nodes that are behind it.
    seen_index: u64,
}

impl Renewals {
    pub(super) fn new(
        cluster: &SimCluster,
        custodians: Custodians,
        admin_token: &str,
        dice: Dice,
    ) -> Renewals {
        let admin = Caller::nobody(cluster, TERMINAL, PATIENCE).showing(admin_token);
        Renewals { cluster: cluster.clone(), custodians, admin, dice, seen_index: 0 }
    }

    /// Runs the renewals one after the other. After `going` has ended, only the running one is completed.
    pub(super) async fn run(mut self, going: Alive) {
        let begun = Instant::now();
        for planned in self.cluster.plan().maintenance.renewals.clone() {
            tokio::select! {
                biased;
                () = going.ended() => return,
                () = sleep_until(begun + Duration::from_millis(planned.at_ms)) => {}
            }
            if !self.start(planned.kind, &going).await {
                return;
            }
            self.complete(planned.kind).await;
            self.cluster.trace().tell(|| format!("{:?} is over", planned.kind));
            if planned.kind == RenewalKind::AbandonedRekey {
                return;
            }
        }
    }

    /// Returns whether the renewal has started.
    async fn start(&mut self, kind: RenewalKind, going: &Alive) -> bool {
        let request_id = uuid(&mut self.dice).to_string();
        loop {
            let (node, request_id) = (self.next_node().await, request_id.clone());
            let reply = if kind == RenewalKind::RotateWrappingKey {
                let request = v1::RotateWrappingKeyRequest { request_id };
                self.admin.rotate_wrapping_key(node, request).await
            } else {
                self.admin.rekey(node, v1::RekeyRequest { request_id, ..Default::default() }).await
            };
            self.cluster.trace().tell(|| format!("{kind:?} at node {node}: {reply:?}"));
            match reply {
                Reply::Answer(answer) => {
                    self.seen_index = answer.log_index;
                    return true;
                }
                // No renewal starts while cluster time is held, and after the heal nobody accepts the clocks any more.
                Reply::Refused(reason) if reason == "TOO_EARLY" && !going.is() => return false,
                _ => {}
            }
        }
    }

    /// Does what the stage of the renewal requires, until the renewal is over or abandoned.
    async fn complete(&mut self, kind: RenewalKind) {
        let mut distributing_since = None;
        loop {
            let node = self.next_node().await;
            let Some(seal) = self.seal() else { continue };
            let Some(renewal) = &seal.renewal else { return };
            match &renewal.stage {
                Stage::Proving { epoch, proven, .. } if self.custodians.hold(epoch.epoch) => {
                    let is_last = proven.len() + 1 == SHARES as usize;
                    match kind {
                        RenewalKind::AbandonedRekey if is_last => return,
                        RenewalKind::CancelledRekey if is_last => {
                            self.cancel(node, &seal, renewal.id).await;
                        }
                        _ => self.prove(node, &seal, renewal.id, epoch.epoch, proven).await,
                    }
                }
                // If the answer with the new shares was lost, the old shares deal another set.
                Stage::Collecting | Stage::Proving { .. } => {
                    self.give_share(node, &seal, renewal.id).await;
                }
                Stage::Distributing(_) => {
                    if distributing_since.get_or_insert_with(Instant::now).elapsed() > STALLED {
                        self.custodians.submit_threshold(node).await;
                        distributing_since = None;
                    }
                }
                Stage::Rewrapping(_) => {}
            }
        }
    }

    async fn give_share(&mut self, node: u32, seal: &SealRecord, id: CeremonyId) {
        let ceremony = seal.ceremony.as_ref().filter(|ceremony| ceremony.renewal == Some(id));
        let index = self.index_outside(&ceremony.map(|it| it.accepted.clone()).unwrap_or_default());
        let Some(share) = self.custodians.share(seal.epoch, index) else { return };
        let request = v1::SubmitShareRequest { share, renewal: id.to_string() };
        let reply = self.admin.submit_share(node, request).await.map(|answer| {
            let dealt: Vec<_> = answer.new_shares.into_iter().map(|share| share.text).collect();
            (!dealt.is_empty()).then(|| self.custodians.receive(dealt))
        });
        self.cluster.trace().tell(|| format!("share {index} for {id} at node {node}: {reply:?}"));
    }

    /// Always takes the lowest missing index: so no stale view leads to a proof of the share that is to be withheld.
    async fn prove(
        &mut self,
        node: u32,
        seal: &SealRecord,
        id: CeremonyId,
        epoch: u32,
        proven: &BTreeSet<u8>,
    ) {
        let index = (1..).find(|index| !proven.contains(index)).expect("one share is missing");
        self.custodians.note(epoch, |set| set.proofs_sent.insert(index));
        let intent = (Intent::NewShare(id), Requested::NewShare(id.to_string()));
        if self.submit_proof(node, seal, epoch, index, intent).await {
            self.custodians.note(epoch, |set| set.proofs_acknowledged.insert(index));
        }
    }

    async fn cancel(&mut self, node: u32, seal: &SealRecord, id: CeremonyId) {
        let index = self.index_outside(&BTreeSet::new());
        let intent = (Intent::Cancel(id), Requested::Cancel(id.to_string()));
        self.submit_proof(node, seal, seal.epoch, index, intent).await;
    }

    /// Signs a challenge with a share. Returns whether the cluster has acknowledged the proof.
    async fn submit_proof(
        &self,
        node: u32,
        seal: &SealRecord,
        epoch: u32,
        index: u8,
        (intent, requested): (Intent, Requested),
    ) -> bool {
        let Some(text) = self.custodians.share(epoch, index) else { return false };
        let text = ShareText::parse(&text).expect("the cluster has dealt it");
        let request = v1::GetChallengeRequest { header: text.header().line() };
        let Reply::Answer(answer) = self.admin.get_challenge(node, request).await else {
            return false;
        };
        let challenge = Challenge::from_bytes(&answer.challenge).expect("the node has made it");
        let proof =
            ProveShare { epoch, index, challenge, signature: [0; 64], intent: Some(intent) };
        let share = Share::from_text(&text).expect("the cluster has dealt it");
        let signature =
            sign(seal.keyspace.0, epoch, &share, &proof.message(seal.keyspace)).to_vec();
        let proof =
            v1::DrillRequest { epoch, index: index.into(), challenge: answer.challenge, signature };
        let request = v1::SubmitProofRequest { proof: Some(proof), intent: Some(requested) };
        let reply = self.admin.submit_proof(node, request).await.map(|answer| answer.log_index);
        self.cluster.trace().tell(|| {
            format!("share {index} of epoch {epoch} signs {intent:?} at node {node}: {reply:?}")
        });
        matches!(reply, Reply::Answer(_))
    }

    /// The seal, unless every running node is behind what these people have already seen.
    fn seal(&mut self) -> Option<SealRecord> {
        let (index, seal) = self.cluster.newest_seal()?;
        (index >= self.seen_index).then(|| {
            self.seen_index = index;
            seal
        })
    }

    /// A random share index that is not in `taken`, which holds at most as many as the threshold.
    fn index_outside(&mut self, taken: &BTreeSet<u8>) -> u8 {
        let free: Vec<u8> = (1..=SHARES as u8).filter(|index| !taken.contains(index)).collect();
        free[self.dice.below(free.len() as u64) as usize]
    }

    /// Pauses, and picks the node for the next step.
    async fn next_node(&mut self) -> u32 {
        sleep(Duration::from_millis(1 + self.dice.below(PAUSE_MS))).await;
        1 + self.dice.below(self.cluster.plan().nodes().into()) as u32
    }
}
