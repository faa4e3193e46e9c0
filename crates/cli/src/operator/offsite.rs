//! The options for a bucket, and the download of an off-site backup.

use crate::error::CliError;
use crate::io::output;
use crate::offline::{BucketAccess, OfflineRunner, OfflineTask};
use clap::Args;
use conclave_client::{Error, Reason};
use serde_json::Value;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use tempfile::TempDir;

/// How to reach a bucket.
#[derive(Debug, Args)]
pub struct StorageArgs {
    /// URL of the S3-compatible service that has the bucket
    #[arg(long, value_name = "URL")]
    s3_endpoint: Option<String>,
    /// Region of the bucket [default: us-east-1]
    #[arg(long, value_name = "NAME")]
    s3_region: Option<String>,
    /// File with aws_access_key_id and aws_secret_access_key for the bucket
    #[arg(long, value_name = "FILE")]
    s3_credentials_file: Option<PathBuf>,
    /// CA certificate of the service [default: the system's CAs]
    #[arg(long, value_name = "FILE")]
    s3_ca_cert: Option<PathBuf>,
}

impl StorageArgs {
    pub(super) fn access(&self, url: String) -> Result<BucketAccess, CliError> {
        let (endpoint, credentials_file) =
            self.s3_endpoint.clone().zip(self.s3_credentials_file.clone()).ok_or_else(|| {
                CliError::usage(
                    "a bucket needs an endpoint and credentials",
                    "pass --s3-endpoint and --s3-credentials-file",
                )
            })?;
        Ok(BucketAccess {
            url,
            endpoint,
            credentials_file,
            region: self.s3_region.clone(),
            ca: self.s3_ca_cert.clone(),
        })
    }
}

/// How to read an off-site backup.
#[derive(Debug, Args)]
pub struct OffsiteArgs {
    /// File with the age identity that decrypts an off-site backup
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
    #[command(flatten)]
    storage: StorageArgs,
}

/// A decrypted backup and its ledger, in a private directory that is removed with this value.
pub(super) struct Download {
    pub(super) folder: TempDir,
    pub(super) file: PathBuf,
    pub(super) ledger: PathBuf,
    /// The backup's `url`, and its header as `backup`.
    pub(super) json: Value,
    pub(super) text: String,
}

impl OffsiteArgs {
    pub(super) async fn download(
        &self,
        url: String,
        offline: OfflineRunner,
    ) -> Result<Download, CliError> {
        let bucket = self.storage.access(url)?;
        let identity = self.identity.clone().ok_or_else(|| {
            CliError::usage(
                "an off-site backup is encrypted",
                "pass its age identity with --identity",
            )
        })?;
        let folder = tempfile::Builder::new()
            .prefix("conclave-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir();
        let folder = folder.map_err(|error| {
            Error::new(
                Reason::LocalFile,
                format!("cannot create a temporary directory: {error}"),
                "set TMPDIR to a writable directory",
            )
        })?;
        let [file, ledger] = ["backup", "ledger"].map(|name| folder.path().join(name));
        let (json, text) = offline(OfflineTask::Download {
            bucket,
            identity,
            file: file.clone(),
            ledger: ledger.clone(),
        })
        .await?;
        json["warnings"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
            .for_each(output::warn);
        Ok(Download { folder, file, ledger, json, text })
    }
}
