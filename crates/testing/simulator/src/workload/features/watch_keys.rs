//! Watches a branch key on all nodes, while the Administrator withdraws its use in one way after another.

use std::any::Any;
use std::time::Duration;

use conclave_proto::v1::watch_client::WatchClient;
use conclave_proto::{rpc, v1};
use conclave_testkit::trace::Micros;
use tokio::time::{Instant, sleep_until};
use tonic::Streaming;

use super::CLIENT;
use super::driver::{Driver, FeatureClient};
use super::observer::{Observer, ProbeStart, outcome_of};
use crate::cluster::{Reply, ResponseFuture, reply};
use crate::feature_history::WatchedChange::{Rotate, SetBound, SetCaching, SetEnabled};
use crate::feature_history::{BranchKey, WITHDRAWN, WatchedChange, WatchedUse};
use crate::workload::REQUEST_TIMEOUT;
use crate::workload::api_client::SimApiClient;
use crate::workload::setup::{WorkloadSetup, bind, expect, unbind_on_key};

/// The name of the principal and of its key.
const WATCHER: &str = "feature-watched";
const ROLE: &str = "Reader";
const CACHE_AGE_S: u32 = 300;
/// How long a stream stays open during the faults: long enough for a change that has to wait for an election.
const STREAM_TIME: Duration = Duration::from_secs(5);
/// The time within which a healthy node must check again, because clients are promised to stop within it.
const RECHECK_TIME: Duration = Duration::from_secs(2);
/// A node reports the time of a check as the difference of two readings in whole milliseconds.
const ROUNDING: Micros = 2_000;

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

    /// Records each item of each check as a probe. The node has decided once it has checked twice or withdrawn all items.
    async fn probe(&self, observer: &Observer<Self>, node: u32, branch_key: BranchKey) -> bool {
        let Some(life) = observer.cluster.life(node) else { return false };
        let mut items =
            [true, false].map(|encrypts| WatchedUse { branch_key, encrypts, was_withdrawn: false });
        let opened = observer.begin_probe(node);
        let mut stream = match self.open(node, &items).await {
            Reply::Answer(stream) => stream,
            failure => return observer.end_probe(opened, items[0], failure.map(|_| "")),
        };

        let end = Instant::now() + if observer.going.is() { STREAM_TIME } else { RECHECK_TIME };
        let mut checks = 0;
        while checks < 2 || observer.going.is() {
            // Reading the stream runs the node's code, which must stop when the node does.
            let message = tokio::select! {
                biased;
                () = life.alive.ended() => break,
                () = sleep_until(end) => break,
                message = stream.message() => message,
            };
            match message {
                Ok(Some(check)) => record_check(observer, opened, &mut items, &check),
                Ok(None) => break,
                Err(status) => return observer.end_probe(opened, items[0], reply(Err(status))),
            }
            checks += 1;
        }
        checks >= 2 || items.iter().all(|item| item.was_withdrawn)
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

    async fn open(&self, node: u32, items: &[WatchedUse]) -> Reply<Streaming<v1::WatchKeysAnswer>> {
        let cached_use = |item: &WatchedUse| v1::CachedUse {
            key: WATCHER.to_owned(),
            key_id: self.key_id.clone(),
            version: item.branch_key.version,
            associated_data: Vec::new(),
            encrypts: item.encrypts,
            seal_generation: item.branch_key.seal_generation,
        };
        let items = items.iter().map(cached_use).collect();
        let mut request = self.watcher.request(v1::WatchKeysRequest { items });
        // The node would end the stream at the deadline of an ordinary call.
        request.metadata_mut().remove("grpc-timeout");

        let watch = |routes| -> ResponseFuture {
            Box::pin(async move {
                let response = WatchClient::new(routes).watch_keys(request).await?;
                Ok(response.map(|stream| Box::new(stream) as Box<dyn Any + Send>))
            })
        };
        let cluster = self.watcher.cluster();
        let opened = cluster.call(node, REQUEST_TIMEOUT, false, Box::new(watch)).await;
        cluster.count_call(rpc::WATCH_KEYS_PATH, matches!(opened, Reply::Answer(_)));
        opened.map(|stream| *stream.downcast().expect("the stream of this call"))
    }
}

/// Records a check, and dates it as the SDKs do: from the opening of the stream, plus the time that the node reports.
fn record_check(
    observer: &Observer<WatchingClient>,
    opened: ProbeStart,
    items: &mut [WatchedUse],
    check: &v1::WatchKeysAnswer,
) {
    let checked_after = (Micros::from(check.checked_after_ms) * 1_000).saturating_sub(ROUNDING);
    let start = ProbeStart { invoked: opened.invoked + checked_after, ..opened };

    for (position, item) in items.iter_mut().enumerate() {
        let outcome = match check.max_cache_age_s.get(position) {
            Some(0) => WITHDRAWN,
            age_s => outcome_of(age_s == Some(&CACHE_AGE_S)),
        };
        observer.end_probe(start, *item, Reply::Answer(outcome));
        item.was_withdrawn |= outcome == WITHDRAWN;
    }
}
