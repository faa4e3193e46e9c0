//! Offline implementation of `conclave operator snapshot` and `recover-quorum`; no running cluster is needed.

mod backup_file;
mod backup_ledger;
pub(crate) mod offsite;
mod promotion;
mod recover_quorum;
pub(crate) mod retirement;
mod summary;

use backup_file::{BackupIncrementReader, CONTENTS_DIFFER, OpenedBackup};
pub(crate) use backup_file::{inspect, verify};
pub(crate) use backup_ledger::write_ledger;
use conclave_core::machine::command_name::CommandName;
use conclave_formats::values::counted;
use conclave_node::data_dir::new_cluster_marker::{READY, RESTORE_MARKER_FILE, UNFINISHED};
use conclave_node::repair;
pub(crate) use recover_quorum::{recover, survey};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use conclave_cli::offline::OfflineResult;
use conclave_client::{Error, Reason};
use conclave_core::backup::BackupHeader;
use conclave_core::ports::platform::{Clock, Entropy};
use conclave_core::restore::LedgerGapPolicy;
use conclave_core::restore::ledger::LedgerSet;
use conclave_formats::text::{packaging, read_large};
use conclave_raft::restore::force_new_cluster::OfflineNodeFiles;
use conclave_storage::{
    DirectoryLock, Disk, FatalHook, FsDisk, LOCK_FILE, LOST_AND_FOUND, OpenError, ThreadSpawner,
    read_small_file, write_small_file_atomically,
};
use jiff::Timestamp;
use serde_json::json;
use uuid::Uuid;

use self::summary::RestoreSummary;
use conclave_node::data_dir::{IDENTITY_FILE, KEY_FILE};
use conclave_node::exit;
use conclave_node::process::clock_and_entropy::{SystemClock, SystemEntropy};

pub(crate) async fn restore(
    path: &Path,
    data_dir: &Path,
    ledgers: &[PathBuf],
    accepted_s: Option<i64>,
) -> OfflineResult {
    let backup = OpenedBackup::open(path)?;
    let (disk, _lock) = lock_data_dir(data_dir)?;
    let is_ours = |name: &std::ffi::OsStr| name != LOCK_FILE && name != LOST_AND_FOUND;
    let entries = fs::read_dir(data_dir).map_err(|error| unusable(&data_dir.display(), &error))?;
    let is_used = entries.flatten().any(|entry| is_ours(&entry.file_name()));
    let left = is_left_by_a_restore(&*disk);
    if left.map_err(|error| unusable(&data_dir.display(), &error))? {
        clear(data_dir);
    } else if is_used {
        let message = format!("{} is not empty", data_dir.display());
        let next = "choose a new or empty directory; a restore never overwrites data";
        return Err(Error::new(Reason::LocalFile, message, next));
    }
    let name = path.display().to_string();
    build(backup, &name, &disk, ledgers, accepted_s).await.inspect_err(|_| clear(data_dir))
}

/// Returns whether the directory holds only the leftovers of an interrupted restore. A directory that a node has used
/// has a key file, and may be the cluster's last copy, left by an interrupted `recover-quorum`.
fn is_left_by_a_restore(disk: &dyn Disk) -> io::Result<bool> {
    let is_marked =
        read_small_file(disk, RESTORE_MARKER_FILE)?.is_some_and(|mark| mark == UNFINISHED);
    Ok(is_marked && !disk.exists(KEY_FILE)? && !disk.exists(IDENTITY_FILE)?)
}

/// Removes the files of a restore. The marker goes last, so a partly cleared directory stays marked unfinished.
fn clear(data_dir: &Path) {
    let entries = fs::read_dir(data_dir).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.retain(|path| !path.ends_with(LOCK_FILE) && !path.ends_with(LOST_AND_FOUND));
    paths.sort_by_key(|path| path.ends_with(RESTORE_MARKER_FILE));
    for path in paths {
        if repair::remove(&path).is_err() {
            break;
        }
    }
}

async fn build(
    mut backup: OpenedBackup,
    name: &str,
    disk: &Arc<FsDisk>,
    ledgers: &[PathBuf],
    accepted_s: Option<i64>,
) -> OfflineResult {
    backup.check_contents(name)?;
    let files = open(disk)?;
    files.take(&mut backup.snapshot).map_err(|error| damaged(&name, &error))?;
    if backup.snapshot.digest() != Some(backup.header.digest) {
        return Err(damaged(&name, &CONTENTS_DIFFER));
    }
    apply_increments(&files, &mut backup.points, name).await?;
    // Check again after replay: a forged snapshot could use its appended log entries to install the real seal.
    backup.check_seal(name, &files.read())?;
    let (read, mut notes) = read_ledgers(ledgers, backup.header.cluster)?;
    let unknown = unknown(&backup.header, &read, ledgers.is_empty(), accepted_s)?;
    if unknown == LedgerGapPolicy::Unchanged {
        notes.extend(outdated(&backup.header, &read));
    }
    let members = conclave_core::state::State(&files.read()).members();
    notes.extend(members.layout().witnesses.iter().map(|id| {
        format!(
            "node {id} is a witness and cannot be unsealed, so start this directory as another node"
        )
    }));
    let begun = files.begin(CommandName::RestoreBackup.as_str(), lineage(), &read, unknown).await;
    let begun = begun.map_err(|error| unusable(&disk.root().display(), &error))?;
    mark_ready(disk)?;
    let summary = RestoreSummary {
        report: &begun.report,
        state_ms: backup.header.at_ms,
        now_ms: SystemClock.wall_ms(),
        gap: unknown,
        notes: backup.dropped().into_iter().chain(notes).collect(),
    };
    let mut json =
        json!({"backup": backup.json(), "data_dir": disk.root(), "log_index": begun.index});
    summary.add_to(&mut json);
    let text = format!(
        "Restored the cluster into the directory {}, as of {}.\n{}\
         next: start the node, unseal it with {}, then join the other nodes to it.\n",
        disk.root().display(),
        time(backup.header.at_ms),
        summary.text(),
        counted(backup.header.threshold.into(), "share"),
    );
    Ok((json, text))
}

/// Applies the log entries that were appended to the backup after its snapshot.
async fn apply_increments(
    files: &OfflineNodeFiles,
    points: &mut BackupIncrementReader,
    name: &str,
) -> Result<(), Error> {
    let mut has_some = false;
    while let Some(point) = points.next().map_err(|error| error.of(name))? {
        let entries = point.entries.into_iter().map(|entry| Arc::from(Vec::from(entry)));
        let added = files.go_on((point.first..).zip(entries).collect()).await;
        added.map_err(|error| damaged(&name, &error))?;
        has_some = true;
    }
    match has_some {
        true => files.replay().await.map_err(|error| damaged(&name, &error)),
        false => Ok(()),
    }
}

/// Reads revocation logs (`ledger` files). Also returns a note for each file that ends with an incomplete write.
fn read_ledgers(paths: &[PathBuf], cluster: Uuid) -> Result<(LedgerSet, Vec<String>), Error> {
    let (mut ledgers, mut notes) = (LedgerSet::default(), Vec::new());
    for path in paths {
        let name = path.display();
        let file = read_large(path).map_err(|error| unusable(&name, &error))?;
        let dropped = ledgers.read_copy(&file, cluster).map_err(|error| {
            let next = "use the `ledger` file of another node of the old cluster";
            let why = packaging(&file).map_or(error.to_string(), |cause| cause.to_string());
            Error::new(Reason::LocalFile, format!("{name}: {why}"), next)
        })?;
        if dropped > 0 {
            notes.push(format!(
                "dropped an incomplete write ({}) at the end of {name}",
                counted(dropped as u64, "byte")
            ));
        }
    }
    Ok((ledgers, notes))
}

/// Returns a warning if the ledgers are known to end before the old cluster did.
fn outdated(header: &BackupHeader, ledgers: &LedgerSet) -> Option<String> {
    let cause = match (ledgers.reach(header.at_ms), ledgers.is_saved()) {
        (false, _) => "the ledger ends before the backup",
        (true, true) => "the ledger was saved while the old cluster was running",
        (true, false) => return None,
    };
    Some(format!(
        "{cause}, so keys that were disabled and credentials that were revoked after {} work again; if an \
         old node's `ledger` file survives, restore again with it",
        time(header.at_ms.max(ledgers.until_ms()))
    ))
}

/// Decides how to treat keys for the period that no revocation log covers. With no log, the operator must opt in.
fn unknown(
    header: &BackupHeader,
    ledgers: &LedgerSet,
    has_no_ledger: bool,
    accepted_s: Option<i64>,
) -> Result<LedgerGapPolicy, Error> {
    let until_ms = header.at_ms.max(ledgers.until_ms());
    let until = time(until_ms);
    let accept = format!("pass --accept-ledger-as-of {until} to restore all keys as Disabled");
    match accepted_s {
        None if has_no_ledger => {
            let message =
                format!("without a revocation ledger, revocations after {until} are unknown");
            let next = format!(
                "pass an old node's `ledger` file, or else the one that was saved with the backup, with --ledger FILE, or {accept}"
            );
            Err(Error::new(Reason::InvalidArgument, message, next))
        }
        None => Ok(LedgerGapPolicy::Unchanged),
        Some(accepted_s) if accepted_s > i64::try_from(until_ms / 1_000).unwrap_or(i64::MAX) => {
            let message = format!(
                "--accept-ledger-as-of is too late: key states are known only until {until}"
            );
            Err(Error::new(Reason::InvalidArgument, message, accept))
        }
        Some(_) => Ok(LedgerGapPolicy::DisableKeys),
    }
}

/// Returns a new random lineage id, which invalidates everything that the previous cluster signed.
pub fn lineage() -> [u8; 16] {
    let mut random = [0; 16];
    SystemEntropy.fill(&mut random);
    random
}

/// Like [`lock_data_dir`], for the directory of a node that has run this data format.
fn lock_existing(data_dir: &Path) -> Result<(Arc<FsDisk>, DirectoryLock), Error> {
    check_existing(data_dir)?;
    lock_data_dir(data_dir)
}

fn check_existing(data_dir: &Path) -> Result<(), Error> {
    if !data_dir.exists() {
        return Err(unusable(&data_dir.display(), &"the directory does not exist"));
    }
    if let Some((problem, next)) = conclave_node::data_dir::needs_migration(data_dir) {
        return Err(Error::new(Reason::LocalFile, problem, next));
    }
    Ok(())
}

/// Opens the data directory and takes its exclusive lock.
fn lock_data_dir(data_dir: &Path) -> Result<(Arc<FsDisk>, DirectoryLock), Error> {
    try_lock(data_dir).map_err(|error| open_error(&error))
}

fn try_lock(data_dir: &Path) -> Result<(Arc<FsDisk>, DirectoryLock), OpenError> {
    Ok((Arc::new(FsDisk::open(data_dir)?), DirectoryLock::acquire(data_dir)?))
}

fn open_error(error: &OpenError) -> Error {
    Error::new(Reason::LocalFile, error.to_string(), error.next())
}

/// Opens the state database and Raft log of a stopped node, creating them if they are missing.
///
/// # Errors
/// Fails if the files are corrupt or on an I/O error.
pub fn open_existing(disk: &Arc<FsDisk>) -> Result<OfflineNodeFiles, Error> {
    let fatal = FatalHook::new(|reason, _| {
        // If stderr cannot be written, the exit code still reports the failure.
        let _ = writeln!(io::stderr(), "error: {reason}");
        std::process::exit(exit::FATAL.into())
    });
    let files =
        OfflineNodeFiles::open(disk.clone(), Arc::new(SystemClock), Arc::new(ThreadSpawner), fatal);
    files.map_err(|error| unusable(&disk.root().display(), &error))
}

/// Marks the directory as unfinished, so that no node starts from it, then opens its state and log.
fn open(disk: &Arc<FsDisk>) -> Result<OfflineNodeFiles, Error> {
    write_mark(disk, UNFINISHED)?;
    open_existing(disk)
}

/// Marks the data directory as ready, so that the next start creates a new cluster from it.
///
/// # Errors
/// Fails if the marker file cannot be written.
pub fn mark_ready(disk: &FsDisk) -> Result<(), Error> {
    write_mark(disk, READY)
}

fn write_mark(disk: &FsDisk, mark: &[u8]) -> Result<(), Error> {
    write_small_file_atomically(disk, RESTORE_MARKER_FILE, mark)
        .map_err(|error| unusable(&disk.root().display(), &error))
}

fn unusable(what: &dyn std::fmt::Display, why: &dyn std::fmt::Display) -> Error {
    let next = "check the path, its permissions and free disk space";
    Error::new(Reason::LocalFile, format!("{what} cannot be used: {why}"), next)
}

fn damaged(what: &dyn std::fmt::Display, why: &dyn std::fmt::Display) -> Error {
    Error::new(
        Reason::LocalFile,
        format!("{what}: {why}"),
        "use another backup, or another copy of this one",
    )
}

fn time(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(|ms| Timestamp::from_second(ms / 1_000).ok());
    time.map_or_else(String::new, |time| time.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_an_interrupted_restore_has_left_may_be_cleared() {
        /// A test case: file names with their contents, and whether a restore may delete those files.
        type LeftoverFilesCase<'a> = (&'a [(&'a str, &'a [u8])], bool);
        let cases: [LeftoverFilesCase<'_>; 5] = [
            (&[(RESTORE_MARKER_FILE, UNFINISHED), ("state.redb", b"")], true),
            (&[], false),
            (&[(RESTORE_MARKER_FILE, b"a file of somebody else")], false),
            (&[(RESTORE_MARKER_FILE, UNFINISHED), (KEY_FILE, b"key")], false),
            (&[(RESTORE_MARKER_FILE, UNFINISHED), (IDENTITY_FILE, b"damaged")], false),
        ];
        for (number, (files, expected)) in cases.into_iter().enumerate() {
            let parent = tempfile::tempdir().unwrap();
            let disk = FsDisk::open(parent.path().join("data")).unwrap();
            for (name, bytes) in files {
                write_small_file_atomically(&disk, name, bytes).unwrap();
            }
            assert_eq!(is_left_by_a_restore(&disk).unwrap(), expected, "case {number}");
        }
    }
}
