//! Removes what a purge leaves in the state because finding it would make one log entry slow: approval requests that
//! hold the key's material or labels. A pass covers an erasure only after this sweep.

use super::model::ErasureSweep;
use crate::access::grant::Scope;
use crate::approvals::{ApprovalRecord, ApprovalState};
use crate::limits;
use crate::machine::command::{Command, SetKeyPolicy};
use crate::machine::context::ApplyContext;
use crate::state::State;

/// Examines a bounded number of approval requests. Returns whether the sweep has more to do.
pub(crate) fn advance(step: &mut ApplyContext) -> bool {
    super::start(step);
    let Some(mut log) = step.read().erasure_log().filter(|log| log.ready < log.latest) else {
        return false;
    };
    let new = ErasureSweep { covers: log.latest, started_ms: step.now_ms, after: None };
    let sweep = log.sweep.take().unwrap_or(new);
    let page = step.read().approvals(sweep.after, limits::APPROVALS_PER_TICK);
    for request in &page {
        if is_erased(&step.read(), request) {
            step.state.delete_approval(request);
        }
    }
    // The rest of a purged key's long history is removed by a timer that was due at the purge.
    let is_history_left = !step.read().due_timers(sweep.started_ms, 1).is_empty();
    if page.len() < limits::APPROVALS_PER_TICK && !is_history_left {
        log.ready = sweep.covers;
    } else {
        let after = page.last().map(|request| request.id).or(sweep.after);
        log.sweep = Some(ErasureSweep { after, ..sweep });
    }
    step.state.put_erasure_log(&log);
    log.ready < log.latest
}

/// Whether an approval request goes with its key: it holds the key's material or metadata, or is dropped history.
pub(crate) fn is_erased(state: &State<'_>, request: &ApprovalRecord) -> bool {
    let command = request.command();
    let key = match (command.key(), request.scope) {
        (Some(key), _) | (None, Scope::Key(key)) => key,
        (None, _) => return false,
    };
    let has_material = matches!(command, Command::CreateKey(_) | Command::RotateKey(_));
    let Some(tombstone) = state.tombstone(key.0) else {
        return has_material && state.key(key).is_some_and(|key| key.is_erased());
    };
    let has_metadata = matches!(
        command,
        Command::UpdateKey(_)
            | Command::SetKeyPolicy(SetKeyPolicy { extras: Some(_), .. })
            | Command::SetAlias(_)
            | Command::RegisterResource(_)
            | Command::UnregisterResource(_)
    );
    let is_the_purge = request.state == ApprovalState::Executed { index: tombstone.index };
    has_material || has_metadata || (tombstone.drops_history() && !is_the_purge)
}
