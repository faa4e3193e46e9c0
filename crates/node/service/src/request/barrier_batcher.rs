//! Batches read barriers: calls that arrive in the same scheduler pass of a runtime share one barrier request.

use super::availability::{Availability, SLOW_CALL};
use super::shared_result::SharedResult;
use conclave_core::ports::replica::{Barrier, Replica, Unavailable};
use parking_lot::Mutex;
use prometheus_client::metrics::histogram::Histogram;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Timeout for a shared barrier request. The waiting calls have their own deadlines, which are usually shorter.
const SHARED_BARRIER_TIMEOUT: Duration = crate::limits::MAX_DEADLINE;

type BarrierResult = Result<Barrier, Unavailable>;

/// The results of one barrier request. Its calls share the timer that tells when it is slow.
#[derive(Default)]
struct ReadBarrierBatch {
    /// The result, or `None` after [`SLOW_CALL`].
    prompt: Arc<SharedResult<Option<BarrierResult>>>,
    eventual: Arc<SharedResult<BarrierResult>>,
}

/// Batches the read barrier requests of the calls on one runtime.
#[derive(Default)]
pub(crate) struct ReadBarrierBatcher {
    /// The batch whose barrier request has not been sent yet, which new calls may still join.
    gathering: Mutex<Option<Arc<ReadBarrierBatch>>>,
}

impl ReadBarrierBatcher {
    /// Waits for a read barrier that is requested after this call arrived. `times` records the barrier's latency.
    pub(crate) async fn barrier(
        self: &Arc<Self>,
        replica: &Arc<dyn Replica>,
        times: &Histogram,
        availability: &Availability,
        timeout: Duration,
    ) -> Result<Barrier, Unavailable> {
        let round = self.join(replica, times);
        let is_patient = timeout >= SLOW_CALL;
        if is_patient && let Some(barrier) = round.prompt.clone().ended().await {
            return barrier;
        }

        // Boxed, because few calls get here.
        Box::pin(async move {
            let mut round = round.eventual.clone().ended();
            if !is_patient && let Ok(barrier) = tokio::time::timeout(timeout, &mut round).await {
                return barrier;
            }

            tokio::select! {
                biased;
                barrier = round => barrier,
                cause = availability.outage() => Err(cause),
                () = tokio::time::sleep(timeout.saturating_sub(SLOW_CALL)) => Err(Unavailable::NoQuorum),
            }
        })
        .await
    }

    fn join(
        self: &Arc<Self>,
        replica: &Arc<dyn Replica>,
        times: &Histogram,
    ) -> Arc<ReadBarrierBatch> {
        let mut gathering = self.gathering.lock();
        if let Some(round) = &*gathering {
            return round.clone();
        }
        let round = gathering.insert(Arc::default()).clone();
        tokio::spawn(self.clone().ask(round.clone(), replica.clone(), times.clone()));
        round
    }

    /// Requests the barrier for a batch. Runs as a separate task, so it survives cancellation of the first call.
    async fn ask(
        self: Arc<Self>,
        round: Arc<ReadBarrierBatch>,
        replica: Arc<dyn Replica>,
        times: Histogram,
    ) {
        // Yield so that the other ready tasks can join this batch first.
        tokio::task::yield_now().await;
        self.gathering.lock().take();
        let begun = Instant::now();
        let mut request = replica.read_barrier(SHARED_BARRIER_TIMEOUT);
        let prompt = tokio::time::timeout(SLOW_CALL, &mut request).await.ok();
        round.prompt.end(prompt.clone());
        let barrier = match prompt {
            Some(barrier) => barrier,
            None => request.await,
        };

        if barrier.is_ok() {
            times.observe(begun.elapsed().as_secs_f64());
        }
        round.eventual.end(barrier);
    }
}
