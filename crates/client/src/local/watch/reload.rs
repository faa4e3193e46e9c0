//! Fetches outdated branch keys again in the background, so that tenants stay loaded for an outage.

use std::sync::Weak;
use std::time::Duration;

use super::detach;
use crate::client::{Client, ClientState};
use crate::error::Error;
use crate::error_reason::Reason;
use crate::local::cache::slot::{Purpose, Slot};
use crate::local::fetch::Fetcher;
use crate::local::request_size::batches;

/// A reload outlasts an election or a short outage. After that, each tenant's next operation loads it.
const MAX_ATTEMPTS: u32 = 60;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) async fn run(settings: Client, parent: Weak<ClientState>, slots: Vec<Slot>) {
    // The result for encrypting usually fills the tenant's other slot too.
    let (first, second): (Vec<_>, Vec<_>) =
        slots.into_iter().partition(|slot| slot.purpose() == Purpose::Encrypt);
    let mut stages = [first, second];

    for _ in 0..MAX_ATTEMPTS {
        let Some(state) = parent.upgrade() else { return };
        let cache = state.branch_keys.clone();
        let client = detach(&settings, state);

        for slots in &mut stages {
            slots.retain(|slot| cache.get(slot).is_none());
            *slots = reload(Fetcher { client: &client, cache: &cache }, slots).await;
        }
        if stages.iter().all(Vec::is_empty) {
            return;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Returns the slots to try again.
async fn reload(fetcher: Fetcher<'_>, slots: &[Slot]) -> Vec<Slot> {
    let mut remaining = Vec::new();

    for batch in batches(slots, Slot::size) {
        match fetcher.fetch(batch).await {
            Ok(results) => {
                for (slot, result) in batch.iter().zip(results) {
                    if result.as_ref().is_err_and(is_transient) {
                        remaining.push(slot.clone());
                    }
                }
            }
            Err(error) if is_transient(&error) => remaining.extend_from_slice(batch),
            Err(_) => {}
        }
        // The streams share this thread.
        tokio::task::yield_now().await;
    }
    remaining
}

fn is_transient(error: &Error) -> bool {
    error.is_unavailable() || error.reason == Reason::RateLimited
}
