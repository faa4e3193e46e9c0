//! Erases the files that can hold wrapped key material: the state file, log segments and snapshots.

use super::background::{MAX_STEP_PAUSE, Wait, in_background, throttled};
use crate::adapter::types::io_error;
use crate::local::LocalMember;
use conclave_core::ports::eraser::{ErasureActivity, ErasureHooks, ErasureProgress};
use conclave_storage::erasure::{DataFileKind, DoomedFile, DoomedFiles};
use conclave_storage::{LOG_DIRECTORY, SNAPSHOT_DIRECTORY};
use std::io;
use std::sync::Arc;

/// See [`conclave_core::ports::eraser::FileEraser::rewrite_state`].
pub(super) async fn rewrite_state(
    local: &Arc<LocalMember>,
    hooks: &dyn ErasureHooks,
) -> io::Result<Vec<String>> {
    // The copy is made from the synced state, which must include the erasures.
    sync_state(local, local.applied().unwrap_or(0)).await?;
    let progress = hooks.progress();
    in_background(local, async move |local| {
        // These go first, because the copy may need their space.
        overwrite_replaced(&local, &*progress).await?;
        let mut rewrite = local.state.begin_rewrite()?;
        while throttled(&local, MAX_STEP_PAUSE, || rewrite.copy_batch()).await? {
            let (copied, records) = rewrite.progress();
            progress.advance(ErasureActivity::CopyState, copied, records);
        }
        let wait = Wait::new(&local, "a pause between two syncs of the state");
        let replaced = loop {
            match rewrite.try_switch()? {
                Some(replaced) => break replaced,
                None => wait.pause().await?,
            }
        };
        local.applier.refresh_view();
        local.state.keep_replaced(replaced);
        overwrite_replaced(&local, &*progress).await
    })
    .await
}

/// Overwrites the state files that a rewrite or a snapshot has replaced. One that is still read is kept for a retry.
async fn overwrite_replaced(
    local: &LocalMember,
    progress: &dyn ErasureProgress,
) -> io::Result<Vec<String>> {
    let (wait, mut names) = (Wait::new(local, "the readers of the old state file"), Vec::new());
    while let Some(replaced) = local.state.take_replaced() {
        match replaced.try_close() {
            Ok(old) => {
                names =
                    overwrite(local, vec![old], progress, ErasureActivity::OverwriteState).await?
            }
            Err(in_use) => {
                local.state.keep_replaced(in_use);
                wait.pause().await?;
            }
        }
    }
    Ok(names)
}

/// See [`conclave_core::ports::eraser::FileEraser::erase_log`].
pub(super) async fn erase_log(
    local: &Arc<LocalMember>,
    hooks: &dyn ErasureHooks,
) -> io::Result<Vec<String>> {
    local.log.rotate().await?;
    let segments = in_background(local, async move |local| {
        let mut names = paths(&local, LOG_DIRECTORY)?;
        names.pop();
        open_all(&local, &names)
    });
    let segments = segments.await?;
    // Read after the segments were listed, so that they hold no later entry. A new leader may truncate the end.
    let end = local.log.last_index();
    let last = || end.min(local.log.last_index());
    let wait = Wait::new(local, "the end of the log to be committed");
    while local.applied() < last() {
        wait.pause().await?;
    }
    if let Some(last) = last() {
        hooks.before_log_purge(last).await;
        sync_state(local, last).await?;
        purge_log(local, last).await?;
    }
    // Repeating the purge also deletes segments that have no entries.
    let purged = local.log.purged_index().ok_or_else(|| io_error("the log is empty"))?;
    local.log.purge_to(purged, Vec::new()).await?;
    let progress = hooks.progress();
    in_background(local, async move |local| {
        if let Some(segment) = first_existing(&local, &segments)? {
            return Err(io_error(format!("{segment} was not deleted")));
        }
        local.deps.disk.sync_dir(LOG_DIRECTORY)?;
        overwrite(&local, segments, &*progress, ErasureActivity::OverwriteLog).await
    })
    .await
}

/// See [`conclave_core::ports::eraser::FileEraser::erase_snapshots`].
pub(super) async fn erase_snapshots(
    local: &Arc<LocalMember>,
    hooks: &dyn ErasureHooks,
) -> io::Result<Vec<String>> {
    let disk = &local.deps.disk;
    let snapshots = open_all(local, &paths(local, SNAPSHOT_DIRECTORY)?)?;
    // A staged file is only waited for, never overwritten: it may become the state file.
    let is_staged = |name: &String| DataFileKind::of(name) == Some(DataFileKind::StagedState);
    let wait = Wait::new(local, "a snapshot transfer or a backup download to end");
    while first_existing(local, &snapshots)?.is_some() || disk.list("")?.iter().any(is_staged) {
        local.machine.snapshots.forget_written();
        hooks.release_snapshots();
        wait.pause().await?;
    }
    let progress = hooks.progress();
    in_background(local, async move |local| {
        local.deps.disk.sync_dir(SNAPSHOT_DIRECTORY)?;
        local.deps.disk.sync_dir("")?;
        overwrite(&local, snapshots, &*progress, ErasureActivity::EraseSnapshots).await
    })
    .await
}

/// Waits until the state file is durable up to `index`, which must have been applied.
async fn sync_state(local: &LocalMember, index: u64) -> io::Result<()> {
    let wait = Wait::new(local, "the state to be synced");
    while !local.applier.is_durable(index) {
        local.applier.sync_soon();
        wait.pause().await?;
    }
    Ok(())
}

/// Has Raft purge the log up to `last`. Raft postpones this while it sends a snapshot or those entries to a peer.
async fn purge_log(local: &LocalMember, last: u64) -> io::Result<()> {
    let wait = Wait::new(local, "the log to be purged");
    while local.log.purged_index() < Some(last) {
        if let Some((raft, metrics)) = local.consensus().zip(local.metrics()) {
            if metrics.snapshot.map(|id| id.index) < Some(last) {
                raft.trigger().snapshot().await.map_err(io_error)?;
            } else {
                raft.trigger().purge_log(last).await.map_err(io_error)?;
            }
        }
        wait.pause().await?;
    }
    Ok(())
}

async fn overwrite(
    local: &LocalMember,
    files: Vec<DoomedFile>,
    progress: &dyn ErasureProgress,
    activity: ErasureActivity,
) -> io::Result<Vec<String>> {
    let names = files.iter().map(|file| file.name().to_owned()).collect();
    let mut files = DoomedFiles::new(files)?;
    while !files.is_done() {
        let (done, total) = throttled(local, MAX_STEP_PAUSE, || files.overwrite_part()).await?;
        progress.advance(activity, done, total);
    }
    Ok(names)
}

fn paths(local: &LocalMember, directory: &str) -> io::Result<Vec<String>> {
    Ok(local.deps.disk.list(directory)?.iter().map(|name| format!("{directory}/{name}")).collect())
}

fn open_all(local: &LocalMember, names: &[String]) -> io::Result<Vec<DoomedFile>> {
    names.iter().filter_map(|name| DoomedFile::open(&*local.deps.disk, name).transpose()).collect()
}

fn first_existing(local: &LocalMember, files: &[DoomedFile]) -> io::Result<Option<String>> {
    for file in files {
        if local.deps.disk.exists(file.name())? {
            return Ok(Some(file.name().to_owned()));
        }
    }
    Ok(None)
}
