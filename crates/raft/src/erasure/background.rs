//! Runs the work of an erasure pass so that requests hardly notice it.

use crate::local::LocalMember;
use conclave_storage::ThreadPriority;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// A pass pauses for this multiple of the time it has worked, so it takes at most a twelfth of a core.
const PAUSE_FACTOR: u32 = 11;
/// The longest pause after a short step. On a busy machine such a step is slow only because it has the lowest priority.
pub(super) const MAX_STEP_PAUSE: Duration = Duration::from_millis(100);
/// How often a pass checks for a condition that it waits for.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a pass waits for a condition before it fails and raises an alarm.
const MAX_WAIT: Duration = Duration::from_secs(120);

/// Runs `work` on a thread of low priority.
pub(super) async fn in_background<T, F>(
    local: &Arc<LocalMember>,
    work: impl FnOnce(Arc<LocalMember>) -> F,
) -> io::Result<T>
where
    T: Send + 'static,
    F: Future<Output = io::Result<T>> + Send + 'static,
{
    let ((done, result), work) = (oneshot::channel(), work(local.clone()));
    // The receiver is gone if the node is stopping.
    let work = Box::pin(async move { drop(done.send(work.await)) });
    local.deps.spawner.spawn("erasure", ThreadPriority::Background, work)?;
    result.await.map_err(|_| io::Error::other("the erasure thread exited"))?
}

/// Runs one blocking step, then pauses in proportion to its duration, for at most `max_pause`.
pub(super) async fn throttled<T>(
    local: &LocalMember,
    max_pause: Duration,
    step: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    check_running(local)?;
    let begun = Instant::now();
    let result = step()?;
    sleep((begun.elapsed() * PAUSE_FACTOR).clamp(Duration::from_millis(1), max_pause)).await;
    Ok(result)
}

/// A bounded wait for a condition, such as "the state to be synced".
pub(super) struct Wait<'a> {
    local: &'a LocalMember,
    condition: &'static str,
    deadline: Instant,
}

impl<'a> Wait<'a> {
    pub(super) fn new(local: &'a LocalMember, condition: &'static str) -> Self {
        Self { local, condition, deadline: Instant::now() + MAX_WAIT }
    }

    /// Pauses before the next check. Fails if the wait has lasted too long or the member is stopping.
    pub(super) async fn pause(&self) -> io::Result<()> {
        check_running(self.local)?;
        if Instant::now() >= self.deadline {
            let what = format!("timed out waiting for {}", self.condition);
            return Err(io::Error::new(io::ErrorKind::TimedOut, what));
        }
        sleep(POLL_INTERVAL).await;
        Ok(())
    }
}

fn check_running(local: &LocalMember) -> io::Result<()> {
    match local.is_stopping() {
        true => Err(io::Error::new(io::ErrorKind::Interrupted, "the node is stopping")),
        false => Ok(()),
    }
}
