//! The seams behind which the operating system hangs: the disk and the writer's thread. The
//! simulator implements both on one thread; everything else in this crate is the same code.

use std::cell::Cell;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Once;
use std::time::Duration;

use redb::StorageBackend;
use tokio::time::Instant;

/// What a new thread or task runs to its end.
pub type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// How [`Disk::open`] treats the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must be there.
    Existing,
    /// The file must not be there; it is created, empty.
    New,
}

/// The data directory of one node.
///
/// Names are relative, `/` between directory and file, and never leave the directory; `""` is the
/// data directory itself. What the rest of the crate relies on, and no more:
///
/// - a write is durable once `sync_data` of its file has returned, and may be lost, torn or
///   reordered before;
/// - creating, renaming and removing a name is atomic, and durable once [`Disk::sync_dir`] of its
///   directory has returned;
/// - an open file stays usable after its name was replaced or removed.
pub trait Disk: Send + Sync + 'static {
    /// Opens a file for random access. Errors: `NotFound` or `AlreadyExists` as the mode says, else
    /// whatever the disk answers.
    fn open(&self, name: &str, mode: OpenMode) -> io::Result<Box<dyn StorageBackend>>;

    /// Whether there is a file with this name.
    fn exists(&self, name: &str) -> io::Result<bool>;

    /// The names of the files in a directory, in ascending order, without the directory's name.
    fn list(&self, directory: &str) -> io::Result<Vec<String>>;

    /// Makes a directory (durably) if it is not there.
    fn make_directory(&self, name: &str) -> io::Result<()>;

    /// Renames a file, replacing what had the new name. Both names lie in one directory.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a name. Fails with `NotFound` if there is none.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes what happened to the names in a directory durable.
    fn sync_dir(&self, directory: &str) -> io::Result<()>;

    /// A write has found no room: waits a moment for some, and says whether to write again. The simulator does
    /// not wait, which would stop its time; there a full disk ends the node.
    fn waits_for_room(&self) -> bool {
        false
    }

    /// How long the log writer waits before each commit: zero on a real disk, where the sync itself
    /// takes its time; the simulator's share of virtual time otherwise.
    fn commit_delay(&self) -> Duration {
        Duration::ZERO
    }
}

/// Does something that needs room on the disk. On a full disk it tries again until there is room, so that the
/// node goes on by itself.
pub(crate) fn patiently<T, E: Into<io::Error>>(
    disk: &dyn Disk,
    mut act: impl FnMut() -> Result<T, E>,
) -> io::Result<T> {
    let mut is_waiting = false;
    loop {
        match act().map_err(Into::into) {
            Err(error) if is_full(&error) && disk.waits_for_room() => {
                if !std::mem::replace(&mut is_waiting, true) {
                    tracing::warn!(%error, "a write waits until there is room on the disk");
                }
            }
            done => return done,
        }
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// What a thread is to the others when all cores are busy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// Somebody waits for what it does.
    Normal,
    /// It gives way to those that somebody waits for.
    Background,
}

/// Runs the writer loop: on a thread of its own in production, as a task in the simulator.
pub trait Spawner: Send + Sync {
    /// Starts `task` under a name for humans. Fails if no thread can be had.
    fn spawn(&self, name: &str, priority: Priority, task: Task) -> io::Result<()>;
}

/// One operating system thread for each task, with a small executor that waits for nothing but the
/// task and its timers (no network), so that a blocking sync disturbs nobody.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadSpawner;

impl Spawner for ThreadSpawner {
    fn spawn(&self, name: &str, priority: Priority, task: Task) -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        let run = move || {
            if priority == Priority::Background {
                give_way();
            }
            runtime.block_on(task);
        };
        std::thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
    }
}

/// How much nicer than its process a thread in the background is (`nice(2)`): beside a busy thread it
/// has a tenth of a core.
const BACKGROUND: i32 = 10;

/// A thread in the background works so long at a time, and then rests as long: a priority is no help where
/// the disk is what others wait for, nor if all nodes of a machine write their state at the same moment.
const WORKS_FOR: Duration = Duration::from_millis(2);
/// It rests no longer than this in all. Long work has to end, too: others wait longer while it goes on.
const RESTS_FOR: Duration = Duration::from_millis(500);

thread_local! {
    /// How long this thread may rest, and since when it has worked, if it is one in the background.
    static WORK: Cell<Option<(Duration, Instant)>> = const { Cell::new(None) };
}

/// Long work calls this again and again: a thread in the background rests then, others go on.
pub(crate) fn rest() {
    let Some((left, since)) = WORK.get() else { return };
    let pause = pause_after(since.elapsed(), left);
    if !pause.is_zero() {
        #[allow(clippy::disallowed_methods)]
        // Others work meanwhile: there is nothing to wait for.
        std::thread::sleep(pause);
        WORK.set(Some((left - pause, Instant::now())));
    }
}

/// How long a thread rests that has worked so long, and may rest so long altogether.
fn pause_after(worked: Duration, left: Duration) -> Duration {
    if worked < WORKS_FOR { Duration::ZERO } else { worked.min(left) }
}

/// Lowers the priority of this thread, where the system lets it; on Linux `nice(2)` is of the thread.
fn give_way() {
    WORK.set(Some((RESTS_FOR, Instant::now())));
    static REFUSED: Once = Once::new();
    if let Err(error) = rustix::process::nice(BACKGROUND) {
        REFUSED.call_once(|| {
            tracing::warn!(
                %error,
                "work in the background has the priority of everything else: allow setpriority(2)"
            );
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::getpriority_process;

    /// The priority of a thread for this, by `getpriority(2)`.
    fn nice_of(priority: Priority) -> i32 {
        let (tell, told) = std::sync::mpsc::channel();
        let task = async move { tell.send(getpriority_process(None).unwrap()).unwrap() };
        ThreadSpawner.spawn("test", priority, Box::pin(task)).unwrap();
        told.recv().unwrap()
    }

    #[test]
    fn a_thread_in_the_background_is_nicer_than_others() {
        let own = getpriority_process(None).unwrap();
        assert_eq!(nice_of(Priority::Normal), own);
        assert_eq!(nice_of(Priority::Background), (own + BACKGROUND).min(19));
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
        for (priority, left) in [(Priority::Background, Some(RESTS_FOR)), (Priority::Normal, None)]
        {
            let (tell, told) = std::sync::mpsc::channel();
            let task = async move { tell.send(WORK.get().map(|(left, _)| left)).unwrap() };
            ThreadSpawner.spawn("test", priority, Box::pin(task)).unwrap();
            assert_eq!(told.recv().unwrap(), left);
        }
    }
}
