//! Turns Ctrl-C and SIGTERM into a flag, so that a run removes its processes, mounts and namespaces before it ends.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::signal::unix::{SignalKind, signal};

use crate::failure::{Result, require};

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

pub(super) fn catch() -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (mut interrupt, mut terminate) = runtime.block_on(async {
        Result::Ok((signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?))
    })?;
    std::thread::spawn(move || {
        runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => (),
                _ = terminate.recv() => (),
            }
        });
        IS_INTERRUPTED.store(true, Ordering::Relaxed);
    });
    Ok(())
}

/// Fails once the run is interrupted.
pub(super) fn check() -> Result<()> {
    require(!IS_INTERRUPTED.load(Ordering::Relaxed), || "the run was interrupted".to_owned())
}
