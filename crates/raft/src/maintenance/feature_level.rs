//! The feature level of the cluster, see [`conclave_core::feature_levels`]: the leader raises it once every member
//! supports a higher one.

use super::MaintenanceContext;
use crate::transport::messages::ProposalOutcome;
use conclave_core::machine::command::{Command, RaiseFeatureLevel};
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;

/// Timeout for a member to report the feature level that it supports.
const LEVEL_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// On a leader that supports a higher feature level, polls all members (learners too) and raises it if all do.
///
/// An unresponsive member may run an older release, so it blocks the raise. Before initialization a minority does not:
/// one node that is down, with no data to lose, must not leave a new cluster without signed commands.
pub(crate) async fn raise_feature_level(tasks: Arc<MaintenanceContext>) {
    let leads = tasks.local.is_leader();
    let level = tasks.local.applier.newest().feature_level();
    if !leads || tasks.local.config.feature_level <= level {
        return;
    }
    let members = tasks.local.members();
    let asked =
        members.iter().map(|member| tasks.status.report_of(member, None, LEVEL_REPORT_TIMEOUT));
    let reports = join_all(asked).await;
    let is_majority = reports.iter().flatten().count() * 2 > reports.len();
    let is_new = is_majority && !tasks.local.applier.newest().is_initialized();
    let levels = reports.into_iter().filter(|report| report.is_ok() || !is_new);
    let levels = levels.map(|report| Some(report.ok()?.feature_level.unwrap_or(1)));
    // `None` (no response) sorts below every level, so it blocks the raise.
    if let Some(supported) = levels.min().flatten().filter(|supported| *supported > level) {
        let raise = Command::RaiseFeatureLevel(RaiseFeatureLevel { level: supported });
        if let ProposalOutcome::Applied(_) = tasks.proposer.propose_internal(raise).await {
            tracing::info!(level = supported, "raised the feature level");
        }
    }
}
