//! The leader proposes a `Tick` entry whenever a timer in the state machine is due.
//!
//! A timer's effect is dated at its deadline, and a command on a key fires that key's due timers first, so correctness
//! does not depend on how promptly ticks come. Ticks ensure that keys are destroyed or purged even if no client touches
//! them.

use super::MaintenanceContext;
use crate::local::CHECK_INTERVAL;
use crate::transport::messages::ProposalOutcome;
use conclave_core::machine::command::{Command, Tick};
use conclave_core::machine::outcome::{Applied, Effect, Outcome};
use conclave_core::state::State;
use std::sync::Arc;
use tokio::time::Instant;

/// After a tick that did work, the leader pauses for this multiple of the tick's duration. However many timers are due,
/// ticks then use at most a third of the cluster's capacity.
const PAUSE: u32 = 2;
/// While this member is the leader, proposes a tick whenever a timer is due. Runs until the member stops.
pub(crate) async fn keep_ticking(tasks: Arc<MaintenanceContext>) {
    while !tasks.local.is_stopping() {
        let begun = Instant::now();
        match is_due(&tasks) && tick(&tasks).await {
            true => tokio::time::sleep((begun.elapsed() * PAUSE).min(CHECK_INTERVAL)).await,
            false => tasks.local.next_check().await,
        }
    }
}

fn is_due(tasks: &MaintenanceContext) -> bool {
    let leads = tasks.local.is_leader();
    let has_due = |now| State(tasks.local.applier.newest().records()).has_due(now);
    leads && tasks.clock.now().is_some_and(has_due)
}

/// Proposes a tick. Returns whether it fired any timers, in which case more may be due.
async fn tick(tasks: &Arc<MaintenanceContext>) -> bool {
    matches!(
        tasks.proposer.propose_internal(Command::Tick(Tick)).await,
        ProposalOutcome::Applied(Applied { outcome: Outcome::Done(Effect::Ticked { keys, lapsed }), .. })
            if keys + lapsed > 0
    )
}
