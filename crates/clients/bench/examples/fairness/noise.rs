//! The kinds of noise.

use crate::tenants::{NoisyTenant, Tenant};
use conclave_bench::target_cluster::TargetCluster;
use conclave_bench::workloads::{CONNECTIONS, refused};
use conclave_client::Error;
use conclave_proto::v1::{
    self, approvals_client, audit_client, crypto_client, keys_client, watch_client,
};
use futures::future::try_join_all;
use std::cell::Cell;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tonic::{Code, Status};

const CALLS_PER_TENANT: usize = 512;

#[derive(Clone, Copy, Debug)]
pub enum Noise {
    /// What the others are compared with.
    Encrypt,
    Changes,
    LargeChanges,
    LargeRequests,
    Batches,
    ManyBatches,
    Searches,
    LargeWatches,
    ManyWatches,
    RsaSignatures,
    RsaKeys,
    AuditSearches,
    ApprovalLists,
}

use Noise::*;

impl Noise {
    pub const OTHERS: [Self; 12] = [
        Changes,
        LargeChanges,
        LargeRequests,
        Batches,
        ManyBatches,
        Searches,
        LargeWatches,
        ManyWatches,
        RsaSignatures,
        RsaKeys,
        AuditSearches,
        ApprovalLists,
    ];

    fn concurrent_calls(self) -> usize {
        match self {
            ApprovalLists => 2,
            AuditSearches => 32,
            Encrypt | LargeRequests | Batches | Searches | RsaSignatures | RsaKeys => 64,
            Changes | LargeChanges => 256,
            ManyBatches => 512,
            LargeWatches => 1_000,
            ManyWatches => 4_000,
        }
    }
}

pub struct NoisyCalls<'a> {
    noise: Noise,
    owned: &'a NoisyTenant,
    /// The same tenant several times, because a connection has a limit on its calls.
    tenants: Vec<Tenant>,
    served: Cell<u32>,
}

impl<'a> NoisyCalls<'a> {
    /// Makes the noise until it is stopped, and returns its successful calls per second.
    pub async fn run(
        noise: Noise,
        owned: &'a NoisyTenant,
        target: &TargetCluster,
        stopped: oneshot::Receiver<()>,
    ) -> Result<f64, Error> {
        let tenants = (0..noise.concurrent_calls().div_ceil(CALLS_PER_TENANT))
            .map(|_| Tenant::connect(target, "noisy", &owned.token));
        let calls =
            Self { noise, owned, tenants: try_join_all(tenants).await?, served: Cell::new(0) };

        // A node gives little memory to a connection that has not yet authenticated a call.
        for tenant in &calls.tenants {
            try_join_all((0..CONNECTIONS).map(|slot| tenant.encrypt(slot, 64))).await?;
        }

        let begun = Instant::now();
        tokio::select! {
            failed = try_join_all((0..noise.concurrent_calls()).map(|slot| calls.repeat(slot))) => drop(failed?),
            _ = stopped => {}
        }
        Ok(f64::from(calls.served.get()) / begun.elapsed().as_secs_f64())
    }

    async fn repeat(&self, slot: usize) -> Result<(), Error> {
        loop {
            match self.call(&self.tenants[slot / CALLS_PER_TENANT], slot).await {
                Ok(()) => self.served.update(|served| served + 1),
                Err(status)
                    if matches!(status.code(), Code::ResourceExhausted | Code::Unavailable) =>
                {
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
                Err(status) => return Err(refused(status)),
            }
        }
    }

    async fn call(&self, tenant: &Tenant, slot: usize) -> Result<(), Status> {
        let channel = tenant.channel(slot);
        let (mut crypto, mut keys) = (
            crypto_client::CryptoClient::new(channel.clone()),
            keys_client::KeysClient::new(channel.clone()),
        );
        let item = |bytes| v1::EncryptRequest {
            key: "data".to_owned(),
            plaintext: vec![7; bytes],
            ..Default::default()
        };

        match self.noise {
            Encrypt => crypto.encrypt(tenant.request(item(64))).await.map(drop),
            Changes | LargeChanges => {
                keys.update_key(tenant.request(self.update(slot))).await.map(drop)
            }
            LargeRequests | Batches | ManyBatches => {
                let items = match self.noise {
                    LargeRequests => vec![item(64_000); 16],
                    _ => vec![item(64); 1_000],
                };
                crypto
                    .batch_encrypt(tenant.request(v1::BatchEncryptRequest { items }))
                    .await
                    .map(drop)
            }
            Searches => {
                let search =
                    v1::ListKeysRequest { text: "nowhere".to_owned(), ..Default::default() };
                keys.list_keys(tenant.request(search)).await.map(drop)
            }
            LargeWatches | ManyWatches => {
                let count = if matches!(self.noise, LargeWatches) { 1_000 } else { 1 };
                let request = tenant.request(v1::WatchKeysRequest {
                    items: vec![self.owned.cached.clone(); count],
                });
                let mut checks =
                    watch_client::WatchClient::new(channel).watch_keys(request).await?.into_inner();
                while checks.message().await?.is_some() {
                    self.served.update(|served| served + 1);
                }
                Ok(())
            }
            RsaSignatures => {
                let item = v1::SignRequest {
                    key: "rsa".to_owned(),
                    message: vec![7; 64],
                    ..Default::default()
                };
                let items = vec![item; 4];
                crypto.batch_sign(tenant.request(v1::BatchSignRequest { items })).await.map(drop)
            }
            RsaKeys => {
                let key =
                    v1::CreateKeyRequest { algorithm: "rsa-4096".to_owned(), ..Default::default() };
                keys.create_key(tenant.request(key)).await.map(drop)
            }
            AuditSearches => {
                let search = v1::ListAuditRequest {
                    instance: "noisy".to_owned(),
                    action: "Decrypt".to_owned(),
                    ..Default::default()
                };
                audit_client::AuditClient::new(channel)
                    .list_audit(tenant.request(search))
                    .await
                    .map(drop)
            }
            ApprovalLists => {
                let list =
                    v1::ListApprovalsRequest { state: "open".to_owned(), ..Default::default() };
                approvals_client::ApprovalsClient::new(channel)
                    .list_approvals(tenant.request(list))
                    .await
                    .map(drop)
            }
        }
    }

    fn update(&self, slot: usize) -> v1::UpdateKeyRequest {
        let (key, number) = (self.owned.keys[slot].clone(), self.served.get());
        let (width, labels) = if matches!(self.noise, LargeChanges) { (8_000, 48) } else { (8, 0) };
        let set_labels = (0..labels)
            .map(|label| (format!("label-{label}"), format!("{number:0>256}")))
            .collect();
        v1::UpdateKeyRequest {
            key,
            description: Some(format!("{number:0>width$}")),
            set_labels,
            ..Default::default()
        }
    }
}
