//! Work without a cluster: on backups, on the files of a node and on copies of them, and with shares. The binary does it: this
//! crate knows no storage and no secrets of the cluster.

use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;

use conclave_client::Error;
use conclave_formats::share_text::ShareText;
use serde_json::Value;
use uuid::Uuid;

/// What is to be done.
#[derive(Debug)]
pub enum Work {
    /// Say of what a file is a backup.
    Inspect {
        /// The backup.
        file: PathBuf,
    },
    /// Check all of a backup.
    Verify {
        /// The backup.
        file: PathBuf,
    },
    /// Make a data directory from which a cluster begins anew.
    Restore {
        /// The backup.
        file: PathBuf,
        /// The directory: none yet, or an empty one.
        data_dir: PathBuf,
        /// Ledgers of nodes of the old cluster.
        ledgers: Vec<PathBuf>,
        /// Until when it is known what happened to keys, in seconds since the Unix epoch, if that is to do.
        accepted_s: Option<i64>,
    },
    /// Say what is in a data directory, for a cluster that begins anew with it.
    Survey {
        /// The directory.
        data_dir: PathBuf,
        /// Ledgers of the lost nodes.
        ledgers: Vec<PathBuf>,
    },
    /// Check a copy of the journal of uses of a node.
    VerifyAudit {
        /// Its folder.
        folder: PathBuf,
        /// Records that were kept elsewhere.
        anchors: Option<PathBuf>,
    },
    /// Sign with a share; gives the signature in base64.
    Sign {
        /// The share.
        share: Rc<ShareText>,
        /// The keyspace that it belongs to.
        keyspace: Uuid,
        /// What it signs.
        message: Vec<u8>,
    },
    /// Let a cluster begin anew with this data directory.
    RecoverQuorum {
        /// The directory.
        data_dir: PathBuf,
        /// Ledgers of the lost nodes.
        ledgers: Vec<PathBuf>,
    },
    /// Convert a data directory of format 1.
    MigrateData {
        /// The old directory.
        from: PathBuf,
        /// The directory to create; `None`: only verify the old one.
        data_dir: Option<PathBuf>,
        /// Whether to continue if the last write to the old log is incomplete.
        discard_incomplete_write: bool,
    },
}

/// What came of it: in JSON, and for people.
pub type Done = Result<(Value, String), Error>;

/// Does the work.
pub type Offline = fn(Work) -> Pin<Box<dyn Future<Output = Done>>>;
