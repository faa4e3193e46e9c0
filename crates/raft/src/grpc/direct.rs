//! Direct connections: the two questions of a barrier round, without gRPC and without the thread of consensus.
//!
//! Each thread has its own connection to a member, over the same port and the same mutual TLS as everything else. It
//! carries one question at a time; beyond 16 threads, several share one.
//!
//! A frame is a length of two bytes, then a [`Question`] or an [`Answer`].
//!
//! It only saves time. While a thread has none, its questions go over gRPC; so they do to a member of an earlier release.

use super::connect::{CONNECT_TIMEOUT, Judge, connect};
use super::server::{Addresses, Visitor};
use super::tls::PeerTls;
use crate::lanes::{Lane, Lanes};
use crate::node::Inner;
use crate::transport::{Handler, Target};
use crate::wire::{Answer, Question, Request};
use conclave_core::codec::{self, Stored};
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::client::TlsStream;

/// By this name the two ends agree on a direct connection in the TLS handshake (ALPN).
pub const DIRECT: &[u8] = b"conclave-direct/1";

/// The longest frame: several times the longest question.
const FRAME_BYTES: usize = 1_024;
/// The member that is asked closes a connection when a question and its answer take this long to come.
const CLOSED_AFTER: Duration = Duration::from_secs(20);
/// A connection that was not used for this long is not used again: it may be closed before the question arrives.
const STALE_AFTER: Duration = Duration::from_secs(15);
/// A thread opens a connection to a member at most this often.
const OPENS_EVERY: Duration = Duration::from_secs(1);
/// How long it waits after a member of an earlier release has chosen HTTP/2.
const UPGRADE_TAKES: Duration = Duration::from_secs(60);

/// Whether a question may go over a direct connection.
pub(super) fn is_of_a_round(request: &Request) -> bool {
    matches!(request, Request::ReadIndex(_) | Request::Confirm(_))
}

/// What it takes to open a direct connection.
pub(super) struct Dialer {
    node: Weak<Inner>,
    tls: PeerTls,
    addresses: Addresses,
}

impl Dialer {
    pub(super) fn new(node: Weak<Inner>, tls: &PeerTls, addresses: Addresses) -> Arc<Dialer> {
        Arc::new(Dialer { node, tls: tls.with_protocol(DIRECT), addresses })
    }

    /// Puts a new connection into the slot. If the member is not there, gRPC tells why.
    async fn open(&self, to: &Target, slot: &Lane<Slot>) -> Option<()> {
        let cluster = self.node.upgrade()?.config.cluster_name.clone();
        let judge = Judge::new(self.node.clone());
        let connecting = connect(to, &cluster, self.tls.clone(), &self.addresses, &judge);
        let stream = timeout(CONNECT_TIMEOUT, connecting).await.ok()?.ok()?;
        let (mut slot, now) = (slot.lock(), Instant::now());
        if stream.get_ref().1.alpn_protocol() == Some(DIRECT) {
            slot.connection = Some(Connection { stream: Box::new(stream), judge, used: now });
        } else {
            slot.opens_from = Some(now + UPGRADE_TAKES);
        }
        Some(())
    }
}

/// The direct connections to one member.
#[derive(Default)]
pub(super) struct Directs(Lanes<Slot>);

#[derive(Default)]
struct Slot {
    /// `None` also while a question is under way.
    connection: Option<Connection>,
    /// No other one is opened before this.
    opens_from: Option<Instant>,
}

struct Connection {
    stream: Box<TlsStream<TcpStream>>,
    judge: Judge,
    used: Instant,
}

/// A connection for one question. It is closed if the question is not answered, since the answer could still come.
pub(super) struct Borrowed {
    connection: Connection,
    slot: Lane<Slot>,
}

impl Directs {
    /// The connection of this thread, if it is ready. If there is none, one is opened for the questions to come.
    pub(super) fn borrow(&self, to: &Target, dialer: &Arc<Dialer>) -> Option<Borrowed> {
        let (slot, now) = (self.0.own(), Instant::now());
        let mut own = slot.lock();
        let is_good = |it: &Connection| now < it.used + STALE_AFTER && !it.judge.refuses();
        if let Some(connection) = own.connection.take().filter(is_good) {
            own.opens_from = Some(now + OPENS_EVERY);
            let connection = Connection { used: now, ..connection };
            return Some(Borrowed { connection, slot: slot.clone() });
        }
        if own.opens_from <= Some(now) {
            own.opens_from = Some(now + OPENS_EVERY);
            let (slot, to, dialer) = (slot.clone(), to.clone(), dialer.clone());
            tokio::spawn(async move { dialer.open(&to, &slot).await });
        }
        None
    }
}

impl Borrowed {
    /// Asks, and gives the connection back.
    pub(super) async fn ask(mut self, question: &Question) -> io::Result<Answer> {
        send(&mut self.connection.stream, question).await?;
        let answer = receive(&mut self.connection.stream).await?;
        self.slot.lock().connection = Some(self.connection);
        Ok(answer)
    }
}

/// Answers questions until the other end goes, stays silent, or asks what it may not.
pub(super) async fn serve(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    from: Visitor,
    handler: Arc<dyn Handler>,
) {
    loop {
        let answered = timeout(CLOSED_AFTER, answer_one(&mut stream, &from, &handler)).await;
        if let Err(error) = answered.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            return tracing::debug!(%error, "a direct connection has ended");
        }
    }
}

async fn answer_one(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    from: &Visitor,
    handler: &Arc<dyn Handler>,
) -> io::Result<()> {
    let Question { header, request } = receive(stream).await?;
    let caller = from.caller(header, handler).map_err(io::Error::other)?;
    if !is_of_a_round(&request) {
        return Err(io::Error::other("the question is not one of a barrier round"));
    }
    let answer = handler.call(caller.header, request).await.map_err(io::Error::other)?;
    send(stream, &answer).await
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &impl Stored) -> io::Result<()> {
    let body = codec::encode(message);
    let length = u16::try_from(body.len()).map_err(io::Error::other)?;
    // One write, so that it is one packet.
    stream.write_all(&[&length.to_be_bytes()[..], &body].concat()).await?;
    stream.flush().await
}

async fn receive<T: Stored>(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<T> {
    let length = usize::from(stream.read_u16().await?);
    if length > FRAME_BYTES {
        return Err(io::Error::other(format!(
            "a frame has {length} bytes, allowed are {FRAME_BYTES}"
        )));
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    codec::decode(&body).map_err(io::Error::other)
}
