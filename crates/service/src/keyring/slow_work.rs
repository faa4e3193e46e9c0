//! Threads for cryptography that takes long enough to delay other calls, behind bounded queues in which the
//! instances take turns.

use crate::error::ApiError;
use crate::request::fair_queue::FairQueue;
use conclave_core::ids::InstanceId;
use conclave_formats::Reason;
use parking_lot::{Condvar, Mutex};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::oneshot;

/// How much nicer than the node these threads are. More would starve them on a busy machine, and a caller is waiting.
const NICENESS: i32 = 5;
/// How long a key generation waits for idle CPU time before it also competes with other work.
const IDLE_WAIT: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Does the work if it is called with `Ok`, and otherwise passes the refusal to the caller.
type Job = Box<dyn FnOnce(Result<(), ApiError>) + Send>;

/// A queue and its threads, which start with the first job and end with this value.
pub struct SlowWork {
    name: &'static str,
    /// With 0, the caller does the work itself.
    threads: usize,
    capacity: usize,
    lower_priority: fn(),
    queue: OnceLock<Arc<JobQueue>>,
}

struct JobQueue {
    /// `None` once the threads are to end.
    jobs: Mutex<Option<FairQueue<InstanceId, Job>>>,
    changed: Condvar,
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

    /// For a single-threaded node, which does all work on the calling thread.
    pub(super) fn without_threads() -> Self {
        Self { name: "", threads: 0, capacity: 0, lower_priority: || (), queue: OnceLock::new() }
    }

    /// Runs `work` for `instance` on one of the threads. It is skipped if the caller has stopped waiting by then.
    pub async fn run<R: Send + 'static>(
        &self,
        instance: InstanceId,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> Result<R, ApiError> {
        if self.threads == 0 {
            return Ok(work());
        }

        let (done, result) = oneshot::channel();
        let job = move |admitted: Result<(), ApiError>| {
            if !done.is_closed() {
                drop(done.send(admitted.map(|()| work())));
            }
        };
        self.enqueue(instance, Box::new(job));
        result.await.map_err(|_| ApiError::alarm("a cryptographic operation was aborted"))?
    }

    fn enqueue(&self, instance: InstanceId, job: Job) {
        let queue = self.queue.get_or_init(|| self.start());
        let refused = queue.jobs.lock().as_mut().and_then(|jobs| jobs.push(instance, job));
        queue.changed.notify_one();
        if let Some(refused) = refused {
            let message =
                format!("this instance's share of the node's {} queue is full", self.name);
            let next = "retry later, with fewer calls at once";
            let busy = ApiError::new(Reason::RateLimited, message, next);
            refused(Err(busy.with_retry_after(RETRY_AFTER)));
        }
    }

    fn start(&self) -> Arc<JobQueue> {
        let jobs = Mutex::new(Some(FairQueue::new(self.capacity)));
        let queue = Arc::new(JobQueue { jobs, changed: Condvar::new() });
        for _ in 0..self.threads {
            let (queue, lower_priority) = (queue.clone(), self.lower_priority);
            if let Err(error) = std::thread::Builder::new()
                .name(self.name.to_owned())
                .spawn(move || serve(&queue, lower_priority))
            {
                tracing::error!(%error, "cannot start a {} thread", self.name);
            }
        }
        if Arc::strong_count(&queue) == 1 {
            // No thread has started, so jobs must fail instead of waiting.
            *queue.jobs.lock() = None;
        }
        queue
    }
}

impl JobQueue {
    /// Waits for the next job. Returns `None` when the thread is to end.
    fn next(&self) -> Option<Job> {
        let mut jobs = self.jobs.lock();
        loop {
            if let Some(job) = jobs.as_mut()?.pop() {
                return Some(job);
            }
            self.changed.wait(&mut jobs);
        }
    }
}

impl Drop for SlowWork {
    fn drop(&mut self) {
        if let Some(queue) = self.queue.get() {
            let _abandoned = queue.jobs.lock().take();
            queue.changed.notify_all();
        }
    }
}

/// Runs RSA key generation, which takes up to seconds and cannot pause.
///
/// It first uses idle CPU time only: the kernel treats a core with a merely nice thread as busy, and makes calls share the
/// others. A saturated machine has no idle time, and a thread cannot regain its priority, so a second thread then takes over.
pub struct GenerationQueue {
    when_idle: SlowWork,
    overdue: SlowWork,
    /// Can be upgraded until the idle thread has finished or skipped the last job that the second thread took over.
    taken_over: Mutex<Weak<()>>,
}

impl GenerationQueue {
    pub(super) fn new() -> Self {
        Self {
            when_idle: SlowWork::for_generation(run_only_when_idle),
            overdue: SlowWork::for_generation(be_nice),
            taken_over: Mutex::default(),
        }
    }

    /// Whether the idle thread still holds a job that is already done. More jobs would only fill its queue.
    fn idle_thread_is_starved(&self) -> bool {
        self.taken_over.lock().strong_count() > 0
    }

    /// Runs `work` once or twice, and returns the first result.
    pub async fn run<R: Send + 'static>(
        &self,
        instance: InstanceId,
        work: impl FnOnce() -> R + Clone + Send + 'static,
    ) -> Result<R, ApiError> {
        if self.idle_thread_is_starved() {
            return self.overdue.run(instance, work).await;
        }
        let (held, idle_work) = (Arc::new(()), work.clone());
        let idle_job = Arc::downgrade(&held);
        let first = self.when_idle.run(instance, move || {
            let _held = held;
            idle_work()
        });
        let second = async {
            tokio::time::sleep(IDLE_WAIT).await;
            self.overdue.run(instance, work).await
        };
        tokio::select! {
            biased;
            result = first => result,
            Ok(result) = second => {
                *self.taken_over.lock() = idle_job;
                Ok(result)
            }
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

fn serve(queue: &JobQueue, lower_priority: fn()) {
    lower_priority();
    while let Some(job) = queue.next() {
        job(Ok(()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, poll};
    use std::pin::pin;
    use std::sync::mpsc::sync_channel;

    const SHOP: InstanceId = InstanceId(uuid::Uuid::from_u128(1));
    const BANK: InstanceId = InstanceId(uuid::Uuid::from_u128(2));

    #[tokio::test]
    async fn a_full_queue_refuses_at_once_and_abandoned_work_is_skipped() {
        let mut slow = SlowWork::for_generation(be_nice);
        slow.capacity = 1;
        let ((started, has_started), (release, released)) =
            (oneshot::channel(), sync_channel::<()>(0));
        let mut first = pin!(slow.run(SHOP, move || (started.send(()), released.recv())));
        assert!(poll!(&mut first).is_pending());
        has_started.await.unwrap();
        let (ran, has_run) = oneshot::channel();
        assert!(slow.run(SHOP, move || ran.send(())).now_or_never().is_none());
        assert_eq!(slow.run(SHOP, || ()).await.unwrap_err().reason(), Some(Reason::RateLimited));
        drop(release);
        assert!(first.await.is_ok() && has_run.await.is_err());
    }

    #[tokio::test]
    async fn an_instance_that_fills_the_queue_does_not_hold_up_another() {
        let (slow, order) = (SlowWork::for_generation(be_nice), Arc::new(Mutex::new(Vec::new())));
        let ((started, has_started), (release, released)) =
            (oneshot::channel(), sync_channel::<()>(0));
        let mut first = pin!(slow.run(SHOP, move || (started.send(()), released.recv())));
        assert!(poll!(&mut first).is_pending());
        has_started.await.unwrap();
        let job = |instance| {
            let order = order.clone();
            slow.run(instance, move || order.lock().push(instance))
        };
        let mut flood = pin!(futures::future::join_all([SHOP; 20].map(job)));
        let mut other = pin!(job(BANK));
        assert!(poll!(&mut flood).is_pending() && poll!(&mut other).is_pending());
        drop(release);
        other.await.unwrap();
        assert_eq!(flood.await.iter().filter(|it| it.is_ok()).count(), slow.capacity - 1);
        assert_eq!(order.lock()[0], BANK);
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
        let mut starved = pin!(queue.when_idle.run(SHOP, move || (released.recv(), policy()).1));
        assert!(poll!(&mut starved).is_pending());
        assert_eq!(queue.run(SHOP, policy).await.unwrap(), 0);
        drop(release);
        assert_eq!(starved.await.unwrap(), 5);
    }

    #[tokio::test(start_paused = true)]
    async fn a_starved_idle_thread_does_not_make_the_node_refuse_key_generation() {
        let (queue, (release, released)) = (GenerationQueue::new(), sync_channel::<()>(0));
        let mut starved = pin!(queue.when_idle.run(SHOP, move || released.recv()));
        assert!(poll!(&mut starved).is_pending());
        for number in 0..2 * queue.when_idle.capacity {
            assert_eq!(queue.run(SHOP, move || number).await.unwrap(), number);
        }
        drop(release);
        queue.when_idle.run(SHOP, || ()).await.unwrap();
        assert!(!queue.idle_thread_is_starved());
    }
}
