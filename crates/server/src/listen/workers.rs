//! The threads that serve clients.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::JoinHandle;

use axum::Router;
use rustls::ServerConfig;
use tokio::runtime::{Builder, Handle};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::connection::{AcceptedConnection, ConnectionHandler};
use super::drain::{DrainReceiver, DrainSignal};
use super::memory_release::ReleaseSchedule;
use crate::limits::DRAIN_TIMEOUT;
use crate::process::allocator;

/// The worker threads that serve client connections, each with a single-threaded runtime.
pub struct ApiWorkerPool {
    queues: Vec<mpsc::UnboundedSender<AcceptedConnection>>,
    threads: Vec<JoinHandle<()>>,
    runtimes: Vec<(String, Handle)>,
    next: AtomicUsize,
    drain_signal: Arc<DrainSignal>,
}

impl ApiWorkerPool {
    /// Starts one thread per router, which serves that router over TLS until `hang_up` signals a stop.
    ///
    /// # Errors
    /// Fails if a thread or runtime cannot be started.
    pub fn start(
        tls: Arc<ServerConfig>,
        routers: Vec<Router>,
        drain_signal: Arc<DrainSignal>,
    ) -> io::Result<Self> {
        let next = AtomicUsize::new(0);
        let mut workers = Self {
            queues: Vec::new(),
            threads: Vec::new(),
            runtimes: Vec::new(),
            next,
            drain_signal,
        };
        for (number, router) in (1..).zip(routers) {
            let service = Arc::new(ConnectionHandler::new(tls.clone(), router));
            let runtime = Builder::new_current_thread().enable_all().build()?;
            let (queue, waiting) = mpsc::unbounded_channel();
            let work = work(waiting, service, workers.drain_signal.drain());
            let name = format!("api-{number}");
            workers.runtimes.push((name.clone(), runtime.handle().clone()));
            let thread =
                std::thread::Builder::new().name(name).spawn(move || runtime.block_on(work))?;
            workers.queues.push(queue);
            workers.threads.push(thread);
        }
        Ok(workers)
    }

    /// Passes a connection to the next worker in round-robin order.
    pub fn hand_over(&self, accepted: AcceptedConnection) {
        let turn = self.next.fetch_add(1, Ordering::Relaxed) % self.queues.len();
        if self.queues[turn].send(accepted).is_err() {
            tracing::error!(
                worker = turn + 1,
                "a worker thread has exited; closing the connection"
            );
        }
    }

    /// The runtime of each thread, with the thread's name.
    pub fn runtimes(&self) -> &[(String, Handle)] {
        &self.runtimes
    }

    /// Signals all connections to close and waits up to [`DRAIN_TIMEOUT`] for in-flight requests.
    pub async fn stop(self) {
        self.drain_signal.stop();
        drop(self.queues);
        let threads = self.threads;
        let joined = tokio::task::spawn_blocking(move || {
            threads.into_iter().map(JoinHandle::join).filter(Result::is_err).count()
        });
        match joined.await {
            Ok(0) => {}
            other => tracing::error!(?other, "a worker thread panicked"),
        }
    }
}

/// A worker's main loop: serves queued connections until the queue closes, then drains them.
async fn work(
    mut waiting: mpsc::UnboundedReceiver<AcceptedConnection>,
    service: Arc<ConnectionHandler>,
    drain: DrainReceiver,
) {
    let mut connections = JoinSet::new();
    let mut release = ReleaseSchedule::default();
    loop {
        tokio::select! {
            accepted = waiting.recv() => match accepted {
                Some(accepted) => {
                    connections.spawn(service.clone().serve(accepted, drain.clone()));
                }
                None => break,
            },
            Some(_) = connections.join_next() => release.connection_closed(),
            () = release.due() => allocator::release_free_memory(),
        }
    }
    let drained = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(DRAIN_TIMEOUT, drained).await.is_err() {
        tracing::warn!(
            open = connections.len(),
            "drain timed out; in-flight requests were aborted"
        );
    }
}
