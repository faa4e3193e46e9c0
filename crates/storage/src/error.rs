//! Why a file could not be opened or used.

use crate::disk::is_full;
use std::io;

/// Recovery instructions for the operator of a node whose data is damaged. That data may be the last copy of the keys.
pub const LOST_NODE: &str =
    "keep the data directory, and run on this host: conclave operator assess";

/// The kind of loss behind a fatal error, which determines how the node repairs itself on restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataLossKind {
    /// The state machine's data, which can be fetched again from other members.
    State,
    /// The Raft log and vote, which no peer can restore. The node must rejoin as a new member.
    Word,
    /// The node's membership: an Operator has replaced it, and the node rejoins under this new member id.
    Place(u64),
    /// Peers report that the data directory was rolled back. No file is discarded: the node restarts and waits.
    Trust,
}

/// Why the data directory or a file in it cannot be opened. The message states the problem; [`OpenError::next`] returns
/// the suggested fix.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A system call failed.
    #[error("{file}: cannot {action}: {source}")]
    Io {
        /// The file or directory.
        file: String,
        /// The operation that failed.
        action: &'static str,
        /// The expected file type: `regular file` or `directory`.
        kind: &'static str,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// redb cannot open the file: locked, damaged or not a database.
    #[error("{file}: the database cannot be opened: {source}")]
    Database {
        /// Name of the database file.
        file: String,
        /// The underlying redb error.
        source: redb::Error,
    },
    /// A record is corrupt, or the records are inconsistent with each other.
    #[error("{what}")]
    Damaged {
        /// Description of the corruption, naming the file and the location in it.
        what: String,
        /// The kind of data lost to the corruption.
        lost: DataLossKind,
    },
    /// The file was written by a newer release.
    #[error("{file}: written in format {found}, but this release supports only format {known}")]
    NewerFormat {
        /// Name of the file.
        file: String,
        /// The format version found in the file.
        found: u32,
        /// The newest format that this release reads.
        known: u32,
    },
    /// The file was written before the first release.
    #[error(
        "{file}: written in format {found} by a development version, but this release reads format {known}"
    )]
    OlderFormat {
        /// Name of the file.
        file: String,
        /// The format version found in the file.
        found: u32,
        /// The format that this release reads.
        known: u32,
    },
    /// Another process holds the lock on the data directory.
    #[error(
        "{directory}: the data directory is in use by another process{holder}; each node needs its own directory"
    )]
    Locked {
        /// The data directory.
        directory: String,
        /// The lock holder, formatted as ` (pid N)`; empty if unknown.
        holder: String,
    },
    /// A file or directory is accessible to other users.
    #[error("{path}: mode {mode:04o} allows access by other users; the mode must be {allowed:04o}")]
    Permissions {
        /// The file or directory.
        path: String,
        /// The actual permission bits.
        mode: u32,
        /// The required permission bits.
        allowed: u32,
    },
}

impl OpenError {
    /// Returns the kind of data lost, or `None` if the error is not caused by corruption.
    pub fn lost(&self) -> Option<DataLossKind> {
        match self {
            Self::Damaged { lost, .. } => Some(*lost),
            Self::Database { source: redb::Error::Corrupted(_), .. } => Some(DataLossKind::State),
            _ => None,
        }
    }

    /// Returns the suggested next step for the operator.
    pub fn next(&self) -> String {
        match self {
            Self::Io { source, .. } | Self::Database { source: redb::Error::Io(source), .. }
                if is_full(source) =>
            {
                "free disk space, and try again".to_owned()
            }
            Self::Io { kind, .. } => format!(
                "check that the path exists, is a {kind} and belongs to the user that runs the node"
            ),
            Self::Database { .. } => format!(
                "if another process has the file open, stop that process; otherwise the file is damaged: check the \
                 disk; if the error persists, {LOST_NODE}"
            ),
            Self::Damaged { .. } => format!("check the disk; if the error persists, {LOST_NODE}"),
            Self::NewerFormat { .. } => "start the release that wrote the file".to_owned(),
            Self::OlderFormat { .. } => {
                "start the version that wrote the file, or start with an empty `data_dir`"
                    .to_owned()
            }
            Self::Locked { .. } => "stop that process or configure another `data_dir`".to_owned(),
            Self::Permissions { path, allowed, .. } => {
                format!("run: chmod {allowed:o} '{path}'")
            }
        }
    }

    /// Returns a closure for `map_err` that wraps an I/O error on a file.
    pub(crate) fn file<E: Into<io::Error>>(
        file: &str,
        action: &'static str,
    ) -> impl FnOnce(E) -> Self {
        let kind = "regular file";
        move |error| Self::Io { file: file.to_owned(), action, kind, source: error.into() }
    }

    /// Returns a closure for `map_err` that wraps an I/O error on a directory.
    pub(crate) fn directory(name: &str, action: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { file: name.to_owned(), action, kind: "directory", source }
    }

    /// Returns a closure for `map_err` that wraps a redb error on a file.
    pub(crate) fn database<E: Into<redb::Error>>(file: &str) -> impl FnOnce(E) -> Self {
        move |source| Self::Database { file: file.to_owned(), source: source.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_not_reported_as_damage_or_as_a_wrong_path() {
        let advice = |kind: io::ErrorKind| {
            let of_database =
                OpenError::database("state.redb")(redb::StorageError::Io(kind.into()));
            [OpenError::file("log", "write")(kind).next(), of_database.next()]
        };

        assert_eq!(advice(io::ErrorKind::StorageFull), ["free disk space, and try again"; 2]);
        assert!(advice(io::ErrorKind::Other).iter().all(|it| !it.contains("disk space")));
    }
}
