//! Tests unattended rolling restarts.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use conclave_client::Client;
use conclave_harness::sdk::ClusterConnector;
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Failure, Result, Scale, ensure};

use crate::common::binary;

/// The client timeout, which is longer than any restart.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

/// Continuous requests from clients that know all nodes. No request may fail.
pub struct EncryptDecryptLoad {
    over: AtomicBool,
    calls: AtomicU64,
}

impl EncryptDecryptLoad {
    /// Runs `work` while clients encrypt and decrypt with the key `orders`.
    pub fn during<T>(
        access: &ClusterConnector,
        clients: usize,
        work: impl FnOnce(&EncryptDecryptLoad) -> Result<T>,
    ) -> Result<T> {
        let load = EncryptDecryptLoad { over: AtomicBool::new(false), calls: AtomicU64::new(0) };
        thread::scope(|scope| {
            let load = &load;
            let callers: Vec<_> = (0..clients)
                .map(|_| scope.spawn(|| block_on(load.call(&access.client(CALL_TIMEOUT)?))))
                .collect();
            let done = work(load);
            load.over.store(true, Ordering::Relaxed);
            for caller in callers {
                caller.join().expect("a client ends")?;
            }
            done
        })
    }

    async fn call(&self, client: &Client) -> Result<()> {
        let failed = |error: conclave_client::Error| Failure::violation(format!("a call: {error}"));
        while !self.over.load(Ordering::Relaxed) {
            let sealed = client.encrypt("orders", b"order".to_vec(), Vec::new()).await;
            let sealed = sealed.map_err(failed)?;
            let opened =
                client.decrypt(sealed.ciphertext, Vec::new(), None).await.map_err(failed)?;
            ensure(opened.plaintext == b"order", || "another plaintext came back".to_owned())?;
            self.calls.fetch_add(2, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Waits until several more requests have completed.
    pub fn goes_on(&self, cluster: &Cluster) -> Result<()> {
        let before = self.calls.load(Ordering::Relaxed);
        cluster.wait(PROGRESS_TIMEOUT, "calls go on", || {
            match self.calls.load(Ordering::Relaxed) - before {
                few if few < 20 => Err(format!("{few} calls")),
                _ => Ok(()),
            }
        })
    }
}

#[test]
fn all_nodes_restart_under_load_without_custodians() -> Result<()> {
    let rounds = Scale::from_env().map_err(Failure::harness)?.pick(1, 20);
    let mut cluster = Cluster::builder(&binary()?).readmits().start()?;
    cluster.init()?;
    cluster.unseal_all()?;
    cluster.cli().ok(&["key", "create", "orders"])?;
    let access = ClusterConnector::new(&cluster, &cluster.ids());
    EncryptDecryptLoad::during(&access, 2, |load| {
        for _ in 0..rounds {
            for id in cluster.ids() {
                let status = cluster.node(id).terminate()?;
                ensure(status.success(), || format!("node {id} ended with {status}"))?;
                cluster.node(id).start()?;
                cluster.wait_unsealed(&[id])?;
                load.goes_on(&cluster)?;
            }
        }
        Ok(())
    })?;
    // After all nodes die at once, no peer holds the wrapping keys, so all of them stay sealed.
    cluster.kill_all()?;
    cluster.start_all()?;
    cluster.wait_leader(&cluster.ids())?;
    for id in cluster.ids() {
        ensure(cluster.is_sealed(id)?, || format!("node {id} has opened by itself"))?;
    }
    cluster.unseal_all()
}
