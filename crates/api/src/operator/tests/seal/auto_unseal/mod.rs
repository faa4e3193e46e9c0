//! Auto-unseal on an in-memory cluster. `tests/programs/test_auto_unseal.py` uses real devices.

mod remote;

use super::*;
use conclave_core::ids::KeyspaceId;
use conclave_core::limits::CEREMONY_MS;
use conclave_core::machine::command::CustodianIntent;
use conclave_core::ports::BoxFuture;
use conclave_core::seal::auto_unseal::{DeviceWarning, UnsealDevice};
use conclave_service::request::node_context::NodeContext;
use conclave_service::seal::auto_unseal::{
    DeviceError, DeviceOperation, DeviceOutput, UnsealHardware, render_device,
};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8};
use std::time::Duration;

/// With this span, `work_for_ms` advances the cluster's clock as fast as the devices' delays pass.
const ENOUGH_MS: u64 = 25_000;

/// A slow device that flips bits, and a file in memory.
#[derive(Default)]
struct FakeHardware {
    file: Mutex<Option<Vec<u8>>>,
    is_broken: AtomicBool,
    /// Another value stands for a replaced key.
    key: AtomicU8,
    /// How many earlier values of `key` still decrypt, like the versions of a remote key.
    old_versions: AtomicU8,
    refuses_encryption: AtomicBool,
    /// The node that really decrypts.
    leads_to: Mutex<Option<Arc<NodeContext>>>,
    credential_expires_at_ms: Mutex<Option<u64>>,
    renew_within: Mutex<Option<Duration>>,
    /// The device fails for this PCR only.
    lacks_pcr: AtomicU8,
    warns: AtomicBool,
    operations: Mutex<Vec<DeviceOperation>>,
    delay: Duration,
}

impl UnsealHardware for FakeHardware {
    fn call<'a>(
        &'a self,
        device: &'a UnsealDevice,
        _: KeyspaceId,
        operation: DeviceOperation,
        input: &'a [u8],
    ) -> BoxFuture<'a, Result<DeviceOutput, DeviceError>> {
        Box::pin(async move {
            tokio::time::sleep(self.delay).await;
            self.operations.lock().push(operation);
            let lacks_pcr = *device == tpm_device(self.lacks_pcr.load(Ordering::SeqCst));
            if self.is_broken.load(Ordering::SeqCst) || lacks_pcr {
                return Err(DeviceError::new("broken", "repair it"));
            }
            let key = self.key.load(Ordering::SeqCst);
            let mut data: Vec<u8> = input.iter().map(|byte| !byte).collect();
            let versions = key.saturating_sub(self.old_versions.load(Ordering::SeqCst))..=key;
            match operation {
                DeviceOperation::Encrypt if self.refuses_encryption.load(Ordering::SeqCst) => {
                    return Err(DeviceError::new("denied", "allow it"));
                }
                DeviceOperation::Encrypt => data.push(!key),
                DeviceOperation::Decrypt
                    if data.pop().is_some_and(|used| versions.contains(&used)) =>
                {
                    if let Some(node) = &*self.leads_to.lock() {
                        node.decrypted_probes.note(&data);
                    }
                }
                DeviceOperation::Decrypt => return Err(DeviceError::new("replaced", "vote")),
            }
            let warning =
                self.warns.load(Ordering::SeqCst).then(|| DeviceWarning::new("weak", "fix"));
            Ok(DeviceOutput {
                credential_expires_at_ms: *self.credential_expires_at_ms.lock(),
                renew_within: *self.renew_within.lock(),
                ..DeviceOutput::new(data, warning.into_iter().collect())
            })
        })
    }

    fn read(&self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>> {
        Box::pin(async { Ok(self.file.lock().clone()) })
    }

    fn replace(&self, contents: Option<Vec<u8>>) -> BoxFuture<'_, io::Result<()>> {
        *self.file.lock() = contents;
        Box::pin(async { Ok(()) })
    }
}

struct Hosts {
    cluster: Arc<FakeCluster>,
    admin: TestCaller,
    shares: Vec<String>,
    ciphertext: Vec<u8>,
    hardware: [FakeHardware; 3],
}

fn tpm_device(pcr: u8) -> UnsealDevice {
    UnsealDevice::Tpm { pcrs: [pcr].into() }
}

fn tpm(pcr: u8) -> CustodianIntent {
    CustodianIntent::EnableAutoUnseal(tpm_device(pcr))
}

/// Advances the paused clock until the devices are idle, but not to the hourly check.
async fn settle() {
    tokio::time::sleep(Duration::from_secs(30)).await;
}

impl Hosts {
    async fn new() -> Self {
        let (cluster, admin, shares) = FakeCluster::unsealed(3).await;
        let ciphertext = admin.encrypt_bytes(&admin.key("orders").await, b"data").await.unwrap();
        let slow = |ms| FakeHardware { delay: Duration::from_millis(ms), ..Default::default() };
        Self { cluster, admin, shares, ciphertext, hardware: [100, 1_000, 1_500].map(slow) }
    }

    async fn enabled() -> Self {
        Self::using(tpm_device(7)).await
    }

    async fn using(device: UnsealDevice) -> Self {
        let hosts = Self::new().await;
        hosts
            .cluster
            .sign(&hosts.shares[..3], CustodianIntent::EnableAutoUnseal(device))
            .await
            .unwrap();
        hosts.work().await;
        assert_eq!(hosts.files(), [true; 3]);
        hosts
    }

    /// Runs the background jobs of the live nodes for a while, or until the quorum is lost.
    async fn work(&self) {
        let up = self.cluster.nodes.iter().zip(&self.hardware).filter(|(node, _)| node.is_up());
        let jobs =
            up.map(async |(node, it)| node.services().run_auto_unseal(it, &node.alarms).await);
        tokio::select! {
            biased;
            () = async {
                while self.cluster.has_quorum() {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            } => {}
            _ = futures::future::join_all(jobs) => unreachable!("the job never ends"),
            () = self.cluster.work_for_ms(ENOUGH_MS) => {}
        }
    }

    /// Restarts all nodes, and returns which of them then decrypt.
    async fn serving_after_restart(&self) -> Vec<bool> {
        self.cluster.nodes.iter().for_each(|node| node.restart());
        self.work().await;
        let mut serving = Vec::new();
        for node in &self.cluster.nodes {
            serving.push(self.admin.at(node).decrypt_bytes(&self.ciphertext).await.is_ok());
        }
        serving
    }

    async fn unseal(&self) {
        for share in &self.shares[..3] {
            self.cluster.submit(1, share).await.unwrap();
        }
        self.work().await;
    }

    fn files(&self) -> [bool; 3] {
        self.contents().map(|file| file.is_some())
    }

    fn contents(&self) -> [Option<Vec<u8>>; 3] {
        self.hardware.each_ref().map(|it| it.file.lock().clone())
    }

    fn ready(&self) -> Vec<bool> {
        self.cluster.nodes.iter().map(|node| node.peer_seal().can_auto_unseal()).collect()
    }

    /// Runs `scenario` while the jobs of all nodes run, once they have finished their first step.
    async fn with_jobs(&self, scenario: impl Future<Output = ()>) {
        let nodes = self.cluster.nodes.iter().zip(&self.hardware).filter(|(node, _)| node.is_up());
        let jobs =
            nodes.map(async |(node, it)| node.services().run_auto_unseal(it, &node.alarms).await);
        tokio::select! {
            _ = futures::future::join_all(jobs) => unreachable!("the job never ends"),
            () = async {
                settle().await;
                scenario.await;
            } => {}
        }
    }

    /// Votes with one share, and lets the jobs act on the vote.
    async fn vote(
        &self,
        share: usize,
        pcr: u8,
        allow_failing_nodes: bool,
    ) -> Result<v1::VoteAutoUnsealAnswer, tonic::Status> {
        self.vote_for(share, &tpm_device(pcr), allow_failing_nodes).await
    }

    async fn vote_for(
        &self,
        share: usize,
        device: &UnsealDevice,
        allow_failing_nodes: bool,
    ) -> Result<v1::VoteAutoUnsealAnswer, tonic::Status> {
        let intent = CustodianIntent::EnableAutoUnseal(device.clone());
        let nobody = TestCaller::nobody(&self.cluster.nodes[0]);
        self.cluster.clock.advance_ms(1);
        let proof = Some(nobody.signed(&self.shares[share], Some(intent)).await?);
        let device = Some(render_device(device));
        let request = v1::VoteAutoUnsealRequest { proof, device, allow_failing_nodes };
        let answer = nobody.vote_auto_unseal(request).await;
        settle().await;
        answer
    }
}

#[tokio::test(start_paused = true)]
async fn auto_unseal_requires_a_threshold_of_recent_votes_for_one_device() {
    let hosts = Hosts::new().await;
    let Hosts { cluster, shares, .. } = &hosts;
    cluster.sign(&shares[..1], tpm(7)).await.unwrap();
    cluster.clock.advance_ms(CEREMONY_MS);
    for (voters, pcr) in [(1..3, 7), (1..3, 7), (3..5, 4)] {
        cluster.sign(&shares[voters], tpm(pcr)).await.unwrap();
    }
    assert_eq!(refused(cluster.sign(&shares[..1], tpm(24)).await), "INVALID_ARGUMENT");
    hosts.work().await;
    assert_eq!((cluster.seal().unseal_device(), hosts.files()), (None, [false; 3]));
    cluster.sign(&shares[4..], tpm(7)).await.unwrap();
    hosts.work().await;
    assert_eq!(hosts.serving_after_restart().await, [true; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_vote_cannot_be_turned_to_another_device() {
    let hosts = Hosts::new().await;
    let nobody = TestCaller::nobody(&hosts.cluster.nodes[0]);
    hosts.cluster.clock.advance_ms(1);
    let proof = Some(nobody.signed(&hosts.shares[0], Some(tpm(7))).await.unwrap());
    let other = render_device(&UnsealDevice::Tpm { pcrs: [23].into() });
    let intent = Some(v1::submit_proof_request::Intent::EnableAutoUnseal(other));
    assert_eq!(
        refused(nobody.submit_proof(v1::SubmitProofRequest { proof, intent }).await),
        "SHARE_WRONG"
    );
}

#[tokio::test(start_paused = true)]
async fn a_seal_lasts_until_custodians_unseal_even_with_an_old_file() {
    let hosts = Hosts::enabled().await;
    let old = hosts.hardware[2].file.lock().clone();
    hosts.admin.seal(seal_request()).await.unwrap();
    hosts.work().await;
    assert_eq!(hosts.files(), [false; 3]);
    *hosts.hardware[2].file.lock() = old;
    assert_eq!(hosts.serving_after_restart().await, [false; 3]);
    assert_eq!(hosts.files(), [false; 3]);
    hosts.unseal().await;
    assert_eq!(hosts.serving_after_restart().await, [true; 3]);
}

#[tokio::test(start_paused = true)]
async fn disabling_erases_the_files() {
    let hosts = Hosts::enabled().await;
    let request = v1::DisableAutoUnsealRequest { request_id: request_id() };
    hosts.admin.disable_auto_unseal(request).await.unwrap();
    assert_eq!(hosts.serving_after_restart().await, [false; 3]);
    assert_eq!(hosts.files(), [false; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_node_whose_state_is_older_than_its_file_keeps_the_file() {
    let hosts = Hosts::new().await;
    let [unsealed, _, behind] = &hosts.cluster.nodes[..] else { unreachable!() };
    behind.set_up(false);
    hosts.cluster.sign(&hosts.shares[..3], tpm(7)).await.unwrap();
    hosts.work().await;
    *hosts.hardware[2].file.lock() = hosts.hardware[0].file.lock().clone();
    behind.barriers_open.send_replace(false);
    let services = behind.services();
    let job = services.run_auto_unseal(&hosts.hardware[2], &behind.alarms);
    assert!(tokio::time::timeout(Duration::from_secs(60), job).await.is_err());
    assert!(hosts.files()[2] && !unsealed.is_sealed());
}

#[tokio::test(start_paused = true)]
async fn all_nodes_crash_after_each_entry_of_a_rekey() {
    for entries in 1.. {
        let hosts = Hosts::enabled().await;
        let Hosts { cluster, admin, shares, .. } = &hosts;
        cluster.lose_quorum_after.store(cluster.index() + entries, Ordering::SeqCst);
        let id = admin.start_rekey().await.unwrap();
        let new = admin.give(id, &shares[..3]).await.unwrap_or_default();
        cluster.sign(&new, CustodianIntent::NewShare(id)).await.ok();
        hosts.work().await;
        cluster.lose_quorum_after.store(0, Ordering::SeqCst);
        let is_complete = cluster.quorum.swap(true, Ordering::SeqCst);
        assert_eq!(hosts.serving_after_restart().await, [true; 3], "after {entries} entries");
        if is_complete {
            return assert_eq!((cluster.seal().epoch, cluster.generations()), (2, vec![2]));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_broken_device_delays_no_rotation_and_keeps_no_retired_key() {
    let hosts = Hosts::enabled().await;
    hosts.hardware[1].is_broken.store(true, Ordering::SeqCst);
    hosts
        .admin
        .give(hosts.admin.start_rotation().await.unwrap(), &hosts.shares[..3])
        .await
        .unwrap();
    hosts.work().await;
    assert_eq!((hosts.cluster.generations(), hosts.files()), (vec![2], [true, false, true]));
    assert!(hosts.admin.alarms().await.contains(&"auto_unseal_fails".to_owned()));
    assert_eq!(hosts.serving_after_restart().await, [true, false, true]);
}

#[tokio::test(start_paused = true)]
async fn no_damaged_byte_gives_a_node_a_wrong_key_and_shares_repair_the_file() {
    let hosts = Hosts::enabled().await;
    let good = hosts.hardware[0].file.lock().clone().unwrap();
    // The last damage is to a wrapped key, which only the index of the vote follows.
    for at in (0..good.len()).step_by(7).chain([good.len() - 10]) {
        let mut damaged = good.clone();
        damaged[at] ^= 1;
        *hosts.hardware[0].file.lock() = Some(damaged);
        let serving = hosts.serving_after_restart().await;
        assert_eq!(serving, [!hosts.cluster.nodes[0].is_sealed(), true, true], "byte {at}");
    }
    assert!(hosts.cluster.nodes[0].is_sealed());
    hosts.unseal().await;
    assert_eq!(hosts.serving_after_restart().await, [true; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_device_that_breaks_is_noticed_before_a_restart_needs_it() {
    let hosts = Hosts::enabled().await;
    let (node, hardware) = (&hosts.cluster.nodes[0], &hosts.hardware[0]);
    let services = node.services();
    let scenario = async {
        tokio::time::sleep(Duration::from_secs(60)).await;
        let file = hardware.file.lock().clone();
        for (is_broken, alarms) in [(true, 1), (false, 0)] {
            hardware.is_broken.store(is_broken, Ordering::SeqCst);
            tokio::time::sleep(Duration::from_secs(3_700)).await;
            assert_eq!(
                (node.alarms.list().len(), node.peer_seal().can_auto_unseal()),
                (alarms, !is_broken)
            );
        }
        assert_eq!(*hardware.file.lock(), file);
    };
    tokio::select! {
        never = services.run_auto_unseal(hardware, &node.alarms) => match never {},
        () = scenario => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_reload_and_a_diagnosis_try_the_device_and_replace_no_file() {
    let hosts = Hosts::enabled().await;
    let (node, hardware) = (&hosts.cluster.nodes[0], &hosts.hardware[0]);
    let olga = hosts.admin.colleague("olga", "Operator").await;
    let findings = async || {
        let found = olga.diagnose(v1::DiagnoseRequest {}).await.unwrap().findings;
        let found = found.into_iter().filter(|it| it.what.starts_with("auto_unseal"));
        found.map(|it| (it.level(), it.text)).collect::<Vec<_>>()
    };
    let scenario = async {
        let files = hosts.contents();
        hardware.key.store(1, Ordering::SeqCst);
        hosts.cluster.clock.advance_ms(1_000);
        assert_eq!(hosts.ready(), [true; 3]);
        let reloaded = olga.reload(v1::ReloadRequest {}).await.unwrap();
        assert_eq!((reloaded.device_checked, hosts.ready()), (Some(true), vec![false, true, true]));
        assert_eq!(
            node.peer_seal().device_check().unwrap().at_ms,
            node.shared().ctx.clock.wall_ms()
        );
        settle().await;
        assert!(node.alarms.list()[0].text.ends_with("replaced"));

        hardware.key.store(0, Ordering::SeqCst);
        hardware.warns.store(true, Ordering::SeqCst);
        let works = (v1::FindingLevel::Ok, "the device decrypts the stored keys".to_owned());
        assert_eq!(findings().await, [works, (v1::FindingLevel::Warning, "weak".to_owned())]);
        assert_eq!((node.alarms.list().len(), hosts.ready()), (0, vec![true; 3]));

        hardware.is_broken.store(true, Ordering::SeqCst);
        let fails = "node 1: the node's auto-unseal fails: broken".to_owned();
        assert_eq!(findings().await, [(v1::FindingLevel::Warning, fails)]);
        assert_eq!(hosts.contents(), files);
    };
    hosts.with_jobs(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn only_a_completed_vote_stores_the_keys_under_a_replaced_key() {
    let hosts = Hosts::enabled().await;
    let scenario = async {
        let files = hosts.contents();
        hosts.hardware[1].key.store(1, Ordering::SeqCst);
        hosts.hardware[2].is_broken.store(true, Ordering::SeqCst);
        for share in 0..2 {
            hosts.vote(share, 7, false).await.unwrap();
            assert_eq!(
                (hosts.ready(), hosts.contents()),
                (vec![true, false, false], files.clone())
            );
        }
        hosts.vote(2, 7, false).await.unwrap();
        assert_eq!(hosts.ready(), [true, true, false]);
        assert_eq!(hosts.contents()[2], files[2], "a node that cannot store again keeps its file");
    };
    hosts.with_jobs(scenario).await;
    hosts.hardware[2].is_broken.store(false, Ordering::SeqCst);
    assert_eq!(hosts.serving_after_restart().await, [true; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_vote_for_a_device_that_works_nowhere_erases_nothing() {
    let hosts = Hosts::enabled().await;
    hosts.hardware.iter().for_each(|it| it.lacks_pcr.store(4, Ordering::SeqCst));
    let scenario = async {
        let files = hosts.contents();
        for allow_failing_nodes in [false, true] {
            let error = hosts.vote(0, 4, allow_failing_nodes).await.unwrap_err();
            assert!(error.message().contains("works on no node: nodes 1, 2, 3: broken"), "{error}");
        }
        // The call of earlier clients.
        assert_eq!(
            refused(hosts.cluster.sign(&hosts.shares[..3], tpm(4)).await),
            "INVALID_ARGUMENT"
        );
        assert!(hosts.cluster.seal().auto_unseal.unwrap().votes.is_empty());
        assert_eq!((hosts.ready(), hosts.contents()), (vec![true; 3], files));
    };
    hosts.with_jobs(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn a_first_device_must_work_on_one_node_at_the_deciding_vote() {
    let hosts = Hosts::new().await;
    hosts.hardware.iter().for_each(|it| it.is_broken.store(true, Ordering::SeqCst));
    let works =
        |answer: v1::VoteAutoUnsealAnswer| Vec::from_iter(answer.trials.iter().map(|it| it.works));
    let scenario = async {
        for share in 0..2 {
            assert_eq!(works(hosts.vote(share, 7, false).await.unwrap()), [Some(false); 3]);
        }
        assert_eq!(refused(hosts.vote(2, 7, false).await), "INVALID_ARGUMENT");
        hosts.hardware[1].is_broken.store(false, Ordering::SeqCst);
        let answer = hosts.vote(2, 7, false).await.unwrap();
        assert_eq!(works(answer), [Some(false), Some(true), Some(false)]);
        assert_eq!(hosts.files(), [false, true, false]);
    };
    hosts.with_jobs(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn a_failing_or_absent_node_stops_a_change_unless_the_custodians_give_it_up() {
    for (is_down, why) in [(false, "node 3: broken"), (true, "node 3: not tried")] {
        let hosts = Hosts::enabled().await;
        hosts.hardware[2].lacks_pcr.store(4, Ordering::SeqCst);
        hosts.cluster.nodes[2].set_up(!is_down);
        let scenario = async {
            let files = hosts.contents();
            let error = hosts.vote(0, 4, false).await.unwrap_err();
            assert!(error.message().contains(why), "{error}");
            assert_eq!(hosts.contents(), files);
            for share in 0..3 {
                hosts.vote(share, 4, true).await.unwrap();
            }
        };
        hosts.with_jobs(scenario).await;
        hosts.cluster.nodes[2].set_up(true);
        // The device that the custodians have voted out opens no node.
        assert_eq!(hosts.serving_after_restart().await, [true, true, false]);
        assert_eq!(hosts.files(), [true, true, false]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_tries_no_device_that_no_custodian_has_voted_for() {
    use conclave_core::ids::MemberId;
    use conclave_core::ports::replica::MemberIncarnation;
    let hosts = Hosts::new().await;
    let scenario = async {
        hosts.vote(0, 7, false).await.unwrap();
        let sent = hosts.cluster.sent.lock().last().unwrap().message.clone();
        let Some(SealPeerRequest::TryDevice { mut vote, timeout_ms }) =
            SealPeerRequest::decode(&sent)
        else {
            panic!("the last message is not a trial");
        };
        vote.intent = Some(tpm(4));
        let message = SealPeerRequest::TryDevice { vote, timeout_ms }.encode();
        let from = MemberIncarnation { member: MemberId(1), start: 1 };
        let reply = hosts.cluster.nodes[1].peer_seal().answer(from, message).await;
        let Some(SealPeerReply::Refused(error)) = SealPeerReply::decode(&reply) else {
            panic!("the device was tried");
        };
        assert_eq!(conclave_service::error::ApiError::from(error).reason_text(), "SHARE_WRONG");
    };
    hosts.with_jobs(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_erases_its_keys_and_cannot_be_unsealed() {
    let hosts = Hosts::enabled().await;
    let scenario = async {
        let services = hosts.cluster.nodes[2].services();
        services.erase_keys_after_removal(&hosts.hardware[2]).await.unwrap();
        for share in &hosts.shares[..3] {
            hosts.cluster.submit(1, share).await.unwrap();
        }
        settle().await;
        assert_eq!((hosts.files(), hosts.ready()), ([true, true, false], vec![true, true, false]));
        let removed = hosts.admin.at(&hosts.cluster.nodes[2]);
        assert_eq!(refused(removed.decrypt_bytes(&hosts.ciphertext).await), "SEALED");
        assert_eq!(removed.alarms().await, ["node_removed"]);
    };
    hosts.with_jobs(scenario).await;
}
