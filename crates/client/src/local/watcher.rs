//! Keeps a `WatchKeys` stream open while the cache holds keys.
//!
//! The watcher has a thread and connections of its own. A cached encryption never yields, so a task in the application's
//! runtime might not run for as long as the application encrypts.

use std::cell::Cell;
use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_proto::codec::{self, UntypedCodec};
use conclave_proto::{rpc, v1};
use http::uri::PathAndQuery;
use prost::Message;
use tokio::time::{sleep, timeout};
use tonic::client::Grpc;
use tonic::codegen::Bytes;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status, Streaming};

use super::cache::{BranchKeyCache, WatchedUse, now_ms};
use crate::client::Client;
use crate::client::ClientState;
use crate::error_reason::Reason;
use crate::transport::attempt::{AttemptOutcome, classify};
use crate::transport::connection::TLS_FAILURE;
use crate::transport::credentials::Credentials;
use crate::transport::node::NodeEndpoint;
use crate::transport::retry::is_node_specific;

/// A node that has missed two checks is given up.
const SILENCE: Duration = Duration::from_millis(1_100);
/// After each round over all nodes that fails, a stream gets one more [`SILENCE`] to open, up to this many.
const MAX_PATIENCE: u32 = 2;
const REOPEN_PAUSE: Duration = Duration::from_millis(50);
const ROUND_PAUSE: Duration = Duration::from_millis(250);

/// Why a stream has failed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Failure {
    /// The node cannot tell whether the keys may be used.
    Unavailable,
    /// The node has too many streams or calls.
    Limited,
    /// Any node would refuse, for example because the credential was revoked.
    Refused,
}

struct Watcher {
    cache: Weak<BranchKeyCache>,
    client: Client,
    /// The application's client, whose credentials may need to be read again.
    parent: Weak<ClientState>,
    /// The number of failed rounds, which selects the first IP address of a host name to try.
    failed_rounds: Cell<usize>,
}

pub(super) fn spawn(client: &Client) -> std::io::Result<()> {
    let watcher = Watcher {
        cache: Arc::downgrade(&client.inner.branch_keys),
        client: client.detached(),
        parent: Arc::downgrade(&client.inner),
        failed_rounds: Cell::new(0),
    };
    watcher.client.prefer(client.order().next().unwrap_or(0));
    let (report, started) = std::sync::mpsc::channel();
    // The runtime is built on the new thread, because it must not be dropped inside another.
    std::thread::Builder::new().name("conclave-watch".to_owned()).spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        report.send(()).ok()?;
        runtime.block_on(watcher.run())
    })?;
    started.recv().map_err(std::io::Error::other)
}

impl Watcher {
    /// Runs until the cache is empty or dropped.
    async fn run(&self) -> Option<()> {
        let (nodes, mut failures, mut patience) = (&self.client.inner.nodes, Vec::new(), 1);
        loop {
            let (uses, credentials) = self.cache.upgrade()?.uses_to_watch()?;
            let (place, opened_ms) = (self.client.order().next()?, now_ms());
            let node = &nodes[place];
            let outcome =
                match timeout(SILENCE * patience, self.open(node, &uses, &credentials)).await {
                    Ok(Ok(stream)) => {
                        (failures, patience) = (Vec::new(), 1);
                        self.follow(node, stream, &uses, opened_ms).await
                    }
                    Ok(Err(failure)) => Err(failure),
                    Err(_) => Err(Failure::Unavailable),
                };
            let Err(failure) = outcome else {
                sleep(REOPEN_PAUSE).await;
                continue;
            };
            node.forget();
            self.client.prefer((place + 1) % nodes.len());
            failures.push(failure);
            if failure == Failure::Refused || failures.len() == nodes.len() {
                // A client that reaches the cluster keeps no key that it cannot watch.
                if failures.drain(..).any(|it| it != Failure::Unavailable) {
                    self.cache.upgrade()?.confirm(&uses, 0, &[]);
                }
                patience = MAX_PATIENCE.min(patience + 1);
                self.failed_rounds.update(|it| it + 1);
                sleep(ROUND_PAUSE).await;
            }
        }
    }

    async fn open(
        &self,
        node: &NodeEndpoint,
        uses: &[Arc<WatchedUse>],
        credentials: &Arc<Credentials>,
    ) -> Result<Streaming<Bytes>, Failure> {
        let tls = &credentials.tls.config;
        let wire = node.wire_from(tls, self.failed_rounds.get()).await.map_err(|why| {
            // The nodes may have another CA by now. New credentials invalidate the cache.
            if let Some(parent) = self.parent.upgrade().filter(|_| why.starts_with(TLS_FAILURE)) {
                parent.caller.credentials.renew(credentials);
            }
            Failure::Unavailable
        })?;
        let items = uses.iter().map(|it| it.item.clone()).collect();
        let mut request = Request::new(Bytes::from(v1::WatchKeysRequest { items }.encode_to_vec()));
        *request.metadata_mut() =
            MetadataMap::from_headers(self.client.inner.caller.headers(credentials, 0));
        let (mut grpc, path) = (
            Grpc::with_origin(wire.connection, wire.origin),
            PathAndQuery::from_static(rpc::WATCH_KEYS_PATH),
        );
        let response = grpc.server_streaming(request, path, UntypedCodec::default()).await;
        if let Err(status) = &response
            && std::error::Error::source(status).is_some()
            && tls.client_auth_cert_resolver.has_certs()
            && node.certificate_refusal(tls).await.is_some()
        {
            return Err(Failure::Refused);
        }
        Ok(response.map_err(|status| failure(node, &status))?.into_inner())
    }

    /// Applies the checks of a stream until it ends, or until it lacks a new use.
    async fn follow(
        &self,
        node: &NodeEndpoint,
        mut stream: Streaming<Bytes>,
        uses: &[Arc<WatchedUse>],
        opened_ms: u64,
    ) -> Result<(), Failure> {
        let mut is_first = true;
        loop {
            let message =
                timeout(SILENCE, stream.message()).await.map_err(|_| Failure::Unavailable)?;
            let check =
                message.and_then(|it| it.map(codec::decode::<v1::WatchKeysAnswer>).transpose());
            let (Some(check), Some(cache)) =
                (check.map_err(|status| failure(node, &status))?, self.cache.upgrade())
            else {
                return Ok(());
            };
            let checked_ms = now_ms().min(opened_ms + u64::from(check.checked_after_ms));
            // Waiting for the second check limits how often a client opens streams.
            if cache.confirm(uses, checked_ms, &check.max_cache_age_s) && !is_first {
                return Ok(());
            }
            is_first = false;
        }
    }
}

fn failure(node: &NodeEndpoint, status: &Status) -> Failure {
    match classify(node, status) {
        AttemptOutcome::Refused(error) if error.reason == Reason::RateLimited => Failure::Limited,
        AttemptOutcome::Refused(error) if !is_node_specific(&error.reason) => Failure::Refused,
        _ => Failure::Unavailable,
    }
}
