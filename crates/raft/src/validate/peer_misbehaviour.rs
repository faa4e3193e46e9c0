//! Raises an alarm when a peer misbehaves. The node cannot tell a fault from a compromise, so an operator has to
//! investigate.

use crate::node::RaftNodeState;
use conclave_core::health::alarms::AlarmKind;
use parking_lot::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// The `PeerSuspect` alarm is cleared this long after the last observed misbehaviour.
const ALARM_DURATION: Duration = Duration::from_secs(600);
/// A leader that stays in office but leaves a request unanswered for this long is reported as suspect.
const UNRESPONSIVE_LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// The description and time of the most recently observed peer misbehaviour.
#[derive(Default)]
pub(crate) struct LastPeerMisbehaviour(Mutex<Option<(String, Instant)>>);

impl LastPeerMisbehaviour {
    fn lock(&self) -> MutexGuard<'_, Option<(String, Instant)>> {
        self.0.lock()
    }
}

impl RaftNodeState {
    /// Raises the `PeerSuspect` alarm because `node` did `what`. Repeats of the same message are logged only once.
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

    /// Reports `leader` as suspect if it still leads and a request begun at `begun` has gone unanswered too long.
    pub(crate) fn report_unresponsive_leader(&self, leader: Option<u64>, begun: Instant) {
        let own = self.member_id().0;
        if let Some((id, node)) = self.leader()
            && Some(id) == leader
            && id != own
            && begun.elapsed() >= UNRESPONSIVE_LEADER_TIMEOUT
        {
            self.suspects(node.node_id, "leads, but does not answer requests");
        }
    }

    /// Clears the `PeerSuspect` alarm if no misbehaviour has been observed for a while.
    pub(crate) fn forget_suspicion(&self) {
        let mut last = self.suspicion.lock();
        if last.as_ref().is_some_and(|(_, at)| at.elapsed() > ALARM_DURATION) {
            *last = None;
            self.seams.alarms.clear(AlarmKind::PeerSuspect);
        }
    }
}
