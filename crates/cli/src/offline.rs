//! Tasks that run without a cluster: on backups, on a node's files or copies of them, and with shares. The binary
//! implements them, because this crate has no access to the storage layer or to the cluster's secrets.

use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;

use conclave_client::{Client, Error};
use conclave_formats::share_text::ShareText;
use serde_json::Value;
use uuid::Uuid;

/// A task that the binary performs for the CLI without contacting a cluster.
#[derive(Debug)]
pub enum OfflineTask {
    /// Describe a backup file: which cluster it is from, and when it was made.
    Inspect {
        /// Path of the backup file.
        file: PathBuf,
    },
    /// Verify the integrity of an entire backup file.
    Verify {
        /// Path of the backup file.
        file: PathBuf,
    },
    /// Write the revocation ledger of the state in a backup that was just saved and verified.
    WriteLedger {
        /// Path of the backup file.
        file: PathBuf,
        /// Where to write the ledger.
        out: std::fs::File,
    },
    /// Restore a backup into a data directory from which a new cluster starts.
    Restore {
        /// Path of the backup file.
        file: PathBuf,
        /// The data directory to create; it must be absent or empty.
        data_dir: PathBuf,
        /// Revocation logs (`ledger` files) from nodes of the old cluster.
        ledgers: Vec<PathBuf>,
        /// `--accept-ledger-as-of` in Unix seconds: the operator accepts that later changes to keys are unknown.
        accepted_s: Option<i64>,
    },
    /// Describe a data directory, so the operator can review it before forcing a new cluster from it.
    Survey(QuorumRecovery),
    /// Bar a stopped member from its cluster, and return its retirement record.
    Retire {
        /// The member's data directory.
        data_dir: PathBuf,
    },
    /// Download, decrypt and verify the newest off-site backup.
    Download {
        /// Where the backup is.
        bucket: BucketAccess,
        /// The file with the age identity.
        identity: PathBuf,
        /// Where to write the backup.
        file: PathBuf,
        /// Where to write its ledger.
        ledger: PathBuf,
    },
    /// Unwrap every key version in a restored data directory. Returns their number.
    UnwrapVersions {
        /// The directory.
        data_dir: PathBuf,
        /// A threshold of shares.
        shares: Vec<ShareText>,
    },
    /// Verify an audit export or a copy of a node's data-plane audit log.
    VerifyAudit {
        /// The folder that holds the audit log or the export.
        folder: PathBuf,
        /// A file of audit records saved elsewhere, used to detect truncation of the log.
        anchors: Option<PathBuf>,
    },
    /// Sign a message with a share of the root key. Returns the signature as Base64.
    Sign {
        /// The custodian's share of the root key.
        share: Rc<ShareText>,
        /// The keyspace that the share belongs to.
        keyspace: Uuid,
        /// The message to sign.
        message: Vec<u8>,
    },
    /// Force a new cluster from this data directory after the quorum is permanently lost.
    RecoverQuorum(QuorumRecovery),
    /// Convert a data directory of format 1.
    MigrateData {
        /// The old directory.
        from: PathBuf,
        /// The directory to create; `None`: only verify the old one.
        data_dir: Option<PathBuf>,
        /// Whether to continue if the last write to the old log is incomplete.
        discard_incomplete_write: bool,
    },
    /// Copy the keys of a transit engine. This task does contact the cluster.
    MigrateVault {
        /// Where the keys are.
        source: VaultSource,
        /// A client for the target instance.
        client: Client,
        /// The name of that instance.
        instance: String,
        /// Whether to lock the copies against export.
        lock_export: bool,
        /// Whether only to report what would be copied.
        dry_run: bool,
    },
}

/// The inputs of `recover-quorum`.
#[derive(Clone, Debug)]
pub struct QuorumRecovery {
    /// The data directory of the surviving node.
    pub data_dir: PathBuf,
    /// Revocation logs (`ledger` files) of the lost nodes.
    pub ledgers: Vec<PathBuf>,
    /// Retirement records. With any, the recovery is a promotion.
    pub retired: Vec<PathBuf>,
    /// The bucket in which to claim the promotion.
    pub bucket: Option<BucketAccess>,
    /// Another node ID for the directory.
    pub as_node: Option<u32>,
}

/// How to reach S3-compatible storage.
#[derive(Clone, Debug)]
pub struct BucketAccess {
    /// `s3://BUCKET/PREFIX`.
    pub url: String,
    /// The URL of the service.
    pub endpoint: String,
    /// The bucket's region.
    pub region: Option<String>,
    /// The file with the access key.
    pub credentials_file: PathBuf,
    /// The service's CA, unless the system trusts it.
    pub ca: Option<PathBuf>,
}

/// A transit engine of Vault or OpenBao.
#[derive(Debug)]
pub struct VaultSource {
    /// The server's address.
    pub url: String,
    /// The file with the token.
    pub token_file: PathBuf,
    /// The CA that has issued the server's certificate, unless the system trusts it.
    pub ca_cert: Option<PathBuf>,
    /// The engine's path.
    pub mount: String,
}

/// The result of an offline task, as JSON and as human-readable text.
pub type OfflineResult = Result<(Value, String), Error>;

/// The function, supplied by the binary, that runs an offline task.
pub type OfflineRunner = fn(OfflineTask) -> Pin<Box<dyn Future<Output = OfflineResult>>>;
