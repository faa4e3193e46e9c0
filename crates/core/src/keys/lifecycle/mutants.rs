//! Mutants for each cell of the lifecycle table: an allowed action is refused, a refused action succeeds without
//! changing the state, and a timer has no effect.

use super::{KeyAction, KeyState, KeyTimer};
use std::cell::Cell;

/// A cell of the lifecycle table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LifecycleTableCell {
    /// The result of an action in a state.
    Action(KeyState, KeyAction),
    /// The result of a timer in a state.
    Timer(KeyState, KeyTimer),
}

thread_local! {
    static FLIPPED: Cell<Option<LifecycleTableCell>> = const { Cell::new(None) };
}

/// Runs `f` with the result of one lifecycle table cell inverted for this thread.
pub fn with_flipped<T>(cell: LifecycleTableCell, f: impl FnOnce() -> T) -> T {
    let _back_at_the_end = FlippedCellGuard;
    FLIPPED.set(Some(cell));
    f()
}

/// A guard that restores the inverted table cell on drop, even if the test panics.
struct FlippedCellGuard;

impl Drop for FlippedCellGuard {
    fn drop(&mut self) {
        FLIPPED.set(None);
    }
}

pub(crate) fn is_flipped(cell: LifecycleTableCell) -> bool {
    FLIPPED.get() == Some(cell)
}
