//! Client side of the peer transport: sends requests, log entries and snapshots to other members.

use super::connect::{
    CONNECT_TIMEOUT, PeerRevocationCheck, connect, failure, lost, not_sent, open,
};
use super::direct_connection::{
    BorrowedConnection, DirectConnectionPool, DirectDialer, is_barrier_request,
};
use super::multiplex::{InFlightRequest, MultiplexedStream};
use super::removal_notice::{self, REMOVAL_NOTICE};
use super::server::KnownPeerAddresses;
use super::tls::PeerTls;
use super::{frame, put_header, unframe};
use crate::local::LocalMember;
use crate::transport::messages::{
    self, InstallSnapshotResponse, MAX_FRAME_BYTES, PeerHeader, PeerRequest, PeerResponse,
    SnapshotHeaderFrame,
};
use crate::transport::{AppendResponseStream, PeerTarget, PeerTransport, TransportError};
use conclave_core::codec;
use conclave_core::ports::replica::BoxFuture;
use conclave_proto::peer::Frame;
use conclave_proto::peer::peer_client::PeerClient;
use conclave_storage::SnapshotFile;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use rustls::sign::CertifiedKey;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tonic::transport::Channel;
use uuid::Uuid;

/// How long a member may take to install a snapshot: a hundred million records, on a slow disk.
const SNAPSHOT_INSTALL_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Maximum bytes of snapshot data per frame.
const SNAPSHOT_CHUNK: usize = 256 * 1024;

/// Maximum addresses with cached connections. Only a peer that keeps announcing new addresses can reach it.
const MAX_PEER_TARGETS: usize = 512;

/// The transport over gRPC and mutual TLS. One connection for each member, kept open.
pub struct GrpcTransport {
    this: Weak<GrpcTransport>,
    node: Weak<LocalMember>,
    tls: PeerTls,
    addresses: KnownPeerAddresses,
    dialer: Arc<DirectDialer>,
    peers: Mutex<BTreeMap<PeerTarget, PeerConnections>>,
}

/// The outbound connections to one peer.
struct PeerConnections {
    channel: Channel,
    /// The multiplexed stream for small requests, opened on first use.
    multiplexed: Option<MultiplexedStream>,
    directs: DirectConnectionPool,
    revocation: Arc<PeerRevocationCheck>,
    /// This node's own certificate at the time the connection was created.
    own: Option<Arc<CertifiedKey>>,
}

impl PeerConnections {
    /// Returns whether to reconnect: the peer's certificate is revoked, or ours was replaced and may be revoked soon.
    fn is_outdated(&self, own: Option<&Arc<CertifiedKey>>) -> bool {
        self.revocation.refuses() || self.own.as_ref().map(Arc::as_ptr) != own.map(Arc::as_ptr)
    }
}

/// A gRPC client for a peer, the header that identifies this member, and the peer's revocation check.
type PeerCallContext = (PeerClient<Channel>, PeerHeader, Arc<PeerRevocationCheck>);

impl GrpcTransport {
    /// Creates the transport for `node`, usable while the node lives. Records the peers' IPs in `addresses`.
    pub(crate) fn new(
        node: &Arc<LocalMember>,
        tls: PeerTls,
        addresses: KnownPeerAddresses,
    ) -> Arc<Self> {
        let node = Arc::downgrade(node);
        let dialer = DirectDialer::new(node.clone(), &tls, addresses.clone());
        let peers = Mutex::default();
        Arc::new_cyclic(|this| Self { this: this.clone(), node, tls, addresses, dialer, peers })
    }

    fn client(&self, to: &PeerTarget) -> Result<PeerCallContext, TransportError> {
        let node = self.node()?;
        let mut peers = self.peers.lock();
        let peer = self.peer(&mut peers, to, &node)?;
        Ok((client(peer.channel.clone()), node.header(to.member), peer.revocation.clone()))
    }

    /// Borrows this thread's direct connection to the peer, if one is ready, along with the request header.
    fn direct(&self, to: &PeerTarget) -> Option<(BorrowedConnection, PeerHeader)> {
        let node = self.node().ok()?;
        let mut peers = self.peers.lock();
        let direct = self.peer(&mut peers, to, &node).ok()?.directs.borrow(to, &self.dialer)?;
        Some((direct, node.header(to.member)))
    }

    fn call_short(
        &self,
        to: &PeerTarget,
        request: &PeerRequest,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<PeerResponse, TransportError>> {
        let pending = self.ask(to, codec::encode(request));
        Box::pin(async move { unframe(&pending?.answer(timeout).await?).map_err(failure) })
    }

    /// Sends a request on the multiplexed stream, opening a new stream if the previous one has closed.
    fn ask(&self, to: &PeerTarget, body: Vec<u8>) -> Result<InFlightRequest, TransportError> {
        let node = self.node()?;
        let mut peers = self.peers.lock();
        let peer = self.peer(&mut peers, to, &node)?;
        if let Some(pending) =
            peer.multiplexed.as_ref().and_then(|multiplexed| multiplexed.ask(body.clone()))
        {
            return Ok(pending);
        }
        let _entered = node.runtime.enter();
        let header = node.header(to.member);
        let open = |letters| with_header(letters, &header);
        let multiplexed =
            peer.multiplexed.insert(MultiplexedStream::open(client(peer.channel.clone()), open));
        multiplexed.ask(body).ok_or_else(|| lost("the stream has ended"))
    }

    /// Returns the connection to a peer, creating it on the Raft thread's runtime whichever thread calls.
    fn peer<'p>(
        &self,
        peers: &'p mut BTreeMap<PeerTarget, PeerConnections>,
        to: &PeerTarget,
        node: &LocalMember,
    ) -> Result<&'p mut PeerConnections, TransportError> {
        let own = self.tls.own();
        if peers.get(to).is_none_or(|peer| peer.is_outdated(own.as_ref())) {
            let _entered = node.runtime.enter();
            let cluster = node.config.cluster_name.clone();
            let revocation = Arc::new(PeerRevocationCheck::new(self.node.clone()));
            let (tls, addresses) = (self.tls.clone(), &self.addresses);
            let channel = open(to.clone(), cluster, tls, addresses, revocation.clone())?;
            let directs = DirectConnectionPool::default();
            if peers.len() >= MAX_PEER_TARGETS {
                peers.clear();
            }
            peers.insert(
                to.clone(),
                PeerConnections { channel, multiplexed: None, directs, revocation, own },
            );
        }
        peers.get_mut(to).ok_or_else(|| not_sent("the node is stopping"))
    }

    fn node(&self) -> Result<Arc<LocalMember>, TransportError> {
        self.node.upgrade().ok_or_else(|| not_sent("the node is stopping"))
    }
}

pub(super) fn client(channel: Channel) -> PeerClient<Channel> {
    PeerClient::new(channel)
        .max_decoding_message_size(MAX_FRAME_BYTES)
        .max_encoding_message_size(MAX_FRAME_BYTES)
}

/// Returns whether the request is frequent and has a small response, and so needs no gRPC call of its own.
fn is_short(request: &PeerRequest) -> bool {
    is_barrier_request(request) || matches!(request, PeerRequest::Propose(_))
}

impl PeerTransport for GrpcTransport {
    fn call(
        &self,
        to: PeerTarget,
        request: PeerRequest,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<PeerResponse, TransportError>> {
        if is_barrier_request(&request)
            && let Some((direct, header)) = self.direct(&to)
        {
            let (this, pending) =
                (self.this.clone(), messages::PeerRequestWithHeader { header, request });
            let asked = async move {
                if let Ok(answer) = direct.ask(&pending).await {
                    return Ok(answer);
                }
                // The peer may have restarted or closed the connection. The request is safe to retry.
                let this = this.upgrade().ok_or_else(|| not_sent("the node is stopping"))?;
                this.call_short(&to, &pending.request, timeout).await
            };
            let asked = tokio::time::timeout(timeout, asked);
            return Box::pin(async move {
                asked.await.map_err(|_| lost("timed out waiting for a response"))?
            });
        }
        if is_short(&request) {
            return self.call_short(&to, &request, timeout);
        }
        let client = self.client(&to);
        Box::pin(async move {
            let (mut client, header, _) = client?;
            let asked = client.call(with_header(frame(&request), &header));
            let answer = tokio::time::timeout(timeout, asked)
                .await
                .map_err(|_| TransportError::Lost("timed out waiting for a response".to_owned()))?
                .map_err(failure)?;
            unframe(&answer.get_ref().body).map_err(failure)
        })
    }

    fn append(
        &self,
        to: PeerTarget,
        requests: BoxStream<'static, Vec<u8>>,
        idle: Duration,
    ) -> BoxFuture<'static, Result<AppendResponseStream, TransportError>> {
        let client = self.client(&to);
        Box::pin(async move {
            let (client, header, revocation) = client?;
            // Stop sending entries once the peer's certificate is revoked: it may have been stolen.
            let is_trusted = move |_: &Vec<u8>| std::future::ready(!revocation.refuses());
            let requests = requests.take_while(is_trusted).boxed();
            open_append(client, header, requests, idle).await
        })
    }

    fn snapshot(
        &self,
        to: PeerTarget,
        head: SnapshotHeaderFrame,
        file: SnapshotFile,
        idle: Duration,
    ) -> BoxFuture<'static, Result<InstallSnapshotResponse, TransportError>> {
        let client = self.client(&to);
        Box::pin(async move {
            let (mut client, header, _) = client?;
            let (moved, mut progress) = tokio::sync::watch::channel(0u64);
            let first = stream::once(std::future::ready(frame(&head)));
            let frames = first.chain(chunks(file, moved));
            let sending = client.snapshot(with_header(frames, &header));
            tokio::pin!(sending);
            loop {
                tokio::select! {
                    biased;
                    sent = &mut sending => {
                        let answer = sent.map_err(failure)?;
                        return snapshot_answer(&answer.get_ref().body);
                    }
                    moved = tokio::time::timeout(idle, progress.changed()) => match moved {
                        Ok(Ok(())) => {}
                        // All bytes are sent. The peer now builds its state file, which takes time proportional to the
                        // number of records. If the peer dies or hangs, the connection fails.
                        Ok(Err(_)) => {
                            let sent = tokio::time::timeout(SNAPSHOT_INSTALL_TIMEOUT, &mut sending).await;
                            let sent = sent.map_err(|_| lost("timed out waiting for the peer to confirm the \
                                 snapshot"))?;
                            return snapshot_answer(&sent.map_err(failure)?.get_ref().body);
                        }
                        Err(_) => return Err(lost("the snapshot transfer has stalled")),
                    },
                }
            }
        })
    }

    fn removal_notice(&self, to: PeerTarget) -> BoxFuture<'static, Option<Uuid>> {
        let (node, addresses) = (self.node.clone(), self.addresses.clone());
        let tls = self.tls.with_protocol(REMOVAL_NOTICE);
        let asked = async move {
            let cluster = node.upgrade()?.config.cluster_name.clone();
            let revocation = PeerRevocationCheck::new(node);
            let stream = connect(&to, &cluster, tls, &addresses, &revocation).await.ok()?;
            removal_notice::receive(stream).await
        };
        Box::pin(async move { tokio::time::timeout(CONNECT_TIMEOUT, asked).await.ok()? })
    }
}

/// Wraps encoded append requests in frames, and counts the requests that await a response.
struct AppendFrameStream {
    requests: BoxStream<'static, Vec<u8>>,
    outstanding: Arc<AtomicUsize>,
}

impl Stream for AppendFrameStream {
    type Item = Frame;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Frame>> {
        let body = ready!(self.requests.poll_next_unpin(context));
        Poll::Ready(body.map(|body| {
            self.outstanding.fetch_add(1, Ordering::AcqRel);
            Frame { body }
        }))
    }
}

async fn open_append(
    mut client: PeerClient<Channel>,
    header: PeerHeader,
    requests: BoxStream<'static, Vec<u8>>,
    idle: Duration,
) -> Result<AppendResponseStream, TransportError> {
    let outstanding = Arc::new(AtomicUsize::new(0));
    let frames = AppendFrameStream { requests, outstanding: outstanding.clone() };
    let opening = client.append(with_header(frames, &header));
    let opened = tokio::time::timeout(idle.max(CONNECT_TIMEOUT), opening)
        .await
        .map_err(|_| not_sent("timed out opening the stream"))?
        .map_err(failure)?;
    Ok(answers(opened.into_inner(), outstanding, idle))
}

fn snapshot_answer(body: &[u8]) -> Result<InstallSnapshotResponse, TransportError> {
    crate::adapter::codec::decode(body).map_err(|error| lost(&error.to_string()))
}

/// Streams a snapshot file in chunks. A read error ends the stream early, and the receiver rejects the incomplete snapshot.
fn chunks(
    file: SnapshotFile,
    moved: tokio::sync::watch::Sender<u64>,
) -> impl Stream<Item = Frame> + Send {
    stream::unfold((file, 0, moved), |(file, offset, moved)| async move {
        let reader = file.clone();
        // Read on a blocking thread, so that the Raft thread does not wait for the disk.
        let reading = move || reader.read_chunk(offset, SNAPSHOT_CHUNK);
        let body = match tokio::task::spawn_blocking(reading).await.ok()? {
            Ok(body) => body,
            Err(error) => {
                tracing::error!(%error, "a snapshot could not be read");
                return None;
            }
        };
        if body.is_empty() {
            return None;
        }
        let next = offset + body.len() as u64;
        moved.send_replace(next);
        Some((Frame { body }, (file, next, moved)))
    })
}

/// Returns the responses of an append stream. Fails if a response is outstanding for longer than `idle`.
fn answers(
    frames: tonic::Streaming<Frame>,
    outstanding: Arc<AtomicUsize>,
    idle: Duration,
) -> AppendResponseStream {
    let next = move |state: Option<(tonic::Streaming<Frame>, Arc<AtomicUsize>)>| async move {
        let (mut frames, outstanding) = state?;
        loop {
            let waited_for = outstanding.load(Ordering::Acquire) > 0;
            match tokio::time::timeout(idle, frames.message()).await {
                Ok(Ok(Some(answer))) => {
                    outstanding.fetch_sub(1, Ordering::AcqRel);
                    return Some((Ok(answer.body), Some((frames, outstanding))));
                }
                Ok(Ok(None)) => return None,
                Ok(Err(status)) => return Some((Err(failure(status)), None)),
                Err(_) if waited_for => {
                    return Some((Err(lost("timed out waiting for an append response")), None));
                }
                // No request is outstanding, so silence on the stream is not an error.
                Err(_) => {}
            }
        }
    };
    stream::unfold(Some((frames, outstanding)), next).boxed()
}

pub(super) fn with_header<T>(message: T, header: &PeerHeader) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    put_header(request.metadata_mut(), header);
    request
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_storage::{SnapshotStream, SnapshotTempDir, StateFile};
    use conclave_testkit::{FatalErrorRecorder, ManualClock, SimDisk};
    use std::sync::mpsc;

    /// Raft shares a thread with the transport, so reading a snapshot must not block that thread.
    #[tokio::test]
    async fn reading_a_snapshot_from_disk_blocks_no_other_task() {
        let disk = SimDisk::default();
        let clock = Arc::new(ManualClock::default());
        let fatal = FatalErrorRecorder::default().hook();
        let state = StateFile::open(Arc::new(disk.clone()), clock, fatal).unwrap();
        let store = SnapshotTempDir::open(Arc::new(disk.clone())).unwrap();
        let file = store.build(SnapshotStream::new(state.read(), Vec::new())).unwrap();
        let (hangs, hanging) = mpsc::channel();
        let (release, released) = mpsc::channel();
        let name = file.name().to_owned();
        let holder = std::thread::spawn(move || {
            let mut was_released = false;
            // Reads from the disk block until this closure returns.
            disk.tamper(&name, |_| {
                hangs.send(()).unwrap();
                was_released = released.recv_timeout(Duration::from_secs(5)).is_ok();
            });
            was_released
        });
        hanging.recv().unwrap();
        let mut chunks = std::pin::pin!(chunks(file, tokio::sync::watch::Sender::new(0)));
        let work_goes_on = async { release.send(()).unwrap() };
        let (chunk, ()) = tokio::join!(chunks.next(), work_goes_on);
        assert!(chunk.is_some());
        assert!(holder.join().unwrap(), "the thread of consensus waited for the disk");
    }
}
