//! The end of the node: what happens when something cannot be made durable or a record is damaged.

use crate::error::Lost;
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Called once, with the reason, when something cannot be made durable or a stored record is
/// damaged (invariant 12: the node stops instead of pretending).
///
/// In production the hook ends the process and does not return. In simulation and in tests it
/// records the reason or panics, which ends the task that called. Either way the code that called
/// does not go on: [`FatalHook::stop`] unwinds if the hook returns. Clones share the "once".
#[derive(Clone)]
pub struct FatalHook {
    inner: Arc<Inner>,
}

/// Is told the reason, and what is lost if something is damaged.
type Hook = dyn Fn(&str, Option<Lost>) + Send + Sync;

struct Inner {
    turn: Mutex<()>,
    raised: AtomicBool,
    hook: Box<Hook>,
}

/// The payload of the unwinding that [`FatalHook::stop`] starts if the hook returned.
#[derive(Debug)]
pub struct StorageStopped(
    /// Why storage stopped.
    pub String,
);

impl FatalHook {
    /// A hook that hands the reason to `hook`, with what is lost if something is damaged.
    pub fn new(hook: impl Fn(&str, Option<Lost>) + Send + Sync + 'static) -> FatalHook {
        let inner =
            Inner { turn: Mutex::new(()), raised: AtomicBool::new(false), hook: Box::new(hook) };
        FatalHook { inner: Arc::new(inner) }
    }

    /// Hands `reason` to the hook, the first time; later reasons only follow from the first one. Whoever comes
    /// while the hook is at work waits for it: a second thread that unwound meanwhile would abort the process
    /// before the first has told why it ends.
    pub fn raise(&self, reason: &str) {
        self.raise_for(reason, None);
    }

    /// Raises because something is damaged.
    pub fn raise_lost(&self, lost: Lost, reason: &str) {
        self.raise_for(reason, Some(lost));
    }

    fn raise_for(&self, reason: &str, lost: Option<Lost>) {
        let _first = self.inner.turn.lock();
        if !self.inner.raised.swap(true, Ordering::AcqRel) {
            tracing::error!(reason, "the node cannot go on and stops");
            (self.inner.hook)(reason, lost);
        }
    }

    /// Raises and never returns: if the hook does, the calling thread or task unwinds with
    /// [`StorageStopped`] (in a build with `panic = "abort"` that ends the process).
    pub fn stop(&self, reason: &str) -> ! {
        self.raise(reason);
        unwind(reason)
    }

    /// As [`FatalHook::stop`], because something is damaged.
    pub fn stop_lost(&self, lost: Lost, reason: &str) -> ! {
        self.raise_lost(lost, reason);
        unwind(reason)
    }

    /// Whether the hook has been called.
    pub fn raised(&self) -> bool {
        self.inner.raised.load(Ordering::Acquire)
    }
}

fn unwind(reason: &str) -> ! {
    std::panic::resume_unwind(Box::new(StorageStopped(reason.to_owned())))
}

impl fmt::Debug for FatalHook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FatalHook").field("raised", &self.raised()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::time::Duration;

    /// In production the hook ends the process, which takes a moment.
    #[test]
    fn a_second_thread_waits_for_the_end() {
        let (at_work, working) = mpsc::channel();
        let (end, ending) = mpsc::channel::<()>();
        let (at_work, ending) = (Mutex::new(at_work), Mutex::new(ending));
        let fatal = FatalHook::new(move |reason, _| {
            at_work.lock().send(reason.to_owned()).unwrap();
            ending.lock().recv().unwrap();
        });
        let raise = |reason: &'static str| {
            let fatal = fatal.clone();
            std::thread::Builder::new().spawn(move || fatal.raise(reason)).unwrap()
        };
        let first = raise("first");
        assert_eq!(working.recv().unwrap(), "first");
        let second = raise("second");
        assert!(working.recv_timeout(Duration::from_millis(50)).is_err());
        assert!(!second.is_finished(), "it would unwind, and abort the process");
        end.send(()).unwrap();
        first.join().unwrap();
        second.join().unwrap();
        assert!(working.try_recv().is_err(), "the hook is called once");
    }
}
