//! The `HostCheckHook` RPC: reports the results of this node's host checks and the cluster's alarms.

use crate::call::CallContext;
use crate::error::ApiError;
use crate::limits::REPORT_TIMEOUT;
use crate::watch::ClusterHealth;
use conclave_core::alarms::AlarmKind;
use conclave_core::roles::Action;
use conclave_proto::v1;
use std::sync::Arc;

/// The severity of a diagnostic finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindingSeverity {
    /// The check passed.
    Ok,
    /// The node works, but the condition may lead to a failure.
    Warning,
    /// The check found a fault.
    Error,
}

/// The result of one diagnostic check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiagnosticFinding {
    /// The name of the check.
    pub what: &'static str,
    /// The severity of the result.
    pub level: FindingSeverity,
    /// A description of the result, as a sentence without a full stop.
    pub text: String,
    /// The suggested next step; empty if no action is needed.
    pub next: &'static str,
}

/// An optional callback that runs the node's host checks. It may block for a while.
#[derive(Clone, Default)]
pub struct HostCheckHook(pub Option<Arc<dyn Fn() -> Vec<DiagnosticFinding> + Send + Sync>>);

impl std::fmt::Debug for HostCheckHook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Diagnose")
    }
}

impl ClusterHealth {
    /// Returns the results of this node's host checks, and the cluster's alarms as this node sees them.
    pub(crate) async fn diagnose(
        &self,
        call: &CallContext,
    ) -> Result<v1::DiagnoseAnswer, ApiError> {
        // Authorize from local state without a read barrier: diagnosis is needed most when there is no quorum.
        self.gate.local().judge(call, Action::ManageMembers)?;
        let look = self.gate.config.diagnose.0.clone();
        let looked = tokio::task::spawn_blocking(move || look.map_or_else(Vec::new, |look| look()));
        let reports = self.reports(REPORT_TIMEOUT).await;
        let looked =
            looked.await.map_err(|_| ApiError::alarm("the look at the machine has ended"))?;
        let alarms = self.look(&reports).into_iter().map(|(node, alarm)| v1::Finding {
            what: alarm.kind.as_str().to_owned(),
            level: level_of(alarm.kind).into(),
            text: match node {
                0 => alarm.text,
                node => format!("node {node}: {}", alarm.text),
            },
            next: alarm.next,
        });
        let looked = looked.into_iter().map(|found| v1::Finding {
            what: found.what.to_owned(),
            level: match found.level {
                FindingSeverity::Ok => v1::FindingLevel::Ok,
                FindingSeverity::Warning => v1::FindingLevel::Warning,
                FindingSeverity::Error => v1::FindingLevel::Error,
            }
            .into(),
            text: found.text,
            next: found.next.to_owned(),
        });
        Ok(v1::DiagnoseAnswer {
            node: self.gate.config.node_id,
            findings: looked.chain(alarms).collect(),
        })
    }
}

/// Returns an alarm's severity: `Error` if it reduces the service of the node or cluster, otherwise `Warning`.
fn level_of(kind: AlarmKind) -> v1::FindingLevel {
    match kind {
        AlarmKind::AuditBlocked
        | AlarmKind::AuditChanged
        | AlarmKind::CertificateExpired
        | AlarmKind::DiskFull
        | AlarmKind::DiskHangs
        | AlarmKind::NodeUnreachable
        | AlarmKind::NodeSealed
        | AlarmKind::OldData
        | AlarmKind::TimeHeld => v1::FindingLevel::Error,
        AlarmKind::BackupFails
        | AlarmKind::BackupMissing
        | AlarmKind::CertificateExpires
        | AlarmKind::ClockDiffers
        | AlarmKind::DiskNearlyFull
        | AlarmKind::DiskSlow
        | AlarmKind::NodeLags
        | AlarmKind::NoticesStuck
        | AlarmKind::PeerSuspect
        | AlarmKind::PolicyUnsatisfiable
        | AlarmKind::Recovery
        | AlarmKind::RenewalStuck
        | AlarmKind::RestoreUnconfirmed
        | AlarmKind::ShareUnproven
        | AlarmKind::SinkStuck => v1::FindingLevel::Warning,
    }
}

#[cfg(test)]
mod tests;
