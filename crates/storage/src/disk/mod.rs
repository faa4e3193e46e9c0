//! Platform traits for the disk and for spawning threads. The simulator implements both on a single thread, and runs
//! the rest of this crate unchanged.

pub(crate) mod append_only_file;
pub(crate) mod file_system;
pub(crate) mod lock;
pub(crate) mod read_only;
pub(crate) mod small_file;
pub(crate) mod sync_paced_file;
pub(crate) mod unnamed;

use std::cell::Cell;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Once;
use std::time::Duration;

use redb::StorageBackend;
use tokio::time::Instant;

/// A future that a spawned thread or task runs to completion.
pub type SpawnedFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Whether [`Disk::open`] opens an existing file or creates a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must exist.
    Existing,
    /// The file must not exist; it is created empty.
    New,
}

/// The data directory of one node.
///
/// Names are relative paths with `/` as the separator and never leave the directory; `""` is the data directory itself.
/// The rest of the crate relies on these guarantees only:
///
/// - A write is durable once `sync_data` on its file has returned. Until then it may be lost, torn or reordered.
/// - Creating, renaming or removing a file is atomic, and durable after [`Disk::sync_dir`] on its directory.
/// - An open file stays usable after it is replaced or removed.
pub trait Disk: Send + Sync + 'static {
    /// Opens a file for random access. Fails with `NotFound` or `AlreadyExists`, depending on `mode`, or with any other
    /// I/O error.
    fn open(&self, name: &str, mode: OpenMode) -> io::Result<Box<dyn StorageBackend>>;

    /// Whether there is a file with this name.
    fn exists(&self, name: &str) -> io::Result<bool>;

    /// The names of the files in a directory, in ascending order, without the directory's name.
    fn list(&self, directory: &str) -> io::Result<Vec<String>>;

    /// Durably creates a directory unless it already exists.
    fn make_directory(&self, name: &str) -> io::Result<()>;

    /// Renames a file, replacing any existing file named `to`. Both names must be in the same directory.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file. Fails with `NotFound` if it does not exist.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes file creations, renames and removals in `directory` durable.
    fn sync_dir(&self, directory: &str) -> io::Result<()>;

    /// Returns how many bytes optional work may write without endangering the node's own writes.
    fn spare_bytes(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }

    /// Called when a write fails on a full disk: waits briefly and returns whether to retry. The simulator does not
    /// wait, since that would stall simulated time; there a full disk stops the node.
    fn wait_for_space(&self) -> bool {
        false
    }

    /// Returns the delay that the log writer adds before each commit: zero on a real disk, and the simulated sync
    /// latency in the simulator.
    fn commit_delay(&self) -> Duration {
        Duration::ZERO
    }
}

/// Runs `act`, retrying while it fails because the disk is full, so that the node recovers by itself once space is freed.
pub(crate) fn retry_while_disk_full<T, E: Into<io::Error>>(
    disk: &dyn Disk,
    mut act: impl FnMut() -> Result<T, E>,
) -> io::Result<T> {
    let mut is_waiting = false;
    loop {
        match act().map_err(Into::into) {
            Err(error) if is_full(&error) && disk.wait_for_space() => {
                if !std::mem::replace(&mut is_waiting, true) {
                    tracing::warn!(%error, "the disk is full; writes are blocked until space is available");
                }
            }
            done => return done,
        }
    }
}

/// Fails with `StorageFull` unless `bytes` can be written; see [`Disk::spare_bytes`].
pub fn require_space(disk: &dyn Disk, bytes: u64) -> io::Result<()> {
    let spare = disk.spare_bytes()?;
    if spare >= bytes {
        return Ok(());
    }
    let (needed, spare) = (bytes.div_ceil(1 << 20), spare >> 20);
    let what =
        format!("{needed} MiB are required, but only {spare} MiB are free beyond the reserve");
    Err(io::Error::new(io::ErrorKind::StorageFull, what))
}

pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Scheduling priority of a spawned thread when all cores are busy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ThreadPriority {
    /// For work that callers wait for.
    Normal,
    /// For work that should yield to normal-priority threads.
    Background,
}

/// Spawns long-running work such as the log writer: as a thread in production, as a task in the simulator.
pub trait Spawner: Send + Sync {
    /// Starts `task` under a human-readable name. Fails if the thread cannot be created.
    fn spawn(&self, name: &str, priority: ThreadPriority, task: SpawnedFuture) -> io::Result<()>;
}

/// Runs each task on its own OS thread, with a minimal runtime that supports timers but no network I/O, so that a
/// blocking sync does not delay other tasks.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadSpawner;

impl Spawner for ThreadSpawner {
    fn spawn(&self, name: &str, priority: ThreadPriority, task: SpawnedFuture) -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        let run = move || {
            if priority == ThreadPriority::Background {
                lower_thread_priority();
            }
            runtime.block_on(task);
        };
        std::thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
    }
}

/// The `nice(2)` increment for background threads. Competing with a busy thread, a background thread gets about a tenth
/// of a core.
const BACKGROUND: i32 = 10;

/// A background thread works at least this long, then sleeps for as long as it worked. CPU priority alone does not help
/// when the disk is the bottleneck, or when all nodes on a machine write their state at once.
const WORK_SLICE: Duration = Duration::from_millis(2);
/// Total sleep budget of a background thread. Long work must finish too, as it slows other work while it runs.
const SLEEP_BUDGET: Duration = Duration::from_millis(500);

thread_local! {
    /// On background threads only: the remaining sleep budget, and when the current stretch of work started.
    static WORK: Cell<Option<(Duration, Instant)>> = const { Cell::new(None) };
}

/// Throttle point for long-running work: may sleep on a background thread, and does nothing on other threads.
pub(crate) fn rest() {
    let Some((left, since)) = WORK.get() else { return };
    let pause = pause_after(since.elapsed(), left);
    if !pause.is_zero() {
        #[allow(clippy::disallowed_methods)]
        // This sleep is a throttle that lets other threads run; there is no event to wait for.
        std::thread::sleep(pause);
        WORK.set(Some((left - pause, Instant::now())));
    }
}

/// Returns how long to sleep after working for `worked`, given the remaining sleep budget `left`.
fn pause_after(worked: Duration, left: Duration) -> Duration {
    if worked < WORK_SLICE { Duration::ZERO } else { worked.min(left) }
}

/// Enables throttling for this thread and lowers its priority if permitted. On Linux `nice(2)` is per thread.
fn lower_thread_priority() {
    WORK.set(Some((SLEEP_BUDGET, Instant::now())));
    static REFUSED: Once = Once::new();
    if let Err(error) = rustix::process::nice(BACKGROUND) {
        REFUSED.call_once(|| {
            tracing::warn!(
                %error,
                "cannot lower the priority of background work: allow setpriority(2)"
            );
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::getpriority_process;

    /// Spawns a thread with `priority` and returns its nice value from `getpriority(2)`.
    fn nice_of(priority: ThreadPriority) -> i32 {
        let (tell, told) = std::sync::mpsc::channel();
        let task = async move { tell.send(getpriority_process(None).unwrap()).unwrap() };
        ThreadSpawner.spawn("test", priority, Box::pin(task)).unwrap();
        told.recv().unwrap()
    }

    #[test]
    fn a_thread_in_the_background_is_nicer_than_others() {
        let own = getpriority_process(None).unwrap();
        assert_eq!(nice_of(ThreadPriority::Normal), own);
        assert_eq!(nice_of(ThreadPriority::Background), (own + BACKGROUND).min(19));
        assert_eq!(getpriority_process(None).unwrap(), own, "others stay as they are");
    }

    #[test]
    fn a_thread_rests_as_long_as_it_works_up_to_a_bound() {
        for (worked_ms, left_ms, pause_ms) in
            [(1, 500, 0), (2, 500, 2), (17, 500, 17), (900, 500, 500), (17, 5, 5), (17, 0, 0)]
        {
            let [worked, left, pause] = [worked_ms, left_ms, pause_ms].map(Duration::from_millis);
            assert_eq!(pause_after(worked, left), pause, "{worked_ms} ms, {left_ms} ms left");
        }
    }

    #[test]
    fn only_threads_in_the_background_rest() {
        for (priority, left) in
            [(ThreadPriority::Background, Some(SLEEP_BUDGET)), (ThreadPriority::Normal, None)]
        {
            let (tell, told) = std::sync::mpsc::channel();
            let task = async move { tell.send(WORK.get().map(|(left, _)| left)).unwrap() };
            ThreadSpawner.spawn("test", priority, Box::pin(task)).unwrap();
            assert_eq!(told.recv().unwrap(), left);
        }
    }
}
