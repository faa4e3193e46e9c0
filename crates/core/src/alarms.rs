//! Alarms: what is wrong with a node so that a person should look after it, and what to do.
//!
//! There is one list, `cluster.alarms` of a status. Any part of a node feeds it: it gets the node's
//! [`Alarms`], raises an alarm when it finds something, and clears it when it is over. The node's report
//! carries the alarms to all nodes; each shows them in its status and logs them. A new kind needs a name
//! here and a line in `docs/operations.md`.

use minicbor::{Decode, Encode};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::time::Duration;

/// How far clocks may differ before it is an alarm: synchronised ones are within milliseconds, and the reports that are
/// compared may be two seconds apart.
pub const CLOCK_DIFFERENCE: Duration = Duration::from_secs(5);

/// What an alarm is about. New kinds come last. Nodes of an earlier release cannot read the report of a node that
/// raises one, and show it as unreachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum AlarmKind {
    /// The certificate of the node has expired.
    #[n(0)]
    CertificateExpired,
    /// The certificate of the node expires soon.
    #[n(1)]
    CertificateExpires,
    /// The disk takes long to make the log durable.
    #[n(2)]
    DiskSlow,
    /// The file system of the data directory is nearly full.
    #[n(3)]
    DiskNearlyFull,
    /// The node does not answer.
    #[n(4)]
    NodeUnreachable,
    /// The node is sealed while others serve.
    #[n(5)]
    NodeSealed,
    /// The node does not keep up with the others.
    #[n(6)]
    NodeLags,
    /// The clock of the node differs from those of the others.
    #[n(7)]
    ClockDiffers,
    /// The disk does not finish a write.
    #[n(8)]
    DiskHangs,
    /// There is no room for writes.
    #[n(9)]
    DiskFull,
    /// Cluster time does not follow the clocks of most nodes. No node reports it: it is in the state.
    #[n(10)]
    TimeHeld,
    /// Another node has seen more of the node than that knows itself: it does not take part.
    #[n(11)]
    OldData,
    /// Another node does what an honest and healthy one does not.
    #[n(12)]
    PeerSuspect,
    /// The node cannot write the backups that it is to make by itself.
    #[n(13)]
    BackupFails,
    /// The node cannot write its audit records.
    #[n(14)]
    AuditBlocked,
    /// A file of audit records is gone or has changed.
    #[n(15)]
    AuditChanged,
    /// Audit records cannot be sent to where they are to go.
    #[n(16)]
    SinkStuck,
    /// Somebody cannot be told of events. No node reports it: it is in the state.
    #[n(17)]
    NoticesStuck,
    /// Nobody has shown a share for half a year. No node reports it: it is in the state.
    #[n(18)]
    ShareUnproven,
    /// The public delay of a recovery runs. No node reports it: it is in the state.
    #[n(19)]
    Recovery,
    /// The move to a new wrapping key makes no progress. No node reports it: it is in the state.
    #[n(20)]
    RenewalStuck,
    /// An approval policy has too few approvers. No node reports it: it is in the state.
    #[n(21)]
    PolicyUnsatisfiable,
    /// A restore holds deletions until it is confirmed. No node reports it: it is in the state.
    #[n(22)]
    RestoreUnconfirmed,
    /// The cluster has keys and no recent backup. No node reports it: it follows from the state and all reports.
    #[n(23)]
    BackupMissing,
}

impl AlarmKind {
    /// The name, as it stands on the wire.
    pub const fn as_str(self) -> &'static str {
        match self {
            AlarmKind::CertificateExpired => "certificate_expired",
            AlarmKind::CertificateExpires => "certificate_expires",
            AlarmKind::DiskSlow => "disk_slow",
            AlarmKind::DiskNearlyFull => "disk_nearly_full",
            AlarmKind::NodeUnreachable => "node_unreachable",
            AlarmKind::NodeSealed => "node_sealed",
            AlarmKind::NodeLags => "node_lags",
            AlarmKind::ClockDiffers => "clock_differs",
            AlarmKind::DiskHangs => "disk_hangs",
            AlarmKind::DiskFull => "disk_full",
            AlarmKind::TimeHeld => "time_held",
            AlarmKind::OldData => "old_data",
            AlarmKind::PeerSuspect => "peer_suspect",
            AlarmKind::BackupFails => "backup_fails",
            AlarmKind::AuditBlocked => "audit_blocked",
            AlarmKind::AuditChanged => "audit_changed",
            AlarmKind::SinkStuck => "sink_stuck",
            AlarmKind::NoticesStuck => "notices_stuck",
            AlarmKind::ShareUnproven => "share_unproven",
            AlarmKind::Recovery => "recovery",
            AlarmKind::RenewalStuck => "renewal_stuck",
            AlarmKind::PolicyUnsatisfiable => "policy_unsatisfiable",
            AlarmKind::RestoreUnconfirmed => "restore_unconfirmed",
            AlarmKind::BackupMissing => "backup_missing",
        }
    }
}

/// Something that is wrong with one node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Alarm {
    /// What it is about.
    #[n(0)]
    pub kind: AlarmKind,
    /// When it was found, in milliseconds since the Unix epoch.
    #[n(1)]
    pub since_ms: u64,
    /// What is wrong, as a sentence about "the node" without a full stop.
    #[n(2)]
    pub text: String,
    /// What to do.
    #[n(3)]
    pub next: String,
}

/// The alarms that a node raises about itself; at most one of each kind.
#[derive(Debug, Default)]
pub struct Alarms(Mutex<BTreeMap<AlarmKind, Alarm>>);

impl Alarms {
    /// Something is wrong. If it was before, only the words change.
    pub fn raise(
        &self,
        kind: AlarmKind,
        text: impl Into<String>,
        next: impl Into<String>,
        now_ms: u64,
    ) {
        let mut alarms = self.lock();
        let since_ms = alarms.get(&kind).map_or(now_ms, |alarm| alarm.since_ms);
        alarms.insert(kind, Alarm { kind, since_ms, text: text.into(), next: next.into() });
    }

    /// It is over.
    pub fn clear(&self, kind: AlarmKind) {
        self.lock().remove(&kind);
    }

    /// What is wrong now.
    pub fn list(&self) -> Vec<Alarm> {
        self.lock().values().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<AlarmKind, Alarm>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_lasts_from_its_first_raising_until_it_is_cleared() {
        let alarms = Alarms::default();
        let list = || alarms.list().into_iter().map(|a| (a.kind, a.since_ms, a.text)).collect();
        let shown = |kind, since, text: &str| (kind, since, text.to_owned());
        alarms.raise(AlarmKind::DiskSlow, "slow", "look", 5);
        alarms.raise(AlarmKind::CertificateExpires, "soon", "renew", 6);
        alarms.raise(AlarmKind::DiskSlow, "slower", "look", 7);
        let expected = [
            shown(AlarmKind::CertificateExpires, 6, "soon"),
            shown(AlarmKind::DiskSlow, 5, "slower"),
        ];
        assert_eq!(Vec::from(expected), {
            let all: Vec<_> = list();
            all
        });
        alarms.clear(AlarmKind::DiskSlow);
        alarms.raise(AlarmKind::DiskSlow, "again", "look", 9);
        assert_eq!(alarms.list()[1].since_ms, 9);
    }
}
