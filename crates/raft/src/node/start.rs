//! Runs a member on a dedicated thread. Raft and the peer connections share one single-threaded runtime, so that
//! handling a message needs no cross-thread wakeup.

use super::RaftNode;
use crate::config::{RaftConfig, RaftDependencies};
use crate::error::MemberOpenError;
use crate::transport::grpc::{self, GrpcTransport, PeerTls};
use crate::transport::isolated::IsolatedTransport;
use futures::future::Either;
use std::io;
use std::sync::Arc;
use tokio::sync::oneshot;

/// A running member and its thread.
pub struct RunningNode {
    node: RaftNode,
    stop: oneshot::Sender<oneshot::Sender<io::Result<()>>>,
    thread: std::thread::JoinHandle<()>,
    runtime: tokio::runtime::Handle,
}

impl RunningNode {
    /// Opens the data directory and starts the member on a dedicated thread. Returns once the log is loaded and peers
    /// can connect, without waiting for a quorum.
    ///
    /// `listener` must be bound to the peer address. Without one, the member neither accepts nor contacts peers.
    ///
    /// # Errors
    /// See [`MemberOpenError`]. Later failures stop the process through the fatal hook.
    pub fn start(
        config: RaftConfig,
        deps: RaftDependencies,
        tls: PeerTls,
        listener: Option<std::net::TcpListener>,
    ) -> Result<Self, MemberOpenError> {
        let (opened, opening) = std::sync::mpsc::channel();
        let (stop, stopping) = oneshot::channel();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let thread = std::thread::Builder::new().name("raft".to_owned()).spawn(move || {
            runtime.block_on(live(config, deps, tls, listener, opened, stopping));
        })?;
        let node = opening.recv().map_err(|_| io::Error::other("the raft thread exited"))??;
        Ok(Self { node, stop, thread, runtime: handle })
    }

    /// The runtime of the member's thread.
    pub fn runtime(&self) -> &tokio::runtime::Handle {
        &self.runtime
    }

    /// Returns the handle to the running member.
    pub fn node(&self) -> &RaftNode {
        &self.node
    }

    /// Stops Raft, syncs the state and the log, and joins the thread.
    ///
    /// # Errors
    /// The state or the log could not be synced, or the thread had already exited or panicked.
    pub async fn shutdown(self) -> io::Result<()> {
        let gone = || io::Error::other("the raft thread exited unexpectedly");
        let (done, waiting) = oneshot::channel();
        self.stop.send(done).map_err(|_| gone())?;
        let stopped = waiting.await.map_err(|_| gone())?;
        self.thread.join().map_err(|_| io::Error::other("the raft thread panicked"))?;
        stopped
    }
}

async fn live(
    config: RaftConfig,
    deps: RaftDependencies,
    tls: PeerTls,
    listener: Option<std::net::TcpListener>,
    opened: std::sync::mpsc::Sender<Result<RaftNode, MemberOpenError>>,
    stopping: oneshot::Receiver<oneshot::Sender<io::Result<()>>>,
) {
    let cluster = config.cluster_name.clone();
    let fatal = deps.fatal.clone();
    let started = async {
        let listener = listener.map(|listener| {
            listener.set_nonblocking(true)?;
            tokio::net::TcpListener::from_std(listener)
        });
        Ok::<_, MemberOpenError>((listener.transpose()?, RaftNode::open(config, deps).await?))
    };
    // `RunningNode::start` waits for exactly one message on `opened`.
    let (listener, node) = match started.await {
        Ok(started) => started,
        Err(error) => {
            let _ = opened.send(Err(error));
            return;
        }
    };
    let handler = Arc::new(node.peer_handler());
    let addresses = grpc::KnownPeerAddresses::default();
    let serving = match listener {
        Some(listener) => {
            node.run(GrpcTransport::new(&node.inner.local, tls.clone(), addresses.clone()));
            Either::Left(grpc::serve(listener, tls, cluster, addresses, handler))
        }
        None => {
            node.run(Arc::new(IsolatedTransport));
            Either::Right(std::future::pending())
        }
    };

    let _ = opened.send(Ok(node.clone()));
    tokio::select! {
        served = serving => {
            let why = served.err().map_or("it exited unexpectedly".to_owned(), |error| error.to_string());
            fatal.raise(&format!("the peer listener has failed: {why}"));
        }
        asked = stopping => {
            if let Ok(done) = asked {
                let _ = done.send(node.shutdown().await);
            }
        }
    }
}
