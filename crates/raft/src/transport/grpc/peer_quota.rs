//! Per-peer resource limits on connections, requests, buffered bytes and snapshots. They keep a compromised node from
//! exhausting the memory and disks of the others.

use crate::thread_slots::THREAD_SLOTS;
use crate::transport::messages::MAX_FRAME_BYTES;
use conclave_proto::MemoryBudget;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

/// Maximum gRPC connections per peer. A peer needs one, plus a second while it replaces the first.
const CONNECTIONS: usize = 8;
/// Maximum direct connections per peer: one per thread, and as many again while those are being replaced.
const DIRECT_CONNECTIONS: usize = 2 * THREAD_SLOTS;
/// Per-peer limit on bytes arriving or queued, and separately on bytes being processed: a few maximal frames.
const MAX_BYTES_PER_PEER: usize = 4 * MAX_FRAME_BYTES;
/// Minimum number of bytes charged for a request.
const MIN_REQUEST_BYTES: usize = 4 * 1_024;

/// The resource quotas of all connected peers, by node id.
#[derive(Clone, Default)]
pub(super) struct PeerQuotas(Arc<Mutex<BTreeMap<u32, Weak<PeerQuota>>>>);

impl PeerQuotas {
    /// Registers a connection from a peer. Returns `None` if the peer already has too many of this kind.
    pub(super) fn connect(&self, node: u32, is_direct: bool) -> Option<PeerConnectionPermit> {
        let mut all = self.0.lock();
        all.retain(|_, of_node| of_node.strong_count() > 0);
        let known = all.get(&node).and_then(Weak::upgrade);
        let allowance = known.unwrap_or_else(|| {
            let new = Arc::new(PeerQuota::default());
            all.insert(node, Arc::downgrade(&new));
            new
        });
        let kind = if is_direct { &allowance.direct_connections } else { &allowance.connections };
        let connection = kind.clone().try_acquire_owned().ok()?;
        Some(PeerConnectionPermit { allowance, _connection: Arc::new(connection) })
    }
}

/// One peer's remaining quota of connections, bytes and snapshot transfers.
pub(super) struct PeerQuota {
    connections: Arc<Semaphore>,
    direct_connections: Arc<Semaphore>,
    waiting: AtomicUsize,
    work: Arc<Semaphore>,
    states: Arc<Semaphore>,
}

impl Default for PeerQuota {
    fn default() -> Self {
        Self {
            connections: Arc::new(Semaphore::new(CONNECTIONS)),
            direct_connections: Arc::new(Semaphore::new(DIRECT_CONNECTIONS)),
            waiting: AtomicUsize::new(0),
            work: Arc::new(Semaphore::new(MAX_BYTES_PER_PEER)),
            states: Arc::new(Semaphore::new(1)),
        }
    }
}

/// A permit for one inbound peer connection, through which its requests are charged to the peer's quota.
#[derive(Clone)]
pub(super) struct PeerConnectionPermit {
    allowance: Arc<PeerQuota>,
    _connection: Arc<OwnedSemaphorePermit>,
}

impl PeerConnectionPermit {
    /// Waits until the peer's quota allows processing a request of `bytes`. Hold the permit while processing.
    ///
    /// # Errors
    /// The peer already has too many bytes queued.
    pub(super) async fn reserve(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Status> {
        let bytes = bytes.clamp(MIN_REQUEST_BYTES, MAX_BYTES_PER_PEER);
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
        let work = &self.allowance.work;
        if let Ok(begun) = work.clone().try_acquire_many_owned(permits) {
            return Ok(begun);
        }
        self.hold(bytes)?;
        let _waiting = QueuedBytesGuard(self, bytes);
        let begun = work.clone().acquire_many_owned(permits).await;
        begun.map_err(|_| Status::unavailable("the node is stopping"))
    }

    /// Acquires the peer's only permit for sending a snapshot. Hold the permit while receiving it.
    ///
    /// # Errors
    /// Another snapshot from this peer is already being received.
    pub(super) fn state(&self) -> Result<OwnedSemaphorePermit, Status> {
        let turn = self.allowance.states.clone().try_acquire_owned();
        turn.map_err(|_| {
            Status::resource_exhausted("a snapshot from the calling node is already being received")
        })
    }
}

impl MemoryBudget for PeerConnectionPermit {
    fn hold(&self, bytes: usize) -> Result<(), Status> {
        let before = self.allowance.waiting.fetch_add(bytes, Ordering::Relaxed);
        if before + bytes > MAX_BYTES_PER_PEER {
            self.release(bytes);
            return Err(Status::resource_exhausted("the calling node has too much data in flight"));
        }
        Ok(())
    }

    fn release(&self, bytes: usize) {
        self.allowance.waiting.fetch_sub(bytes, Ordering::Relaxed);
    }
}

struct QueuedBytesGuard<'a>(&'a PeerConnectionPermit, usize);

impl Drop for QueuedBytesGuard<'_> {
    fn drop(&mut self) {
        self.0.release(self.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn a_node_gets_no_more_than_its_share_and_others_get_theirs() {
        let all = PeerQuotas::default();
        let direct: Vec<_> = std::iter::from_fn(|| all.connect(3, true)).collect();
        assert_eq!(direct.len(), DIRECT_CONNECTIONS);
        let mut visits: Vec<_> = (0..CONNECTIONS).filter_map(|_| all.connect(3, false)).collect();
        assert!(visits.len() == CONNECTIONS && all.connect(3, false).is_none());
        let other = all.connect(2, false).unwrap();
        visits.pop();
        visits.push(all.connect(3, false).expect("one has ended"));

        let work: Vec<_> = (0..4)
            .map(|at| visits[at].reserve(MAX_FRAME_BYTES).now_or_never().unwrap().unwrap())
            .collect();
        // Further requests are queued, up to the byte limit.
        let mut waiting: Vec<_> =
            (0..4).map(|at| Box::pin(visits[at].reserve(MAX_FRAME_BYTES))).collect();
        assert!(waiting.iter_mut().all(|it| it.now_or_never().is_none()));
        assert!(visits[0].reserve(1).now_or_never().unwrap().is_err());
        assert!(other.reserve(MAX_FRAME_BYTES).now_or_never().unwrap().is_ok());
        drop(work);
        assert!(waiting.iter_mut().all(|it| it.now_or_never().unwrap().is_ok()));
        drop(waiting);

        let state = visits[0].state().unwrap();
        assert!(visits[1].state().is_err() && other.state().is_ok());
        drop(state);
        assert!(visits[1].state().is_ok());
    }
}
