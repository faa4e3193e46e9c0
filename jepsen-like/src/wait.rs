//! Helpers that poll for a condition, which the harness uses instead of fixed sleeps.

use std::process::{Child, ExitStatus};
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, pidfd_open};

use crate::failure::{Failure, Result};

const FIRST_PAUSE: Duration = Duration::from_millis(5);
const LONGEST_PAUSE: Duration = Duration::from_millis(150);

/// Polls `probe` until it returns `Ok`, for at most `limit`. Its `Err` describes the state observed instead. A timeout
/// is a violation whose message includes `what` and the last observation.
pub fn wait_until<T>(
    limit: Duration,
    what: &str,
    mut probe: impl FnMut() -> std::result::Result<T, String>,
) -> Result<T> {
    let deadline = Instant::now() + limit;
    let mut pause = FIRST_PAUSE;
    loop {
        match probe() {
            Ok(value) => return Ok(value),
            Err(seen) if Instant::now() >= deadline => {
                return Err(Failure::violation(missed(limit, what, &seen)));
            }
            Err(_) => thread::sleep(pause),
        }
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

/// [`wait_until`] for a probe that is a future.
pub async fn wait_until_async<T>(
    limit: Duration,
    what: &str,
    mut probe: impl AsyncFnMut() -> std::result::Result<T, String>,
) -> Result<T> {
    let deadline = Instant::now() + limit;
    let mut pause = FIRST_PAUSE;
    loop {
        match probe().await {
            Ok(value) => return Ok(value),
            Err(seen) if Instant::now() >= deadline => {
                return Err(Failure::violation(missed(limit, what, &seen)));
            }
            Err(_) => tokio::time::sleep(pause).await,
        }
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

/// Waits for `child` to exit, for at most `limit`.
///
/// The tests run thousands of short commands, and the pauses of [`wait_until`] would add up to as much again to each.
pub fn wait_for_exit(child: &mut Child, limit: Duration, what: &str) -> Result<ExitStatus> {
    let started = Instant::now();

    // Without pidfds, or after a signal, the polling below does the waiting.
    if let Ok(process) = pidfd_open(Pid::from_child(child), PidfdFlags::empty()) {
        let timeout = Timespec::try_from(limit).ok();
        let _ = poll(&mut [PollFd::new(&process, PollFlags::IN)], timeout.as_ref());
    }

    let exited = wait_until(limit.saturating_sub(started.elapsed()), what, || {
        child.try_wait().transpose().ok_or_else(String::new)
    });
    Ok(exited.map_err(|_| Failure::violation(missed(limit, what, "still running")))??)
}

/// Sleeps for `span`. Use it to time a fault, never to wait for a condition.
pub fn sleep_for(span: Duration) {
    thread::sleep(span);
}

fn missed(limit: Duration, what: &str, seen: &str) -> String {
    format!("waited {:.1} s for {what}; last seen: {seen}", limit.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};

    #[test]
    fn waiting_for_a_child_times_out_while_it_runs_and_then_returns_its_status() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();

        let failure = wait_for_exit(&mut child, Duration::from_millis(20), "cat").unwrap_err();
        assert!(failure.to_string().contains("still running"), "{failure}");

        drop(child.stdin.take());
        assert!(wait_for_exit(&mut child, Duration::from_secs(60), "cat").unwrap().success());
    }

    #[test]
    fn a_condition_that_comes_is_returned() {
        let mut asked = 0;
        let got = wait_until(Duration::from_secs(5), "the third question", || {
            asked += 1;
            if asked == 3 { Ok(asked) } else { Err(format!("question {asked}")) }
        });
        assert_eq!(got.unwrap(), 3);
    }

    #[test]
    fn a_timeout_reports_the_last_observation() {
        let failure =
            wait_until::<()>(Duration::from_millis(30), "snow in July", || Err("sun".into()))
                .unwrap_err();
        assert!(failure.is_violation());
        let text = failure.to_string();
        assert!(text.contains("snow in July") && text.contains("last seen: sun"), "{text}");
    }
}
