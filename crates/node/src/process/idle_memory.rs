//! Returns free memory to the OS when the node becomes idle.
//!
//! The allocator keeps what a thread has freed, and what other threads have freed for it, until that thread allocates much
//! again. Each long-lived thread must therefore release its own memory.

use std::io;
use std::time::Duration;

use conclave_storage::{Spawner, ThreadPriority, ThreadSpawner};
use futures::future::BoxFuture;
use rustix::time::{ClockId, clock_gettime};

use super::allocator;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The process is idle in an interval in which it uses less CPU time than this.
const IDLE_CPU: Duration = Duration::from_millis(25);
/// The CPU time between two releases, so that a node that stays idle rarely repeats them.
const CPU_BETWEEN_RELEASES: Duration = Duration::from_millis(200);
/// The CPU time between two releases of the program's pages, which the next requests have to map again.
const CPU_BETWEEN_PROGRAM_RELEASES: Duration = Duration::from_secs(2);

/// Runs `work`, and meanwhile releases this thread's free memory after each busy period of the process.
pub async fn releasing_when_idle<T>(work: impl Future<Output = T>) -> T {
    let cpu_time =
        || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default();
    let releases = async {
        let mut released_at = cpu_time();
        loop {
            let before = cpu_time();
            tokio::time::sleep(CHECK_INTERVAL).await;
            let now = cpu_time();
            if now < before + IDLE_CPU && now > released_at + CPU_BETWEEN_RELEASES {
                allocator::release_free_memory();
                release_program_pages_if_due(now);
                released_at = now;
            }
        }
    };
    tokio::select! {
        biased;
        result = work => result,
        never = releases => never,
    }
}

fn release_program_pages_if_due(cpu_time: Duration) {
    static RELEASED_AT: parking_lot::Mutex<Duration> = parking_lot::Mutex::new(Duration::ZERO);
    if let Some(mut at) =
        RELEASED_AT.try_lock().filter(|at| cpu_time > **at + CPU_BETWEEN_PROGRAM_RELEASES)
    {
        *at = cpu_time;
        allocator::release_program_pages();
    }
}

/// Starts threads that release their memory. Background threads end soon, and must not hold the allocator's lock at their
/// low priority.
pub struct ReleasingSpawner;

impl Spawner for ReleasingSpawner {
    fn spawn(
        &self,
        name: &str,
        priority: ThreadPriority,
        task: BoxFuture<'static, ()>,
    ) -> io::Result<()> {
        let task = if priority == ThreadPriority::Normal {
            Box::pin(releasing_when_idle(task))
        } else {
            task
        };
        ThreadSpawner.spawn(name, priority, task)
    }
}
