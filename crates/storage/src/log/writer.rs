//! The log writer's group commit loop: dequeue a batch, write one frame, sync, then run the callbacks in order.

use std::sync::Arc;

use super::segments::LogSegments;
use super::shared_state::{LogOperation, SharedLogState};
use super::{LOG_DIRECTORY, LogDurableCallback, LogFailure};
use crate::disk::Disk;
use crate::fatal::FatalHook;

/// Runs until the log is closed or a commit fails. The same code is a thread in production and a
/// task in the simulator.
pub(super) fn run(
    shared: Arc<SharedLogState>,
    segments: LogSegments,
    disk: Arc<dyn Disk>,
    fatal: FatalHook,
) -> impl Future<Output = ()> + Send {
    // Create the guard outside the future, so that it fires even if the future is dropped without being polled.
    let end = WriterExitGuard(shared);
    async move { write_batches(&end.0, segments, disk, fatal).await }
}

async fn write_batches(
    shared: &SharedLogState,
    mut segments: LogSegments,
    disk: Arc<dyn Disk>,
    fatal: FatalHook,
) {
    loop {
        while !shared.has_work() {
            shared.wake.notified().await;
        }
        shared.slowest_commit.begins();
        let delay = disk.commit_delay();
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        let mut batch = shared.take_batch();
        #[cfg(debug_assertions)]
        if conclave_core::mutants::Mutant::AckBeforeSync.active() {
            acknowledge(shared, &mut batch, delay).await;
        }
        match segments.commit(&batch) {
            Ok(places) => {
                shared.slowest_commit.has_ended();
                shared.committed(&batch, places);
            }
            Err(error) => {
                return fail(shared, batch, &format!("a write failed: {error}"), &fatal);
            }
        }
        let close = batch.pop_if(|operation| matches!(operation, LogOperation::Close { .. }));
        finish(batch, &Ok(()));
        if let Some(close) = close {
            drop(segments);
            return finish(vec![close], &Ok(()));
        }
        tokio::task::yield_now().await;
    }
}

/// For the `AckBeforeSync` mutant: acknowledges a batch as durable, then pauses before it is written.
#[cfg(debug_assertions)]
async fn acknowledge(
    shared: &SharedLogState,
    batch: &mut [LogOperation],
    delay: std::time::Duration,
) {
    shared.committed(batch, &[]);
    batch.iter_mut().for_each(LogOperation::acknowledge);
    if delay.is_zero() {
        for _ in 0..32 {
            tokio::task::yield_now().await;
        }
    } else {
        tokio::time::sleep(delay).await;
    }
}

/// Handles a failed write, whose data may or may not be on disk: fails all pending operations without retrying, and
/// stops the node.
fn fail(shared: &SharedLogState, batch: Vec<LogOperation>, reason: &str, fatal: &FatalHook) {
    let failure = LogFailure::Failed(reason.into());
    let waiting = shared.refuse(failure.clone());
    let result = Err(failure);
    finish(batch, &result);
    finish(waiting, &result);
    fatal.raise(&format!("{LOG_DIRECTORY}: {reason}"));
}

fn finish(batch: impl IntoIterator<Item = LogOperation>, result: &Result<(), LogFailure>) {
    let callbacks = batch.into_iter().filter_map(LogOperation::into_done);
    callbacks.for_each(|done: LogDurableCallback| done(result.clone()));
}

/// Guard that fails all queued operations when the writer exits for any reason, so that no caller hangs.
struct WriterExitGuard(Arc<SharedLogState>);

impl Drop for WriterExitGuard {
    fn drop(&mut self) {
        self.0.ended();
    }
}
