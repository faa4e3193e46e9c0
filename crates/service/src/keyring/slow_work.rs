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
/// How long a key generation waits for idle CPU time before it also competes with other work.
const IDLE_WAIT: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_secs(1);

type Job = Box<dyn FnOnce() + Send>;

/// A queue and its threads, which start with the first job and end with this value.
pub struct SlowWork {
    name: &'static str,
    threads: usize,
    capacity: usize,
    lower_priority: fn(),
    queue: OnceLock<SyncSender<Job>>,
}

impl SlowWork {
    /// One thread, so that generating keys does not occupy the machine.
    fn for_generation(lower_priority: fn()) -> Self {
        Self {
            name: "key-generation",
            threads: 1,
            capacity: 16,
            lower_priority,
            queue: OnceLock::new(),
        }
    }

    /// For operations that take up to milliseconds. The queue holds several full batches.
    pub(super) fn for_operations() -> Self {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            name: "slow-crypto",
            threads,
            capacity: 4_096,
            lower_priority: be_nice,
            queue: OnceLock::new(),
        }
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
            let (jobs, lower_priority) = (jobs.clone(), self.lower_priority);
            if let Err(error) = std::thread::Builder::new()
                .name(self.name.to_owned())
                .spawn(move || serve(&jobs, lower_priority))
            {
                tracing::error!(%error, "cannot start a {} thread", self.name);
            }
        }
        queue
    }
}

/// Runs RSA key generation, which takes up to seconds and cannot pause.
///
/// It first uses idle CPU time only: the kernel treats a core with a merely nice thread as busy, and makes calls share the
/// others. A saturated machine has no idle time, and a thread cannot regain its priority, so a second thread then takes over.
pub struct GenerationQueue {
    when_idle: SlowWork,
    overdue: SlowWork,
}

impl GenerationQueue {
    pub(super) fn new() -> Self {
        Self {
            when_idle: SlowWork::for_generation(run_only_when_idle),
            overdue: SlowWork::for_generation(be_nice),
        }
    }

    /// Runs `work` once or twice, and returns the first result.
    pub async fn run<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Clone + Send + 'static,
    ) -> Result<R, ApiError> {
        let first = self.when_idle.run(work.clone());
        let second = async {
            tokio::time::sleep(IDLE_WAIT).await;
            self.overdue.run(work).await
        };
        tokio::select! {
            biased;
            result = first => result,
            Ok(result) = second => Ok(result),
        }
    }
}

/// On Linux this changes only the calling thread. If it is forbidden, the work competes on equal terms.
fn be_nice() {
    let _ = rustix::process::nice(NICENESS);
}

fn run_only_when_idle() {
    be_nice();
    #[cfg(target_os = "linux")]
    {
        use thread_priority::{NormalThreadSchedulePolicy, ThreadPriority, ThreadSchedulePolicy};
        let (thread, idle) = (
            thread_priority::thread_native_id(),
            ThreadSchedulePolicy::Normal(NormalThreadSchedulePolicy::Idle),
        );
        let _ = thread_priority::set_thread_priority_and_policy(thread, ThreadPriority::Min, idle);
    }
}

fn serve(jobs: &Mutex<Receiver<Job>>, lower_priority: fn()) {
    lower_priority();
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
        let slow = SlowWork { capacity: 1, ..SlowWork::for_generation(be_nice) };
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

    /// Returns the scheduling policy of the calling thread; 5 is `SCHED_IDLE`.
    #[cfg(target_os = "linux")]
    fn policy() -> u8 {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        stat.split(' ').nth(40).unwrap().parse().unwrap()
    }

    #[cfg(target_os = "linux")]
    #[tokio::test(start_paused = true)]
    async fn key_generation_uses_idle_time_until_it_is_overdue() {
        let (queue, (release, released)) = (GenerationQueue::new(), sync_channel::<()>(0));
        let mut starved = pin!(queue.when_idle.run(move || (released.recv(), policy()).1));
        assert!(poll!(&mut starved).is_pending());
        assert_eq!(queue.run(policy).await.unwrap(), 0);
        drop(release);
        assert_eq!(starved.await.unwrap(), 5);
    }
}
