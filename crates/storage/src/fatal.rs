//! Fatal storage errors: stops the node when a write cannot be made durable or a record is corrupt.

use crate::error::DataLossKind;
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A callback invoked once, with the reason, when a write cannot be made durable or a stored record is corrupt
/// (invariant 11: the node stops rather than continue with unreliable data).
///
/// In production the hook must not return, because the packaged program cannot unwind. In simulation and tests it records
/// the reason or panics, and [`FatalHook::stop`] unwinds if it returns. The hook fires once across all clones.
#[derive(Clone)]
pub struct FatalHook {
    inner: Arc<FatalHookState>,
}

/// Callback that receives the reason for a fatal error and, if data is corrupt, the kind of loss.
type FatalCallback = dyn Fn(&str, Option<DataLossKind>) + Send + Sync;

struct FatalHookState {
    turn: Mutex<()>,
    raised: AtomicBool,
    hook: Box<FatalCallback>,
}

/// The panic payload with which [`FatalHook::stop`] unwinds if the hook returns.
#[derive(Debug)]
pub struct FatalPanicPayload(
    /// Why storage stopped.
    pub String,
);

impl FatalHook {
    /// Wraps `hook`, which receives the reason and, if data is corrupt, the kind of loss.
    pub fn new(hook: impl Fn(&str, Option<DataLossKind>) + Send + Sync + 'static) -> Self {
        let inner = FatalHookState {
            turn: Mutex::new(()),
            raised: AtomicBool::new(false),
            hook: Box::new(hook),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Invokes the hook with `reason` on the first call only; later errors are consequences of the first. Concurrent
    /// callers block until the hook returns, because a second thread that unwound in the meantime would abort the
    /// process before the reason was reported.
    pub fn raise(&self, reason: &str) {
        self.raise_for(reason, None);
    }

    /// Raises the hook because data is corrupt or lost; `lost` tells the hook which kind.
    pub fn raise_lost(&self, lost: DataLossKind, reason: &str) {
        self.raise_for(reason, Some(lost));
    }

    fn raise_for(&self, reason: &str, lost: Option<DataLossKind>) {
        let _first = self.inner.turn.lock();
        if !self.inner.raised.swap(true, Ordering::AcqRel) {
            tracing::error!(reason, "fatal error; the node is stopping");
            (self.inner.hook)(reason, lost);
        }
    }

    /// Raises the hook and never returns. If the hook returns, the calling thread or task unwinds with
    /// [`FatalPanicPayload`]. Only the hooks of tests return.
    pub fn stop(&self, reason: &str) -> ! {
        self.raise(reason);
        unwind(reason)
    }

    /// Like [`FatalHook::stop`], but also reports which kind of data is corrupt or lost.
    pub fn stop_lost(&self, lost: DataLossKind, reason: &str) -> ! {
        self.raise_lost(lost, reason);
        unwind(reason)
    }

    /// Whether the hook has been called.
    pub fn raised(&self) -> bool {
        self.inner.raised.load(Ordering::Acquire)
    }
}

fn unwind(reason: &str) -> ! {
    std::panic::resume_unwind(Box::new(FatalPanicPayload(reason.to_owned())))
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

    /// In production the hook terminates the process, which takes a moment; other threads must block until then.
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
