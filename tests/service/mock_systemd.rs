//! A mock service manager: it provides the notify protocol's socket, and kills a hung process in the same way as systemd.

use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use conclave_harness::cluster::TestClusterBuilder;
use conclave_harness::cluster::node::Node;
use conclave_harness::{Failure, Result};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// The equivalent of `WatchdogSec=`, long enough for a debug build on a busy machine.
pub const WATCHDOG: Duration = Duration::from_secs(3);
/// The equivalent of `TimeoutAbortSec=`: the delay between SIGABRT and SIGKILL.
const ABORT: Duration = Duration::from_secs(10);
/// The receive buffer size, larger than any datagram that a node sends.
const DATAGRAM: usize = 4096;
/// A sentinel message that stops the listener thread. No node sends it.
const HANG_UP: &str = "HANG UP";

/// A mock service manager for one node.
pub struct MockServiceManager {
    dir: TempDir,
    told: Receiver<NotifyLine>,
    listening: Option<JoinHandle<()>>,
}

/// One line of a notify message, with its arrival time.
#[derive(Debug)]
pub struct NotifyLine {
    pub at: Instant,
    pub line: String,
}

impl MockServiceManager {
    /// Binds the notify socket and starts the listener thread.
    pub fn start() -> Result<MockServiceManager> {
        let dir = tempfile::tempdir()?;
        let socket = UnixDatagram::bind(path(&dir))?;
        let (tell, told) = mpsc::channel();
        let listening = thread::spawn(move || {
            let mut buffer = [0; DATAGRAM];
            loop {
                let length = socket.recv(&mut buffer).unwrap();
                let at = Instant::now();
                let text = String::from_utf8(buffer[..length].to_vec()).unwrap();
                for line in text.lines() {
                    let told = NotifyLine { at, line: line.to_owned() };
                    if line == HANG_UP || tell.send(told).is_err() {
                        return;
                    }
                }
            }
        });
        Ok(MockServiceManager { dir, told, listening: Some(listening) })
    }

    /// Configures node `id` to report to this service manager, with the watchdog enabled.
    pub fn manage(&self, id: u32, cluster: TestClusterBuilder) -> TestClusterBuilder {
        let watchdog = WATCHDOG.as_micros().to_string();
        cluster.node_env(id, "NOTIFY_SOCKET", path(&self.dir)).node_env(
            id,
            "WATCHDOG_USEC",
            watchdog,
        )
    }

    /// Returns the next notification line, or `None` if none arrives within `limit`.
    pub fn next(&self, limit: Duration) -> Option<NotifyLine> {
        match self.told.recv_timeout(limit) {
            Ok(told) => Some(told),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => panic!("the listening thread has ended"),
        }
    }

    /// Waits for `line`, and returns the lines received before it and its arrival time.
    pub fn wait(&self, line: &str, limit: Duration) -> Result<(Vec<String>, Instant)> {
        let end = Instant::now() + limit;
        let mut before = Vec::new();
        while let Some(told) = self.next(end.saturating_duration_since(Instant::now())) {
            if told.line == line {
                return Ok((before, told.at));
            }
            before.push(told.line);
        }
        Err(Failure::violation(format!("{line:?} did not come in {limit:?}; told: {before:?}")))
    }

    /// Returns all lines that have been received but not yet consumed.
    pub fn so_far(&self) -> Vec<String> {
        self.told.try_iter().map(|told| told.line).collect()
    }

    /// Waits until no watchdog ping has arrived for a whole watchdog period.
    pub fn wait_hung(&self, limit: Duration) -> Result<()> {
        let end = Instant::now() + limit;
        let mut last = Instant::now();
        while last.elapsed() < WATCHDOG {
            if Instant::now() >= end {
                return Err(Failure::violation(format!("signs of life came for {limit:?}")));
            }
            let left = WATCHDOG.saturating_sub(last.elapsed());
            if let Some(told) = self.next(left)
                && told.line == "WATCHDOG=1"
            {
                last = told.at;
            }
        }
        Ok(())
    }

    /// Kills a hung node as systemd does: SIGABRT, with SIGCONT so that a stopped process receives it, then SIGKILL if
    /// the process does not exit in time.
    pub fn end_hung(&self, node: &mut Node) -> Result<ExitStatus> {
        let pid = i32::try_from(node.pid()?).ok().and_then(Pid::from_raw).unwrap();
        kill_process(pid, Signal::ABORT)?;
        kill_process(pid, Signal::CONT)?;
        match node.gone(ABORT) {
            Ok(status) => Ok(status),
            Err(_) => {
                kill_process(pid, Signal::KILL)?;
                node.gone(ABORT)
            }
        }
    }
}

impl Drop for MockServiceManager {
    fn drop(&mut self) {
        let hung_up = UnixDatagram::unbound()
            .and_then(|socket| socket.send_to(HANG_UP.as_bytes(), path(&self.dir)));
        if let (Ok(_), Some(listening)) = (hung_up, self.listening.take()) {
            // A panic in the listener thread has already failed the test through missing lines.
            let _ = listening.join();
        }
    }
}

fn path(dir: &TempDir) -> PathBuf {
    dir.path().join("notify")
}
