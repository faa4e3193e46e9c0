//! Injects system call faults into a running process with `strace -e inject`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::need_program;
use crate::failure::{Failure, Result, require};
use crate::process::Process;
use crate::wait::wait_until;

/// A fault to inject into a system call: an error, a kill or a delay.
pub struct SyscallFault<'a> {
    /// Name of the system call, for example `fdatasync`.
    call: &'a str,
    /// The fault, in the syntax of strace's `inject` option.
    how: String,
}

impl SyscallFault<'_> {
    /// Fails each thread's `when`-th call, counted from when strace attaches, with `error` (such as `EIO`).
    pub fn error<'a>(call: &'a str, error: &str, when: u32) -> SyscallFault<'a> {
        SyscallFault { call, how: format!("error={error}:when={when}") }
    }

    /// The process is killed just before call number `when` of a thread.
    pub fn kill(call: &str, when: usize) -> SyscallFault<'_> {
        SyscallFault { call, how: format!("signal=KILL:when={when}") }
    }

    /// Delays the start of every call by `micros` microseconds.
    pub fn delay(call: &str, micros: u32) -> SyscallFault<'_> {
        SyscallFault { call, how: format!("delay_enter={micros}") }
    }
}

/// strace attached to one process. Dropping it detaches.
pub struct StraceInjector {
    process: Process,
    record: PathBuf,
}

/// Fails unless strace is installed.
pub fn preflight() -> Result<()> {
    need_program("strace", "strace")
}

impl StraceInjector {
    /// Attaches strace to all threads of a process, and returns once it is attached.
    pub fn attach(pid: u32, injection: &SyscallFault<'_>, dir: &Path) -> Result<StraceInjector> {
        StraceInjector::start(pid, &["-f"], injection, dir)
    }

    /// Attaches strace only to the process's thread called `name`.
    pub fn attach_thread(
        pid: u32,
        name: &str,
        injection: &SyscallFault<'_>,
        dir: &Path,
    ) -> Result<StraceInjector> {
        let is_it = |task: &fs::DirEntry| {
            fs::read_to_string(task.path().join("comm")).is_ok_and(|it| it.trim() == name)
        };
        let task = fs::read_dir(format!("/proc/{pid}/task"))?.flatten().find(is_it);
        let id = task.and_then(|task| task.file_name().to_str()?.parse().ok());
        StraceInjector::start(
            id.ok_or_else(|| Failure::harness(format!("no thread {name}")))?,
            &[],
            injection,
            dir,
        )
    }

    /// Returns how many times the system call `call` has been traced so far.
    pub fn count(&self, call: &str) -> Result<usize> {
        Ok(fs::read_to_string(&self.record)?.matches(&format!(" {call}(")).count())
    }

    fn start(
        pid: u32,
        flags: &[&str],
        injection: &SyscallFault<'_>,
        dir: &Path,
    ) -> Result<StraceInjector> {
        preflight()?;
        let record = dir.join("strace.out");
        if record.exists() {
            fs::remove_file(&record)?;
        }
        let SyscallFault { call, how } = injection;
        let mut command = Command::new("strace");
        command
            .args(flags)
            .args(["-tt", "-p", &pid.to_string(), "-o"])
            .arg(&record)
            .args(["-e", &format!("trace={call}")])
            .args(["-e", &format!("inject={call}:{how}")]);
        let (out, err) = (dir.join("strace.stdout"), dir.join("strace.stderr"));
        let process = Process::spawn("strace", command, &out, &err)?;
        let tracer = StraceInjector { process, record };
        tracer.wait_attached(pid)?;
        Ok(tracer)
    }

    /// How many calls failed because of the injection.
    pub fn injected(&self) -> Result<usize> {
        let text = fs::read_to_string(&self.record)?;
        Ok(text.lines().filter(|line| line.contains("(INJECTED)")).count())
    }

    /// Waits until the fault has been injected at least once; otherwise the run would prove nothing.
    pub fn wait_injected(&self, limit: Duration) -> Result<()> {
        wait_until(limit, "the injected error", || match self.injected() {
            Ok(0) => Err("no call has failed yet".to_owned()),
            Ok(_) => Ok(()),
            Err(failure) => Err(failure.to_string()),
        })
        .map_err(|failure| self.process.with_tail(Failure::harness(failure.to_string())))
    }

    fn wait_attached(&self, pid: u32) -> Result<()> {
        let path = format!("/proc/{pid}/status");
        wait_until(Duration::from_secs(20), "strace to attach", || {
            // An injected kill can end the process, and the tracing with it, before the first look.
            if fs::read_to_string(&self.record).is_ok_and(|it| it.contains("killed by SIGKILL")) {
                return Ok(());
            }
            let text = fs::read_to_string(&path).map_err(|error| error.to_string())?;
            let line = text.lines().find(|line| line.starts_with("TracerPid:")).unwrap_or("");
            let tracer: u32 = line.trim_start_matches("TracerPid:").trim().parse().unwrap_or(0);
            if tracer == 0 { Err("nobody traces it".to_owned()) } else { Ok(()) }
        })
        .map_err(|failure| {
            self.process.with_tail(Failure::harness(format!("strace could not attach: {failure}")))
        })?;
        require(self.record.exists(), || "strace writes no record".to_owned())
    }
}
