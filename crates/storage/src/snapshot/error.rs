//! Errors from building, reading and installing snapshots.

use std::io;

/// Why a snapshot could not be built, received, read or installed. Unless it says otherwise nothing
/// was changed.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// An I/O operation failed.
    #[error("{file}: {source}. Check the disk and its free space")]
    Io {
        /// The snapshot's file.
        file: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The bytes are not a complete, undamaged snapshot.
    #[error("{file}: invalid snapshot at byte {offset}: {what}. Take or send the snapshot again")]
    Damaged {
        /// The snapshot's file.
        file: String,
        /// Byte offset in the snapshot at which the problem was detected.
        offset: u64,
        /// Description of the problem.
        what: &'static str,
    },
    /// The snapshot was written by a newer release.
    #[error(
        "{file}: snapshot format {found}; this release reads format {known}. Upgrade this node first"
    )]
    NewerFormat {
        /// The snapshot's file.
        file: String,
        /// The format version found in the snapshot.
        found: u32,
        /// The newest format that this release reads.
        known: u32,
    },
    /// The export held its read transaction for too long.
    #[error(
        "the export exceeded the {limit_ms} ms limit for a read transaction. Retry on a less busy node or disk"
    )]
    TooSlow {
        /// The time limit, in milliseconds.
        limit_ms: u64,
    },
    /// A record does not fit into a frame.
    #[error(
        "a record in table `{table}` exceeds the snapshot frame limit ({limit} bytes). This is a bug; please report it"
    )]
    RecordTooLong {
        /// Name of the table.
        table: &'static str,
        /// The maximum size of a frame's payload, in bytes.
        limit: usize,
    },
    /// The new state file could not be built.
    #[error("the new state file cannot be built: {0}. The old state is untouched")]
    Build(
        /// Description of the failure.
        String,
    ),
}

impl SnapshotError {
    /// Returns a closure for `map_err` that wraps an I/O error on a snapshot file.
    pub(crate) fn file<E: Into<io::Error>>(file: &str) -> impl FnOnce(E) -> Self {
        move |error| Self::Io { file: file.to_owned(), source: error.into() }
    }
}

impl From<SnapshotError> for io::Error {
    fn from(error: SnapshotError) -> io::Error {
        io::Error::other(error)
    }
}
