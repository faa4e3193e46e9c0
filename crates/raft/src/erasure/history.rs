//! Removes the audit records of purged keys whose policy drops their history.

use super::background::{Wait, in_background, throttled};
use crate::local::LocalMember;
use conclave_core::audit::removal::{RemovedRecords, RemovedRun};
use conclave_core::limits::REMOVED_RUNS_PER_RECORD;
use conclave_core::ports::eraser::{ErasureActivity, ErasureHooks, ErasureProgress};
use conclave_core::state::State;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// The longest pause after reading or writing one audit file.
const MAX_FILE_PAUSE: Duration = Duration::from_secs(2);
/// Number of the state's change records that are examined at once.
const PAGE: usize = 1_000;

/// See [`conclave_core::ports::eraser::FileEraser::drop_history`].
pub(super) async fn drop_history(
    local: &Arc<LocalMember>,
    hooks: &dyn ErasureHooks,
) -> io::Result<Vec<String>> {
    // The state comes first, or its records could be copied to a file that has already been searched.
    let progress = hooks.progress();
    let runs =
        in_background(local, async move |local| find_in_state(&local, &*progress).await).await?;
    document(local, hooks, &RemovedRecords { journal: None, runs }).await?;
    let mut names = Vec::new();
    let files = local.deps.audit.all_files();
    let total = files.len() as u64;
    for (done, file) in (0..).zip(files) {
        hooks.progress().advance(ErasureActivity::RemoveHistory, done, total);
        let found = in_background(local, async move |local| {
            let find = || local.deps.audit.find_dropped(file, &State(&local.state.read()));
            throttled(&local, MAX_FILE_PAUSE, find).await
        });
        let found = found.await?;
        if found.runs.is_empty() {
            continue;
        }
        document(local, hooks, &undocumented(local, &found)).await?;
        let removed = in_background(local, async move |local| {
            throttled(&local, MAX_FILE_PAUSE, || local.deps.audit.remove_records(file, &found))
                .await
        });
        names.push(removed.await?);
    }
    Ok(names)
}

async fn find_in_state(
    local: &LocalMember,
    progress: &dyn ErasureProgress,
) -> io::Result<Vec<RemovedRun>> {
    let first = State(&local.state.read()).machine().audit_begins();
    let (mut runs, mut next, end) = (Vec::new(), 0, local.applier.newest().next_audit());
    while next < end {
        let search = || {
            let read = local.state.read();
            let page = State(&read).audit(next, PAGE);
            let dropped = page.iter().filter(|record| State(&read).drops_change(record));
            runs.extend(dropped.map(|record| RemovedRun::at(record.seq, &record.prev)));
            Ok(page.last().map_or(end, |last| last.seq + 1))
        };
        next = throttled(local, MAX_FILE_PAUSE, search).await?;
        let (done, total) = (next.saturating_sub(first), end.saturating_sub(first));
        progress.advance(ErasureActivity::SearchHistory, done, total);
    }
    Ok(runs)
}

/// Leaves out the change records that are placeholders in the state, because a member has documented them already.
fn undocumented(local: &LocalMember, found: &RemovedRecords) -> RemovedRecords {
    let (read, mut left) = (local.state.read(), found.clone());
    if found.journal.is_none() {
        left.runs.retain(|run| {
            let record = State(&read).audit(run.first, 1).pop();
            !record.is_some_and(|record| record.seq == run.first && record.is_removed())
        });
    }
    left
}

/// Documents a removal, and waits until this member's audit files have all change records so far.
async fn document(
    local: &LocalMember,
    hooks: &dyn ErasureHooks,
    removed: &RemovedRecords,
) -> io::Result<()> {
    for runs in removed.runs.chunks(REMOVED_RUNS_PER_RECORD) {
        hooks.document(RemovedRecords { journal: removed.journal, runs: runs.to_vec() }).await?;
    }
    let end = local.applier.newest().next_audit();
    let wait = Wait::new(local, "change records to reach the audit files");
    while local.deps.audit.changes.next() < end {
        wait.pause().await?;
    }
    Ok(())
}
