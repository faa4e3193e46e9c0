//! Turns the section `[offsite]` into what the uploader of `conclave-service` needs.

use super::bucket::{Bucket, BucketSettings};
use super::error::SettingsError;
use crate::exit_error::ExitError;
use conclave_config::OffsiteConfig;
use conclave_crypto::seal::backup_encryption;
use conclave_crypto::seal::share_encryption::{self, ShareEncryptionError};
use conclave_service::offsite::bucket::{ObjectStore, StoreError};
use conclave_service::offsite::{UploadHost, UploadSettings};
use std::fmt::Display;
use std::sync::Arc;

const CORRECT_SETTINGS: &str =
    "correct the section [offsite] of the configuration, or the file that it names";

/// The checked settings of a node that has a bucket.
#[derive(Clone)]
pub struct OffsiteSettings {
    pub upload: UploadSettings,
    pub host: Arc<dyn UploadHost>,
}

impl OffsiteSettings {
    /// Returns `None` if no bucket is configured. The files are read later, so that a problem with them cannot keep a node from
    /// starting.
    pub fn of(config: &OffsiteConfig) -> Result<Option<Self>, ExitError> {
        let OffsiteConfig {
            bucket,
            endpoint,
            region,
            url_style,
            credentials_file,
            ca,
            recipient,
            every_s,
            keep_s,
        } = config.clone();

        match (bucket, endpoint, credentials_file, recipient) {
            (None, None, None, None) => Ok(None),
            (Some(url), Some(endpoint), Some(credentials_file), Some(recipient)) => {
                check_recipient(&recipient)?;
                let upload = UploadSettings {
                    url: url.clone(),
                    recipient,
                    every_ms: every_s * 1_000,
                    keep_ms: keep_s * 1_000,
                };
                let bucket =
                    BucketSettings { url, endpoint, region, url_style, credentials_file, ca };
                Ok(Some(Self { upload, host: Arc::new(bucket) }))
            }
            _ => {
                Err(invalid("set all of bucket, endpoint, credentials_file and recipient, or none"))
            }
        }
    }

    /// Checks the section, apart from its files, which may be on another host.
    pub fn check_values(config: &OffsiteConfig) -> Result<(), ExitError> {
        Self::of(config)?;
        Self::location_problem(config)
            .map_or(Ok(()), |problem| Err(ExitError::usage(problem, CORRECT_SETTINGS)))
    }

    fn location_problem(config: &OffsiteConfig) -> Option<String> {
        let OffsiteConfig { bucket, endpoint, region, url_style, credentials_file, ca, .. } =
            config.clone();
        let bucket = BucketSettings {
            url: bucket?,
            endpoint: endpoint?,
            region,
            url_style,
            credentials_file: credentials_file?,
            ca,
        };
        Bucket::locate(&bucket).err().map(|error| match error {
            SettingsError::InvalidUrl => format!("offsite.bucket: {error}"),
            _ => format!("offsite.endpoint: {error}"),
        })
    }

    /// Reads the files that the section names. Sends nothing.
    pub fn check_files(config: &OffsiteConfig) -> Result<(), ExitError> {
        let Some(settings) = Self::of(config)? else { return Ok(()) };
        settings.host.open_bucket().map(drop).map_err(invalid)
    }
}

impl UploadHost for BucketSettings {
    fn open_bucket(&self) -> Result<Arc<dyn ObjectStore>, StoreError> {
        let bucket = Bucket::open(self).map_err(|error| StoreError {
            message: error.to_string(),
            next: CORRECT_SETTINGS.to_owned(),
        })?;
        Ok(Arc::new(bucket))
    }

    fn encrypt(&self, recipient: &str, bytes: Vec<u8>) -> Result<Vec<u8>, ShareEncryptionError> {
        backup_encryption::encrypt(recipient, &bytes)
    }
}

fn check_recipient(recipient: &str) -> Result<(), ExitError> {
    let refuse =
        |problem: &str| ExitError::usage(format!("offsite.recipient: {problem}"), CORRECT_SETTINGS);
    share_encryption::check_recipient(recipient).map_err(|error| refuse(&error.to_string()))?;

    let lowercase = recipient.to_ascii_lowercase();
    if lowercase.rsplit_once('1').is_some_and(|(kind, _)| kind.contains("1tag")) {
        return Err(refuse("a restore cannot use a key in hardware; use one from age-keygen"));
    }
    Ok(())
}

fn invalid(problem: impl Display) -> ExitError {
    ExitError::usage(format!("offsite: {problem}"), CORRECT_SETTINGS)
}
