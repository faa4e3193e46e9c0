//! Watches a branch key on all nodes, while the Administrator withdraws its use in one way after another.

use conclave_proto::v1;

use super::CLIENT;
use super::driver::{Driver, FeatureClient};
use super::observer::Observer;
use super::watch_stream::{CACHE_AGE_S, follow};
use crate::cluster::Reply;
use crate::feature_history::WatchedChange::{Rotate, SetBound, SetCaching, SetEnabled};
use crate::feature_history::{BranchKey, WatchedChange, WatchedUse};
use crate::workload::api_client::SimApiClient;
use crate::workload::setup::{WorkloadSetup, bind, expect, unbind_on_key};

/// The name of the principal and of its key.
const WATCHER: &str = "feature-watched";
const ROLE: &str = "Reader";

#[derive(Clone)]
pub(super) struct WatchingClient {
    admin: SimApiClient,
    watcher: SimApiClient,
    key_id: String,
}

impl FeatureClient for WatchingClient {
    const NAME: &'static str = "watches";
    type Change = WatchedChange;
    type Probe = WatchedUse;
    type Target = BranchKey;

    async fn round(&mut self, driver: &mut Driver<Self>) -> Option<()> {
        let generate = |node, _| {
            let key = WATCHER.to_owned();
            let request = v1::GenerateBranchKeyRequest { key, ..Default::default() };
            self.watcher.generate_branch_key(node, request)
        };
        let v1::BranchKeyAnswer { version, seal_generation, .. } =
            driver.request("GenerateBranchKey", generate).await?;
        driver.probe(self, &[BranchKey { version, seal_generation }]);

        let (withdrawal, reversal) = *driver.dice().pick(&[
            (SetEnabled(false), Some(SetEnabled(true))),
            (SetBound(false), Some(SetBound(true))),
            (SetCaching(false), Some(SetCaching(true))),
            (Rotate, None),
        ]);
        self.change(driver, withdrawal).await?;

        driver.pause().await?;
        match reversal {
            Some(reversal) => self.change(driver, reversal).await,
            None => driver.pause().await,
        }
    }

    async fn probe(&self, observer: &Observer<Self>, node: u32, branch_key: BranchKey) -> bool {
        let directions = [true, false];
        let items = directions.map(|encrypts| v1::CachedUse {
            key: WATCHER.to_owned(),
            key_id: self.key_id.clone(),
            version: branch_key.version,
            encrypts,
            seal_generation: branch_key.seal_generation,
            ..Default::default()
        });

        let probe_of = |position: usize, was_withdrawn| WatchedUse {
            branch_key,
            encrypts: directions[position],
            was_withdrawn,
        };
        follow(observer, &self.watcher, node, items.into(), probe_of).await
    }
}

impl WatchingClient {
    pub(super) async fn prepare(setup: &mut WorkloadSetup<'_>) -> WatchingClient {
        let watcher = setup.caller_without_role(CLIENT, WATCHER).await;
        let key_id = setup.key(WATCHER).await;
        let client = WatchingClient { admin: setup.admin.clone(), watcher, key_id };

        for change in [SetBound(true), SetCaching(true)] {
            expect(client.send(1, setup.request_id(), change).await);
        }
        client
    }

    async fn change(&self, driver: &mut Driver<Self>, change: WatchedChange) -> Option<()> {
        driver.change(change, |node, request_id| self.send(node, request_id, change)).await
    }

    async fn send(&self, node: u32, request_id: String, change: WatchedChange) -> Reply<()> {
        let admin = &self.admin;
        let key = WATCHER.to_owned();
        let on_key = v1::KeyRequest { request_id: request_id.clone(), key: key.clone() };
        match change {
            SetEnabled(true) => admin.enable_key(node, on_key).await.map(drop),
            SetEnabled(false) => admin.disable_key(node, on_key).await.map(drop),
            Rotate => admin.rotate_key(node, on_key).await.map(drop),
            SetBound(true) => {
                let scope = format!("key:{key}");
                let request = v1::BindRoleRequest { scope, ..bind(request_id, ROLE, WATCHER) };
                admin.bind_role(node, request).await.map(drop)
            }
            SetBound(false) => {
                let request = unbind_on_key(request_id, ROLE, WATCHER, &key);
                admin.unbind_role(node, request).await.map(drop)
            }
            SetCaching(allowed) => {
                let max_cache_age_s = if allowed { CACHE_AGE_S } else { 0 };
                let request = v1::SetCacheAgeRequest { request_id, key, max_cache_age_s };
                admin.set_cache_age(node, request).await.map(drop)
            }
        }
    }
}
