//! Polls the voters' clocks periodically, and acts on the results.

use super::MaintenanceContext;
use super::site_preference::SitePreference;
use crate::audit::anchors::AuditAnchorProposer;
use crate::membership::leadership_transfer::transfer_leadership;
use crate::status::clock_poll::ClockPollResult;
use crate::time::LEADER_POLL_INTERVAL;
use conclave_core::machine::command::{Command, SettleTime};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// How often a non-leader polls the voters' clocks, since it may become leader at any moment.
const FOLLOWER_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// How often to check whether a clock poll is due, until a majority has responded once.
const STARTUP_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Polls in a row that must show a fitter voter before a leadership transfer: nodes are unsealed one by one.
const POLLS_BEFORE_TRANSFER: u32 = 5;
/// Maximum delay before noted cluster time is persisted on an idle cluster, which has no log write to carry it.
const TIME_FLUSH_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// Polls the voters' clocks until the member stops. On the leader, also proposes audit anchors.
pub(crate) async fn run_clock_poller(tasks: Arc<MaintenanceContext>) {
    let mut asked: Option<Instant> = None;
    let mut preference = SitePreference::default();
    let (mut better, mut noted, mut anchors) = (0, Instant::now(), AuditAnchorProposer::default());
    while !tasks.local.is_stopping() {
        let leads = tasks.local.is_leader();
        if !leads {
            preference = SitePreference::default();
        }
        tasks.update_round_trip();
        let is_in_doubt = tasks.clock.estimate.is_in_doubt();
        let every =
            if leads || is_in_doubt { LEADER_POLL_INTERVAL } else { FOLLOWER_POLL_INTERVAL };
        if asked.is_none_or(|asked| asked.elapsed() >= every)
            && let Some(answers) = tasks.status.poll_clocks().await
        {
            asked = Some(Instant::now());
            answers.learn(&tasks.clock);
            tasks.clock.estimate.note(&tasks.local.log, &*tasks.local.deps.clock);
            if noted.elapsed() >= TIME_FLUSH_INTERVAL {
                noted = Instant::now();
                // Ignore the error: a log write failure already stops the node.
                let _ = tasks.local.log.write_meta(Vec::new()).await;
            }
            let (own, unfit) = (tasks.local.id(), answers.unfit());
            let is_less_fit =
                unfit.contains(&own) && answers.reports.keys().any(|it| !unfit.contains(it));
            tasks.membership.failover.is_less_fit.store(is_less_fit, Ordering::Relaxed);
            if leads {
                tasks.settle(&answers).await;
                anchors.write(&tasks.status, &tasks.proposer, &answers).await;
                if let Some(excluded) = preference.excluded_from_transfer(&tasks.local, &answers) {
                    tracing::info!("transferring leadership to the preferred site");
                    transfer_leadership(&tasks.local, &excluded, tasks.local.config.election).await;
                }
                better = if is_less_fit { better + 1 } else { 0 };
                if better >= POLLS_BEFORE_TRANSFER {
                    better = 0;
                    tracing::warn!(
                        "transferring leadership: this node is sealed or its clock is wrong"
                    );
                    let (local, patience) = (tasks.local.clone(), tasks.local.config.election);
                    tokio::spawn(
                        async move { transfer_leadership(&local, &unfit, patience).await },
                    );
                }
            }
        }
        match asked {
            Some(_) => tasks.local.next_check().await,
            None => tokio::time::sleep(STARTUP_CHECK_INTERVAL).await,
        }
    }
}

impl MaintenanceContext {
    /// Lets the timing of elections follow the round trips to the voters that have a site.
    fn update_round_trip(&self) {
        let desired = self.local.desired_members();
        let placed = self
            .local
            .voters()
            .into_iter()
            .map(|it| it.node_id)
            .filter(|id| desired.layout().site_of(*id).is_some());
        *self.membership.failover.round_trip.lock() = self.status.round_trips.longest(placed);
    }

    /// On the leader, accepts a forward clock jump once the clocks have agreed long enough, if most voters were off.
    async fn settle(&self, answers: &ClockPollResult) {
        let held = self.local.applier.newest().held();
        let (Some(held), Some(now)) = (held, self.clock.now()) else { return };
        let settled_ms = u64::try_from(self.local.config.settle.as_millis()).unwrap_or(u64::MAX);
        if now.unscaled_ms >= held.since_ms.saturating_add(settled_ms) && answers.were_off(held) {
            self.proposer.propose_internal(Command::SettleTime(SettleTime)).await;
        }
    }
}
