//! Raises an alarm when a peer misbehaves. The node cannot tell a fault from a compromise, so an operator has to
//! investigate.

use super::PeerValidator;
use conclave_core::health::alarms::AlarmKind;
use std::time::Duration;
use tokio::time::Instant;

/// The `PeerSuspect` alarm is cleared this long after the last observed misbehaviour.
const ALARM_DURATION: Duration = Duration::from_secs(600);
/// A leader that stays in office but leaves a request unanswered for this long is reported as suspect.
const UNRESPONSIVE_LEADER_TIMEOUT: Duration = Duration::from_secs(3);

impl PeerValidator {
    /// Raises the `PeerSuspect` alarm because `node` did `what`. Repeats of the same message are logged only once.
    pub(crate) fn report_suspect(&self, node: u32, what: impl std::fmt::Display) {
        let text = format!("node {node} {what}");
        let before = self.last_misbehaviour.lock().replace((text.clone(), Instant::now()));
        if before.is_none_or(|(before, _)| before != text) {
            tracing::error!("{text}");
        }
        let next = format!(
            "check the log of node {node}; if the node is compromised, set refuse = [{node}] under [peer] in the \
             configuration of every other node, reload those nodes, and then run: conclave operator members remove \
             {node}"
        );
        self.local.raise_alarm(AlarmKind::PeerSuspect, text, &next);
    }

    /// Reports `leader` as suspect if it still leads and a request begun at `begun` has gone unanswered too long.
    pub(crate) fn report_unresponsive_leader(&self, leader: Option<u64>, begun: Instant) {
        let own = self.local.id();
        if let Some((id, node)) = self.local.leader()
            && Some(id) == leader
            && id != own
            && begun.elapsed() >= UNRESPONSIVE_LEADER_TIMEOUT
        {
            self.report_suspect(node.node_id, "is the leader but does not respond to requests");
        }
    }

    /// Clears the `PeerSuspect` alarm if no misbehaviour has been observed for a while.
    pub(crate) fn expire_suspect_alarm(&self) {
        let mut last = self.last_misbehaviour.lock();
        if last.as_ref().is_some_and(|(_, at)| at.elapsed() > ALARM_DURATION) {
            *last = None;
            self.local.deps.alarms.clear(AlarmKind::PeerSuspect);
        }
    }
}
