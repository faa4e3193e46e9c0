//! Follows one `WatchKeys` stream as the SDKs do, and records each item of each check as a probe.

use std::any::Any;
use std::time::Duration;

use conclave_proto::v1::watch_client::WatchClient;
use conclave_proto::{rpc, v1};
use conclave_testkit::trace::Micros;
use tokio::time::{Instant, sleep_until};
use tonic::Streaming;

use super::driver::FeatureClient;
use super::observer::{Observer, ProbeStart, outcome_of};
use crate::cluster::{Reply, ResponseFuture, reply};
use crate::feature_history::{OUTDATED, WITHDRAWN};
use crate::workload::REQUEST_TIMEOUT;
use crate::workload::api_client::SimApiClient;

/// The maximum cache age of the watched keys.
pub(super) const CACHE_AGE_S: u32 = 300;
/// How long a stream stays open during the faults: long enough for a change that has to wait for an election.
const STREAM_TIME: Duration = Duration::from_secs(5);
/// The time within which a healthy node must check again, because clients are promised to stop within it.
const RECHECK_TIME: Duration = Duration::from_secs(2);
/// A node reports the time of a check as the difference of two readings in whole milliseconds.
const ROUNDING: Micros = 2_000;

/// Returns whether the node has decided, which it has once it has checked twice or withdrawn all items. `probe_of` takes the
/// position of an item, and whether an earlier check has withdrawn it.
pub(super) async fn follow<F: FeatureClient>(
    observer: &Observer<F>,
    caller: &SimApiClient,
    node: u32,
    items: Vec<v1::CachedUse>,
    probe_of: impl Fn(usize, bool) -> F::Probe,
) -> bool {
    let Some(life) = observer.cluster.life(node) else { return false };
    let mut withdrawn = vec![false; items.len()];
    let opened = observer.begin_probe(node);
    let mut stream = match open(caller, node, items).await {
        Reply::Answer(stream) => stream,
        failure => return observer.end_probe(opened, probe_of(0, false), failure.map(|_| "")),
    };

    let end = Instant::now() + if observer.going.is() { STREAM_TIME } else { RECHECK_TIME };
    let mut ages_s = Vec::new();
    let mut checks = 0;
    while checks < 2 || observer.going.is() {
        // Reading the stream runs the node's code, which must stop when the node does.
        let message = tokio::select! {
            biased;
            () = life.alive.ended() => break,
            () = sleep_until(end) => break,
            message = stream.message() => message,
        };
        let check = match message {
            Ok(Some(check)) => check,
            Ok(None) => break,
            Err(status) => {
                return observer.end_probe(opened, probe_of(0, withdrawn[0]), reply(Err(status)));
            }
        };

        // A check dates from the opening of the stream, plus the time that the node reports.
        let checked_after = (Micros::from(check.checked_after_ms) * 1_000).saturating_sub(ROUNDING);
        let start = ProbeStart { invoked: opened.invoked + checked_after, ..opened };
        if !check.unchanged {
            ages_s = check.max_cache_age_s;
        }

        for (position, was_withdrawn) in withdrawn.iter_mut().enumerate() {
            let age_s = ages_s.get(position).copied();
            let outcome = match age_s {
                Some(0) if check.outdated.contains(&(position as u32)) => OUTDATED,
                Some(0) => WITHDRAWN,
                _ => outcome_of(age_s == Some(CACHE_AGE_S)),
            };
            observer.end_probe(start, probe_of(position, *was_withdrawn), Reply::Answer(outcome));
            *was_withdrawn |= age_s == Some(0);
        }
        checks += 1;
    }
    checks >= 2 || !withdrawn.contains(&false)
}

async fn open(
    caller: &SimApiClient,
    node: u32,
    items: Vec<v1::CachedUse>,
) -> Reply<Streaming<v1::WatchKeysAnswer>> {
    let mut request = caller.request(v1::WatchKeysRequest { items });
    // The node would end the stream at the deadline of an ordinary call.
    request.metadata_mut().remove("grpc-timeout");

    let watch = |routes| -> ResponseFuture {
        Box::pin(async move {
            let response = WatchClient::new(routes).watch_keys(request).await?;
            Ok(response.map(|stream| Box::new(stream) as Box<dyn Any + Send>))
        })
    };
    let cluster = caller.cluster();
    let opened = cluster.call(node, REQUEST_TIMEOUT, Box::new(watch)).await;
    cluster.count_call(rpc::WATCH_KEYS_PATH, matches!(opened, Reply::Answer(_)));
    opened.map(|stream| *stream.downcast().expect("the stream of this call"))
}
