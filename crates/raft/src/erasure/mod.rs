//! The steps of an erasure pass that change this member's files. The service decides when they run, and signs the receipt.

mod background;
mod history;
mod material;

use crate::local::LocalMember;
use conclave_core::ports::eraser::{ErasedFiles, ErasureHooks, FileEraser};
use conclave_core::state::State;
use std::sync::Arc;

/// Frees the space of state files that snapshots have replaced, unless a pass is due that will overwrite them.
pub(crate) fn release_replaced(local: &LocalMember) {
    local.state.release_replaced(|| {
        let log = State(&local.state.read()).erasure_log().unwrap_or_default();
        log.latest > log.covered_by(local.id())
    });
}

/// Erases from this member's files what its state no longer holds.
pub(crate) struct MemberFileEraser(pub(crate) Arc<LocalMember>);

impl FileEraser for MemberFileEraser {
    fn drop_history<'a>(&'a self, hooks: &'a dyn ErasureHooks) -> ErasedFiles<'a> {
        Box::pin(history::drop_history(&self.0, hooks))
    }

    fn rewrite_state<'a>(&'a self, hooks: &'a dyn ErasureHooks) -> ErasedFiles<'a> {
        Box::pin(material::rewrite_state(&self.0, hooks))
    }

    fn erase_log<'a>(&'a self, hooks: &'a dyn ErasureHooks) -> ErasedFiles<'a> {
        Box::pin(material::erase_log(&self.0, hooks))
    }

    fn erase_snapshots<'a>(&'a self, hooks: &'a dyn ErasureHooks) -> ErasedFiles<'a> {
        Box::pin(material::erase_snapshots(&self.0, hooks))
    }
}
