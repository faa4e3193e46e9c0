//! Calls that arrive in one turn of a runtime share one question for a read barrier, and are woken together.

use crate::batch::Batch;
use conclave_core::replica::{Barrier, Replica, Unavailable};
use parking_lot::Mutex;
use prometheus_client::metrics::histogram::Histogram;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a question may take. Its calls have deadlines of their own, mostly shorter ones.
const LONGEST: Duration = crate::limits::MAX_DEADLINE;

type Round = Batch<Result<Barrier, Unavailable>>;

/// The calls of one runtime that wait for a read barrier.
#[derive(Default)]
pub(crate) struct Rounds {
    /// Not asked yet: who comes now may join.
    gathering: Mutex<Option<Arc<Round>>>,
}

impl Rounds {
    /// A barrier that is asked for after this call has arrived. `times` takes how long it took.
    pub(crate) async fn barrier(
        self: &Arc<Self>,
        replica: &Arc<dyn Replica>,
        times: &Histogram,
        timeout: Duration,
    ) -> Result<Barrier, Unavailable> {
        let round = self.join(replica, times);
        let answered = tokio::time::timeout(timeout, round.ended()).await;
        answered.unwrap_or(Err(Unavailable::NoQuorum))
    }

    fn join(self: &Arc<Self>, replica: &Arc<dyn Replica>, times: &Histogram) -> Arc<Round> {
        let mut gathering = self.gathering.lock();
        if let Some(round) = &*gathering {
            return round.clone();
        }
        let round = gathering.insert(Arc::default()).clone();
        tokio::spawn(self.clone().ask(round.clone(), replica.clone(), times.clone()));
        round
    }

    /// A task of its own: a round goes on when whoever began it goes away.
    async fn ask(self: Arc<Self>, round: Arc<Round>, replica: Arc<dyn Replica>, times: Histogram) {
        // All that is ready in this turn goes first, and may join.
        tokio::task::yield_now().await;
        self.gathering.lock().take();
        let begun = Instant::now();
        let barrier = replica.read_barrier(LONGEST).await;
        if barrier.is_ok() {
            times.observe(begun.elapsed().as_secs_f64());
        }
        round.end(barrier);
    }
}
