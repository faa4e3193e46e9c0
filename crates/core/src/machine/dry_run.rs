//! Dry runs, with which a front end finds out whether all steps of a request will succeed before it takes the first.

use super::apply::execute_unrecorded;
use super::command::Command;
use super::consequences::Consequences;
use super::entry::{Caller, EntryTime};
use super::outcome::{Effect, Refusal};
use crate::ports::replica::AppliedStateRecords;
use crate::state::overlay::{DryRunOverlay, OverlayChanges};
use parking_lot::Mutex;
use std::sync::Arc;

/// A sequence of commands that never enter the log. Each sees the effects of the earlier ones. A front end attaches it
/// to its in-process calls, and the mutations of those calls then run here, with all their checks.
///
/// A key use that carries one spends neither an approval nor a use, so the front end must discard its result.
#[derive(Clone, Default)]
pub struct DryRun(Arc<Mutex<Progress>>);

/// What the commands so far have left behind.
#[derive(Default)]
struct Progress {
    changed: OverlayChanges,
    /// The time of the last command. As in the log, that of the next is never earlier.
    time: Option<EntryTime>,
}

impl DryRun {
    /// Executes `command` as if it were the next entry after `state`.
    ///
    /// # Errors
    /// The refusal that the command would get.
    pub fn execute(
        &self,
        state: &dyn AppliedStateRecords,
        time: EntryTime,
        caller: &Caller,
        command: &Command,
        accepted: Consequences,
    ) -> Result<Effect, Refusal> {
        let mut progress = self.0.lock();
        let Progress { changed, time: last } = std::mem::take(&mut *progress);
        let time = last.map_or(time, |last| time.max(last));

        let mut records = DryRunOverlay { under: state, changed };
        let index = state.applied_index() + 1;
        let result =
            execute_unrecorded(&mut records, index, time, caller, command, accepted, false);
        *progress = Progress { changed: records.changed, time: Some(time) };
        result
    }

    /// Returns `state` with the effects of the commands so far.
    pub fn applied_to(&self, state: Box<dyn AppliedStateRecords>) -> Box<dyn AppliedStateRecords> {
        Box::new(DryRunOverlay { under: state, changed: self.0.lock().changed.clone() })
    }
}

impl AppliedStateRecords for DryRunOverlay<Box<dyn AppliedStateRecords>> {
    fn applied_index(&self) -> u64 {
        self.under.applied_index()
    }
}
