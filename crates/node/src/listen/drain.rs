//! Signals client connections to drain and close, either because the node is stopping or because it was sealed and
//! connection buffers must be freed and zeroed.

use tokio::sync::watch;

/// The sender of the signal that drains and closes all client connections.
#[derive(Debug)]
pub struct DrainSignal {
    state: watch::Sender<DrainState>,
}

/// A connection's receiver for the drain signal.
#[derive(Clone, Debug)]
pub struct DrainReceiver {
    state: watch::Receiver<DrainState>,
    sealed_before: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct DrainState {
    stopping: bool,
    /// The number of times the node has been sealed.
    sealed: u64,
}

impl DrainSignal {
    /// Creates the sender, with no drain signalled yet.
    pub fn new() -> Self {
        Self { state: watch::Sender::new(DrainState::default()) }
    }

    /// Signals the currently open connections to close, because the node was sealed.
    pub fn sealed(&self) {
        self.state.send_modify(|state| state.sealed += 1);
    }

    /// Signals all connections to close, including future ones, because the node is stopping.
    pub fn stop(&self) {
        self.state.send_modify(|state| state.stopping = true);
    }

    /// Returns a receiver for the drain signal.
    pub fn drain(&self) -> DrainReceiver {
        DrainReceiver { state: self.state.subscribe(), sealed_before: 0 }
    }
}

impl DrainReceiver {
    /// Marks the connection as established, so that only seals from this point on close it.
    pub fn begin(&mut self) {
        self.sealed_before = self.state.borrow_and_update().sealed;
    }

    /// Waits until the node is stopping. Never completes if the [`DrainSignal`] was dropped.
    pub async fn stop(&mut self) {
        if self.state.wait_for(|state| state.stopping).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Waits until the node stops or is sealed. Never completes if the [`DrainSignal`] was dropped.
    pub async fn end(&mut self) {
        let before = self.sealed_before;
        let desired = self.state.wait_for(|state| state.stopping || state.sealed != before);
        if desired.await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    async fn ends(drain: &mut DrainReceiver) -> bool {
        timeout(Duration::from_millis(10), drain.end()).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_seal_ends_the_connections_that_were_open() {
        let drain_signal = DrainSignal::new();
        let mut first = drain_signal.drain();
        first.begin();
        assert!(!ends(&mut first).await);
        drain_signal.sealed();
        assert!(ends(&mut first).await);
        let mut second = drain_signal.drain();
        second.begin();
        assert!(!ends(&mut second).await, "it began after the seal");
    }

    #[tokio::test(start_paused = true)]
    async fn a_seal_does_not_stop_a_handshake_and_a_stop_does() {
        let drain_signal = DrainSignal::new();
        let mut shaking = drain_signal.drain();
        drain_signal.sealed();
        assert!(timeout(Duration::from_millis(10), shaking.stop()).await.is_err());
        drain_signal.stop();
        assert!(timeout(Duration::from_millis(10), shaking.stop()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn stopping_ends_all_connections() {
        let drain_signal = DrainSignal::new();
        let (mut open, mut late) = (drain_signal.drain(), drain_signal.drain());
        open.begin();
        drain_signal.stop();
        late.begin();
        assert!(ends(&mut open).await);
        assert!(ends(&mut late).await);
    }
}
