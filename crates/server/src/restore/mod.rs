//! Offline implementation of `conclave operator snapshot` and `recover-quorum`; no running cluster is needed.

pub(crate) mod revocation_log;
mod summary;

use crate::node::data_dir::new_cluster_marker::{READY, RESTORE_MARKER_FILE, UNFINISHED};
use crate::node::repair;
use conclave_formats::values::counted;
use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use conclave_cli::offline::OfflineResult;
use conclave_client::{Error, Reason};
use conclave_core::backup::{
    self, BackupFormatError, BackupHeader, BackupIncrement, BackupSignature,
};
use conclave_core::feature_levels;
use conclave_core::ports::platform::{Clock, Entropy};
use conclave_core::restore::LedgerGapPolicy;
use conclave_core::restore::ledger::LedgerSet;
use conclave_core::state::State;
use conclave_core::state::record_store::{MemoryRecords, Records, RecordsRead, Table};
use conclave_core::state::validate::is_well_formed;
use conclave_formats::text::{is_stream, read_large};
use conclave_raft::restore::force_new_cluster::{OfflineNodeFiles, is_entry};
use conclave_storage::{
    DirectoryLock, Disk, FatalHook, FsDisk, LOCK_FILE, LOST_AND_FOUND, SnapshotItem,
    SnapshotReader, ThreadSpawner, read_small_file, write_small_file_atomically,
};
use jiff::Timestamp;
use serde_json::{Value, json};
use uuid::Uuid;

use self::summary::RestoreSummary;
use crate::exit;
use crate::node::data_dir::{self, IDENTITY_FILE, KEY_FILE};
use crate::process::clock_and_entropy::{SystemClock, SystemEntropy};

const CONTENTS_DIFFER: &str = "the backup's contents do not match its signature";

/// An opened backup.
struct OpenedBackup {
    /// The backup header, with its time and log index advanced to the last increment in the file.
    header: BackupHeader,
    snapshot: SnapshotReader,
    /// A second reader of the snapshot, for [`Self::check_contents`].
    unchecked: SnapshotReader,
    points: BackupIncrementReader,
    /// The total number of log entries in the backup's increments.
    entries: u64,
    /// The number of bytes that an interrupted write left after the last signed increment.
    dropped_bytes: u64,
}

/// Reads the signed increments (points) that a node appended to a backup after the full snapshot.
#[derive(Clone)]
struct BackupIncrementReader {
    file: Arc<File>,
    at: u64,
    key: [u8; 32],
    before: BackupSignature,
}

impl BackupIncrementReader {
    /// Reads the next increment. Returns `None` after the last complete one, leaving `at` at its end offset.
    fn next(&mut self) -> Result<Option<BackupIncrement>, BackupReadError> {
        let (left, mut at) = (self.left()?, self.at);
        let take = |count: usize| {
            let mut bytes = vec![0; count];
            self.file.read_exact_at(&mut bytes, at)?;
            at += count as u64;
            Ok::<_, BackupReadError>(bytes)
        };
        match BackupIncrement::read(&self.key, &self.before, left, take) {
            Ok(Some((point, signature))) => {
                (self.at, self.before) = (at, signature);
                Ok(Some(point))
            }
            Ok(None) => Ok(None),
            Err(BackupReadError::Header(BackupFormatError::PointDamaged))
                if self.is_torn(left)? =>
            {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    fn left(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len().saturating_sub(self.at))
    }

    fn is_torn(&self, left: u64) -> io::Result<bool> {
        if left > backup::MAX_TAIL_BYTES {
            return Ok(false);
        }
        let mut tail = vec![0; usize::try_from(left).unwrap_or_default()];
        self.file.read_exact_at(&mut tail, self.at)?;
        Ok(backup::is_torn_tail(&self.key, &self.before, self.at, &tail))
    }
}

/// An error while reading the header or an increment of a backup file.
#[derive(Debug, thiserror::Error)]
enum BackupReadError {
    #[error(transparent)]
    Header(#[from] BackupFormatError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl BackupReadError {
    fn of(self, name: &str) -> Error {
        match self {
            Self::Header(error) => damaged(&name, &error),
            Self::Io(error) => unusable(&name, &error),
        }
    }
}

fn read_header_part(source: &mut dyn Read, count: usize) -> Result<Vec<u8>, BackupReadError> {
    let mut bytes = vec![0; count];
    source.read_exact(&mut bytes).map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof => BackupReadError::Header(BackupFormatError::NoBackup),
        _ => BackupReadError::Io(error),
    })?;
    Ok(bytes)
}

/// Copies a backup from a pipe into an unnamed temporary file, because it is read more than once. The header is checked
/// first, so that an endless device does not fill the disk.
fn copy_of_pipe(path: &Path) -> Result<File, BackupReadError> {
    let mut source = conclave_formats::text::open(path).map_err(io::Error::other)?;
    let mut copy = tempfile::tempfile()?;
    BackupHeader::read(|count| {
        let bytes = read_header_part(&mut source, count)?;
        copy.write_all(&bytes).map(|()| bytes).map_err(BackupReadError::Io)
    })?;
    io::copy(&mut source, &mut copy)?;
    copy.rewind()?;
    Ok(copy)
}

impl OpenedBackup {
    fn open(path: &Path) -> Result<Self, Error> {
        let name = path.display().to_string();
        let file =
            if is_stream(path) { copy_of_pipe(path) } else { File::open(path).map_err(Into::into) };
        let mut file = file.map_err(|error| error.of(&name))?;
        let take = |count| read_header_part(&mut file, count);
        let (mut header, before) =
            BackupHeader::read(take).map_err(|error: BackupReadError| error.of(&name))?;
        let from = file.stream_position().map_err(|error| unusable(&name, &error))?;
        let (file, at) = (Arc::new(file), from.saturating_add(header.state_bytes));
        let reader = || {
            SnapshotReader::inside(&name, file.clone(), from..at)
                .map_err(|error| damaged(&name, &error))
        };
        let (snapshot, unchecked) = (reader()?, reader()?);
        let points = BackupIncrementReader { file, at, key: header.command_key, before };
        let (mut all, mut entries) = (points.clone(), 0);
        while let Some(point) = all.next().map_err(|error| error.of(&name))? {
            if header.index.checked_add(1) != Some(point.first) {
                return Err(damaged(&name, &BackupFormatError::PointDamaged));
            }
            (header.at_ms, header.index) = (point.at_ms, point.last());
            entries += point.entries.len() as u64;
        }
        let dropped_bytes = all.left().map_err(|error| unusable(&name, &error))?;
        Ok(Self { header, snapshot, unchecked, points, entries, dropped_bytes })
    }

    /// Returns a note for the operator if an incomplete write was dropped from the end of the file.
    fn dropped(&self) -> Option<String> {
        (self.dropped_bytes > 0).then(|| {
            format!(
                "dropped an incomplete write ({}) at the end of the backup; the last signed \
                 change is log index {}, written {}",
                counted(self.dropped_bytes, "byte"),
                self.header.index,
                time(self.header.at_ms)
            )
        })
    }

    /// Reads the whole backup, and checks that it matches its signature and that this release can decode it. Returns the
    /// number of keys. Anybody can sign a backup, because its header names the signing key.
    fn check_contents(&mut self, name: &str) -> Result<u64, Error> {
        // Only the small `Meta` table is loaded.
        let mut state = MemoryRecords::default();
        let (mut keys, mut is_newer) = (0, false);
        for item in self.unchecked.by_ref() {
            let item = item.map_err(|error| damaged(&name, &error))?;
            let SnapshotItem::Record { table, key, value } = item else { continue };
            // The feature level is what a newer release's backup is refused for, with the advice to upgrade.
            if (!is_newer || table == Table::Meta) && !is_well_formed(table, &key, &value) {
                return Err(damaged(
                    &name,
                    &format!("a record in the table `{}` cannot be read", table.name()),
                ));
            }
            keys += u64::from(table == Table::Keys);
            if table == Table::Meta {
                state.put(table, &key, value);
                is_newer = State(&state).machine().feature_level() > feature_levels::SUPPORTED;
            }
        }
        if self.unchecked.digest() != Some(self.header.digest) {
            return Err(damaged(&name, &CONTENTS_DIFFER));
        }
        self.check_seal(name, &state)?;
        let mut points = self.points.clone();
        while !is_newer && let Some(point) = points.next().map_err(|error| error.of(name))? {
            if let Some((index, _)) =
                (point.first..).zip(&point.entries).find(|(at, it)| !is_entry(*at, it))
            {
                let what = format!(
                    "log entry {index} cannot be read: it is damaged, or a newer release wrote it"
                );
                return Err(damaged(&name, &what));
            }
        }
        Ok(keys)
    }

    /// Checks that the state belongs to the key that signed the header.
    fn check_seal(&self, name: &str, state: &dyn RecordsRead) -> Result<(), Error> {
        let belongs = State(state).seal().is_some_and(|seal| {
            let header = &self.header;
            seal.keyspace.0 == header.keyspace
                && seal.command_key.is_some_and(|key| key.public == header.command_key)
        });
        if belongs { Ok(()) } else { Err(damaged(&name, &CONTENTS_DIFFER)) }
    }

    fn json(&self) -> Value {
        let BackupHeader { cluster, cluster_name, keyspace, node, at_ms, index, .. } = &self.header;
        json!({
            "cluster_id": cluster,
            "cluster_name": cluster_name,
            "keyspace_id": keyspace,
            "node": node,
            "made_at": time(*at_ms),
            "log_index": index,
            "epoch": self.header.epoch,
            "shares": self.header.shares,
            "threshold": self.header.threshold,
            "dropped_bytes": self.dropped_bytes,
        })
    }

    fn text(&self) -> String {
        let BackupHeader { cluster, cluster_name, node, at_ms, index, .. } = &self.header;
        let BackupHeader { epoch, shares, threshold, .. } = &self.header;
        format!(
            "cluster {cluster_name} ({cluster}) as of {}, log index {index}, written by node {node}\n\
             unsealing requires {threshold} of {shares} shares of epoch {epoch}\n{}",
            time(*at_ms),
            self.dropped().map(|note| note + "\n").unwrap_or_default()
        )
    }
}

pub(crate) fn inspect(path: &Path) -> OfflineResult {
    let backup = OpenedBackup::open(path)?;
    Ok((json!({"backup": backup.json()}), backup.text()))
}

pub(crate) fn verify(path: &Path) -> OfflineResult {
    let mut backup = OpenedBackup::open(path)?;
    let name = path.display().to_string();
    let keys = backup.check_contents(&name)?;
    let mut json = backup.json();
    json["keys"] = keys.into();
    json["entries_since"] = backup.entries.into();
    let since = match backup.entries {
        0 => String::new(),
        1 => " in the snapshot, followed by 1 log entry".to_owned(),
        entries => format!(" in the snapshot, followed by {entries} log entries"),
    };
    let good = if backup.dropped_bytes > 0 { "otherwise intact" } else { "intact" };
    let text = format!("{}Backup {good}: {}{since}.\n", backup.text(), counted(keys, "key"));
    Ok((json!({"ok": true, "backup": json}), text))
}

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
    let (read, notes) = read_ledgers(ledgers, backup.header.cluster)?;
    let unknown = unknown(&backup.header, &read, ledgers.is_empty(), accepted_s)?;
    let begun = files.begin("RestoreBackup", lineage(), &read, unknown).await;
    let begun = begun.map_err(|error| unusable(&disk.root().display(), &error))?;
    mark_ready(disk)?;
    let summary = RestoreSummary {
        report: &begun.report,
        state_ms: backup.header.at_ms,
        now_ms: SystemClock.wall_ms(),
        disables_keys: unknown == LedgerGapPolicy::DisableKeys,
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
            Error::new(Reason::LocalFile, format!("{name}: {error}"), next)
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
            let next = format!("pass an old node's `ledger` file with --ledger FILE, or {accept}");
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

/// The inputs of `recover-quorum`.
pub(crate) struct QuorumRecoveryInputs {
    /// The time of the newest entry, in milliseconds since the Unix epoch.
    newest_ms: u64,
    ledgers: LedgerSet,
    notes: Vec<String>,
}

/// Checks the directory and the ledgers without changing anything, and says what `recover-quorum` would do.
pub(crate) async fn survey(
    data_dir: &Path,
    ledgers: &[PathBuf],
) -> Result<((Value, String), QuorumRecoveryInputs), Error> {
    if !data_dir.exists() {
        return Err(unusable(&data_dir.display(), &"the directory does not exist"));
    }
    if let Some((problem, next)) = data_dir::needs_migration(data_dir) {
        return Err(Error::new(Reason::LocalFile, problem, next));
    }
    let (disk, _lock) = lock_data_dir(data_dir)?;
    let identity =
        data_dir::read_identity(&*disk).map_err(|error| unusable(&data_dir.display(), &error))?;
    let files = open_existing(&disk)?;
    let (term, index, newest_ms) =
        files.newest().await.map_err(|error| unusable(&data_dir.display(), &error))?;
    let (ledgers, notes) = read_ledgers(ledgers, identity.cluster_id.unwrap_or_default())?;
    let keys = match ledgers.reach(newest_ms) {
        false => "All keys will be Disabled, because any key's latest change may be lost. If you \
         have a current ledger of another node, answer no and add --ledger FILE."
            .to_owned(),
        true => format!(
            "Revocations and protections recorded in the ledgers until {} will be kept. Other \
             keys will stay Enabled, even if the other nodes disabled them later. This node's own \
             ledger is no newer than its log.",
            time(ledgers.until_ms())
        ),
    };
    let text = format!(
        "Node {} has the log up to index {index} of term {term}, written {}. Later changes on the \
         other nodes will be lost, and their data directories will become unusable. {keys}",
        identity.node_id,
        time(newest_ms)
    );
    let json = json!({
        "node": identity.node_id,
        "term": term,
        "log_index": index,
        "newest_at": time(newest_ms),
    });
    Ok(((json, text), QuorumRecoveryInputs { newest_ms, ledgers, notes }))
}

pub(crate) async fn recover(data_dir: &Path, paths: &[PathBuf]) -> OfflineResult {
    let ((mut json, _), QuorumRecoveryInputs { newest_ms, ledgers, notes }) =
        survey(data_dir, paths).await?;
    let (disk, _lock) = lock_data_dir(data_dir)?;
    let failed = |error: io::Error| unusable(&data_dir.display(), &error);
    let files = open(&disk)?;
    files.replay().await.map_err(failed)?;
    let disables_keys = !ledgers.reach(newest_ms);
    let unknown =
        if disables_keys { LedgerGapPolicy::DisableKeys } else { LedgerGapPolicy::Unchanged };
    let begun = files.begin("RecoverQuorum", lineage(), &ledgers, unknown).await.map_err(failed)?;
    data_dir::leave_the_cluster(&*disk, &SystemEntropy).map_err(failed)?;
    mark_ready(&disk)?;
    let (report, now_ms) = (&begun.report, SystemClock.wall_ms());
    let summary = RestoreSummary { report, state_ms: newest_ms, now_ms, disables_keys, notes };
    summary.add_to(&mut json);
    let text = format!(
        "Recovered the log up to index {}, written {}.\n{}\
         next: start the node, unseal it, then join the other nodes to it.\n",
        json["log_index"],
        time(newest_ms),
        summary.text()
    );
    Ok((json, text))
}

/// Returns a new random lineage id, which invalidates everything that the previous cluster signed.
pub fn lineage() -> [u8; 16] {
    let mut random = [0; 16];
    SystemEntropy.fill(&mut random);
    random
}

/// Opens the data directory and takes its exclusive lock.
fn lock_data_dir(data_dir: &Path) -> Result<(Arc<FsDisk>, DirectoryLock), Error> {
    let refused = |error: conclave_storage::OpenError| {
        Error::new(Reason::LocalFile, error.to_string(), error.next())
    };
    let disk = FsDisk::open(data_dir).map_err(refused)?;
    Ok((Arc::new(disk), DirectoryLock::acquire(data_dir).map_err(refused)?))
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
