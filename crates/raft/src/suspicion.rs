//! Another member does what an honest and healthy one does not. Nothing here can tell a fault from a thief, so people
//! hear of it.

use crate::node::Inner;
use conclave_core::alarms::AlarmKind;
use parking_lot::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// An alarm lasts this long after the last sign.
const LASTS: Duration = Duration::from_secs(600);
/// A leader that is there, and lets somebody wait for so long, does not want to decide anything, or cannot.
const PATIENCE: Duration = Duration::from_secs(3);

/// What was noticed last, and when.
#[derive(Default)]
pub(crate) struct Suspicion(Mutex<Option<(String, Instant)>>);

impl Suspicion {
    fn lock(&self) -> MutexGuard<'_, Option<(String, Instant)>> {
        self.0.lock()
    }
}

impl Inner {
    /// Node `node` has done `what`. Logged once, however often it does so.
    pub(crate) fn suspects(&self, node: u32, what: impl std::fmt::Display) {
        let text = format!("node {node} {what}");
        let before = self.suspicion.lock().replace((text.clone(), Instant::now()));
        if before.is_none_or(|(before, _)| before != text) {
            tracing::error!("{text}");
        }
        let next = format!(
            "read the log of node {node}; if somebody has taken it over, write refuse = [{node}] under [peer] in the \
             configuration of every other node, reload these, and then: conclave operator members remove {node}"
        );
        self.seams.alarms.raise(AlarmKind::PeerSuspect, text, next, self.seams.clock.wall_ms());
    }

    /// What was asked of `leader` has had no answer since `begun`.
    pub(crate) fn is_left_waiting(&self, leader: Option<u64>, begun: Instant) {
        let own = self.member_id().0;
        if let Some((id, node)) = self.leader()
            && Some(id) == leader
            && id != own
            && begun.elapsed() >= PATIENCE
        {
            self.suspects(node.node_id, "leads, but does not answer requests");
        }
    }

    /// Ends the alarm when there was no sign for a while.
    pub(crate) fn forget_suspicion(&self) {
        let mut last = self.suspicion.lock();
        if last.as_ref().is_some_and(|(_, at)| at.elapsed() > LASTS) {
            *last = None;
            self.seams.alarms.clear(AlarmKind::PeerSuspect);
        }
    }
}
