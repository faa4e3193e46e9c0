//! Auto-unseal on an in-memory cluster. `tests/programs/test_auto_unseal.py` uses real devices.

use super::*;
use conclave_core::limits::CEREMONY_MS;
use conclave_core::machine::command::CustodianIntent;
use conclave_core::ports::BoxFuture;
use conclave_core::seal::auto_unseal::UnsealDevice;
use conclave_service::seal::auto_unseal::{
    DeviceError, DeviceOperation, UnsealHardware, render_device,
};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use zeroize::Zeroizing;

/// With this span, `work_for_ms` advances the cluster's clock as fast as the devices' delays pass.
const ENOUGH_MS: u64 = 25_000;

/// A slow device that inverts bits, and a file in memory.
#[derive(Default)]
struct FakeHardware {
    file: Mutex<Option<Vec<u8>>>,
    is_broken: AtomicBool,
    delay: Duration,
}

impl UnsealHardware for FakeHardware {
    fn call<'a>(
        &'a self,
        _: &'a UnsealDevice,
        _: DeviceOperation,
        input: &'a [u8],
    ) -> BoxFuture<'a, Result<Zeroizing<Vec<u8>>, DeviceError>> {
        Box::pin(async move {
            tokio::time::sleep(self.delay).await;
            match self.is_broken.load(Ordering::SeqCst) {
                true => Err(DeviceError::new("broken", "repair it")),
                false => Ok(Zeroizing::new(input.iter().map(|byte| !byte).collect())),
            }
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

fn tpm(pcr: u8) -> CustodianIntent {
    CustodianIntent::EnableAutoUnseal(UnsealDevice::Tpm { pcrs: [pcr].into() })
}

impl Hosts {
    async fn new() -> Self {
        let (cluster, admin, shares) = FakeCluster::current(3).await;
        let ciphertext = admin.encrypt_bytes(&admin.key("orders").await, b"data").await.unwrap();
        let slow = |ms| FakeHardware { delay: Duration::from_millis(ms), ..Default::default() };
        Self { cluster, admin, shares, ciphertext, hardware: [100, 1_000, 1_500].map(slow) }
    }

    async fn enabled() -> Self {
        let hosts = Self::new().await;
        hosts.cluster.sign(&hosts.shares[..3], tpm(7)).await.unwrap();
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
        self.hardware.each_ref().map(|it| it.file.lock().is_some())
    }
}

#[tokio::test(start_paused = true)]
async fn it_takes_a_threshold_of_recent_votes_for_one_device() {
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
    for at in (0..good.len()).step_by(7) {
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
        () = services.run_auto_unseal(hardware, &node.alarms) => unreachable!("the job never ends"),
        () = scenario => {}
    }
}
