//! Detects a fault that nobody has injected: the host of a virtual machine stops all its processes at times.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(5);

/// A thread that only sleeps, and notes how late it wakes up.
pub struct StallProbe(Sender<()>, JoinHandle<Duration>);

impl StallProbe {
    /// Starts the thread.
    pub fn start() -> Self {
        let (stop, stopped) = channel();
        let probe = move || {
            let (mut woken, mut longest) = (Instant::now(), Duration::ZERO);
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                longest = longest.max(woken.elapsed().saturating_sub(INTERVAL));
                woken = Instant::now();
            }
            longest
        };
        Self(stop, std::thread::spawn(probe))
    }

    /// Ends the thread, and returns the longest stall.
    pub fn longest(self) -> Duration {
        drop(self.0);
        self.1.join().unwrap_or_default()
    }
}
