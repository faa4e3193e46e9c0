//! Threads for cryptography that takes long enough to delay other calls, behind bounded queues.

use crate::error::ApiError;
use conclave_formats::Reason;
use parking_lot::Mutex;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::oneshot;

/// How much nicer than the node these threads are. More would starve them on a busy machine, and a caller is waiting.
const NICENESS: i32 = 5;
const RETRY_AFTER: Duration = Duration::from_secs(1);

type Job = Box<dyn FnOnce() + Send>;

/// A queue and its threads, which start with the first job and end with this value.
pub struct SlowWork {
    name: &'static str,
    threads: usize,
    capacity: usize,
    queue: OnceLock<SyncSender<Job>>,
}

impl SlowWork {
    /// For generating RSA keys, which takes up to seconds. One thread, so that it never occupies the machine.
    pub(super) fn for_generation() -> Self {
        Self { name: "key-generation", threads: 1, capacity: 16, queue: OnceLock::new() }
    }

    /// For operations that take up to milliseconds. The queue holds several full batches.
    pub(super) fn for_operations() -> Self {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        Self { name: "slow-crypto", threads, capacity: 4_096, queue: OnceLock::new() }
    }

    /// Runs `work` on one of the threads. It is skipped if the caller has stopped waiting by then.
    pub async fn run<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> Result<R, ApiError> {
        let (done, result) = oneshot::channel();
        let job = move || {
            if !done.is_closed() {
                drop(done.send(work()));
            }
        };
        let busy = || {
            let message = format!("the node's {} queue is full", self.name);
            ApiError::new(Reason::RateLimited, message, "retry later, with fewer calls at once")
                .with_retry_after(RETRY_AFTER)
        };
        self.queue.get_or_init(|| self.start()).try_send(Box::new(job)).map_err(|_| busy())?;
        result.await.map_err(|_| ApiError::alarm("a cryptographic operation was aborted"))
    }

    fn start(&self) -> SyncSender<Job> {
        let (queue, jobs) = sync_channel(self.capacity);
        let jobs = Arc::new(Mutex::new(jobs));
        for _ in 0..self.threads {
            let jobs = jobs.clone();
            if let Err(error) =
                std::thread::Builder::new().name(self.name.to_owned()).spawn(move || serve(&jobs))
            {
                tracing::error!(%error, "cannot start a {} thread", self.name);
            }
        }
        queue
    }
}

fn serve(jobs: &Mutex<Receiver<Job>>) {
    // On Linux this changes only the calling thread. If it is forbidden, the work merely competes on equal terms.
    let _ = rustix::process::nice(NICENESS);
    let next = || jobs.lock().recv().ok();
    while let Some(job) = next() {
        job();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, poll};
    use std::pin::pin;

    #[tokio::test]
    async fn a_full_queue_refuses_at_once_and_abandoned_work_is_skipped() {
        let slow = SlowWork { capacity: 1, ..SlowWork::for_generation() };
        let ((started, has_started), (release, released)) =
            (oneshot::channel(), sync_channel::<()>(0));
        let mut first = pin!(slow.run(move || (started.send(()), released.recv())));
        assert!(poll!(&mut first).is_pending());
        has_started.await.unwrap();
        let (ran, has_run) = oneshot::channel();
        assert!(slow.run(move || ran.send(())).now_or_never().is_none());
        assert_eq!(slow.run(|| ()).await.unwrap_err().reason(), Some(Reason::RateLimited));
        drop(release);
        assert!(first.await.is_ok() && has_run.await.is_err());
    }
}
