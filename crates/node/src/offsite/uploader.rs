//! Keeps this node's off-site backup up to date, and deletes old ones. No request ever waits for it.

use super::bucket::{Bucket, BucketSettings};
use super::catalog::{self, BackupId, BackupObject, CLUSTERS, ListedBackup, ObjectKind};
use super::error::{BucketError, SettingsError};
use crate::exit_error::ExitError;
use crate::node::data_dir::IdentityFile;
use conclave_config::{ErasedBackups, OffsiteConfig};
use conclave_core::erasure::receipt::KeptFile;
use conclave_core::feature_levels;
use conclave_core::health::alarms::{AlarmKind, Alarms};
use conclave_crypto::seal::{backup_encryption, share_encryption};
use conclave_service::backup::scheduled::{BackupPosition, BackupStep};
use conclave_service::erasure::OtherFilesReport;
use conclave_service::error::ApiError;
use conclave_service::node::Services;
use std::convert::Infallible;
use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The delay after a failure doubles up to this, because a retry may copy the whole state.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);
/// How often an idle node checks that its backup is still there. With a request's timeout, this is less than a minute.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);
/// The size of the objects into which a full backup is divided. Each is held in memory.
const PART_BYTES: usize = 4 << 20;
/// After this many increments a new full backup begins, because a restore reads them one by one.
const MAX_INCREMENTS: u32 = 5_000;
/// A ledger is uploaded whole, so a large one is renewed only as often as this rate allows.
const LEDGER_BYTES_PER_S: u64 = 16 * 1_024;

/// The checked settings of a node that has a bucket.
pub struct OffsiteSettings {
    bucket: BucketSettings,
    recipient: String,
    every_ms: u64,
    keep_ms: u64,
}

impl OffsiteSettings {
    /// Returns `None` if no bucket is configured. The files are read later, so that a problem with them cannot keep a node from
    /// starting.
    pub fn of(config: &OffsiteConfig) -> Result<Option<Self>, ExitError> {
        let OffsiteConfig {
            bucket,
            endpoint,
            region,
            credentials_file,
            ca,
            recipient,
            every_s,
            keep_s,
        } = config.clone();
        match (bucket, endpoint, credentials_file, recipient) {
            (None, None, None, None) => Ok(None),
            (Some(url), Some(endpoint), Some(credentials_file), Some(recipient)) => {
                share_encryption::check_recipient(&recipient)
                    .map_err(|error| invalid(format!("recipient: {error}")))?;
                if recipient
                    .to_ascii_lowercase()
                    .rsplit_once('1')
                    .is_some_and(|(kind, _)| kind.contains("1tag"))
                {
                    return Err(invalid(
                        "recipient: a restore cannot use a key in hardware; use one from age-keygen",
                    ));
                }
                let bucket = BucketSettings { url, endpoint, region, credentials_file, ca };
                Ok(Some(Self {
                    bucket,
                    recipient,
                    every_ms: every_s * 1_000,
                    keep_ms: keep_s * 1_000,
                }))
            }
            _ => {
                Err(invalid("set all of bucket, endpoint, credentials_file and recipient, or none"))
            }
        }
    }

    /// Checks the rest of the settings, and reads their files. Sends nothing.
    pub fn check_files(&self) -> Result<(), ExitError> {
        Bucket::open(&self.bucket).map(drop).map_err(invalid)
    }
}

fn invalid(problem: impl Display) -> ExitError {
    ExitError::usage(
        format!("offsite: {problem}"),
        "correct the section [offsite] of the configuration, or the file that it names",
    )
}

/// Why the backup could not be updated.
#[derive(Debug, thiserror::Error)]
enum UploadError {
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error(transparent)]
    Bucket(#[from] BucketError),
    #[error(transparent)]
    Backup(#[from] ApiError),
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error(transparent)]
    Encryption(#[from] share_encryption::ShareEncryptionError),
    #[error("an object is missing from {folder}")]
    MissingObject { folder: String },
    #[error(transparent)]
    Cancelled(#[from] JoinError),
}

pub struct OffsiteUploader<'a> {
    settings: OffsiteSettings,
    services: &'a Services,
    identity: Arc<IdentityFile>,
    /// Locked while the bucket is being changed.
    current: Mutex<Option<CurrentBackup>>,
}

struct CurrentBackup {
    id: BackupId,
    end: BackupPosition,
    parts: u32,
    increments: u32,
    /// An increment whose upload may have failed. It is sent again unchanged, so that its number never has two contents.
    unsent: Option<(Vec<u8>, BackupPosition)>,
    ledger: Option<BackupObject>,
    ledger_due: Instant,
    check_due: Instant,
    is_pruned: bool,
}

impl CurrentBackup {
    fn needs_ledger(&self) -> bool {
        self.ledger.is_none_or(|it| it.number < self.parts && self.ledger_due <= Instant::now())
    }
}

impl<'a> OffsiteUploader<'a> {
    pub fn new(
        settings: OffsiteSettings,
        services: &'a Services,
        identity: Arc<IdentityFile>,
    ) -> Self {
        *services.0.ctx.offsite_index.lock() = Some(0);
        Self { settings, services, identity, current: Mutex::default() }
    }

    /// Runs until the future is dropped.
    pub async fn keep_uploading(&self, alarms: &Alarms) -> Infallible {
        let (ctx, mut delay) = (&self.services.0.ctx, POLL_INTERVAL);
        loop {
            sleep(delay).await;
            let Some(now_ms) = self.ready_at_ms().await else {
                if self.services.is_sealed() {
                    *ctx.offsite_index.lock() = Some(0);
                }
                continue;
            };
            match self.update(&mut *self.current.lock().await, now_ms).await {
                Ok(()) => {
                    alarms.clear(AlarmKind::OffsiteBackupFails);
                    delay = POLL_INTERVAL;
                }
                Err(_) if self.services.is_sealed() => {}
                Err(error) => {
                    let text = format!("the node cannot update its off-site backup: {error}");
                    let next = "check the bucket, the network and the settings in [offsite]; the node retries at least every minute";
                    alarms.raise(AlarmKind::OffsiteBackupFails, text, next, ctx.clock.wall_ms());
                    delay = MAX_RETRY_DELAY.min(2 * delay);
                }
            }
        }
    }

    async fn ready_at_ms(&self) -> Option<u64> {
        let is_upgraded = self.services.0.ctx.view.load().feature_level() >= feature_levels::SITES;
        self.services.backups().ready_at_ms().await.filter(|_| is_upgraded)
    }

    /// Reads the credentials again, since they may have been replaced.
    async fn bucket(&self) -> Result<Bucket, UploadError> {
        let settings = self.settings.bucket.clone();
        Ok(spawn_blocking(move || Bucket::open(&settings)).await??)
    }

    async fn update(
        &self,
        current: &mut Option<CurrentBackup>,
        now_ms: u64,
    ) -> Result<(), UploadError> {
        current.take_if(|it| {
            now_ms >= it.id.begun_ms + self.settings.every_ms || it.increments >= MAX_INCREMENTS
        });
        if let Some(backup) = current.as_mut().filter(|it| it.unsent.is_none()) {
            match self.services.backups().next(&backup.end).await? {
                BackupStep::Nothing
                    if backup.is_pruned
                        && !backup.needs_ledger()
                        && Instant::now() < backup.check_due =>
                {
                    return Ok(());
                }
                BackupStep::Nothing => {}
                BackupStep::Point(bytes, end) => backup.unsent = Some((bytes, end)),
                BackupStep::Whole => *current = None,
            }
        }
        let bucket = self.bucket().await?;
        let backup = match current {
            Some(backup) => backup,
            None => current.insert(self.upload_full(&bucket, now_ms).await?),
        };
        self.upload_changes(&bucket, backup).await?;
        if Instant::now() >= backup.check_due {
            let listed = catalog::list(&bucket, &backup.id.folder()).await?;
            let parts = |it: &ListedBackup| {
                it.objects.iter().filter(|it| it.kind != ObjectKind::Ledger).count()
            };
            if !listed.iter().any(|it| it.ledger().is_some() && parts(it) >= backup.parts as usize)
            {
                let folder = bucket.url(&backup.id.folder());
                *current = None;
                tracing::warn!(
                    folder,
                    "an object of the off-site backup is missing; uploading a new backup"
                );
                return Err(UploadError::MissingObject { folder });
            }
            backup.check_due = Instant::now() + CHECK_INTERVAL;
        }
        if !backup.is_pruned {
            // This includes the backups of nodes that are gone. It happens only after a new backup is complete.
            self.delete(&bucket, |it| it.id != backup.id && self.expiry_ms(it) <= now_ms).await?;
            backup.is_pruned = true;
        }
        Ok(())
    }

    async fn upload_full(
        &self,
        bucket: &Bucket,
        now_ms: u64,
    ) -> Result<CurrentBackup, UploadError> {
        let id = self.id_at(now_ms);
        // This also shows whether the bucket works, before the state is copied.
        for interrupted in catalog::list(bucket, &self.own_cluster())
            .await?
            .iter()
            .filter(|it| it.id.node == id.node && !it.is_finished())
        {
            // A bucket that refuses deletions must still get the new backup.
            delete_objects(bucket, interrupted).await.ok();
        }
        let whole = Arc::new(self.services.backups().whole().await?);
        let (mut offset, mut parts) = (0, 0);
        while offset < whole.length() {
            let source = whole.clone();
            let part = spawn_blocking(move || {
                let mut part = Vec::new();
                while part.len() < PART_BYTES && offset + (part.len() as u64) < source.length() {
                    part.extend(source.read(offset + part.len() as u64)?);
                }
                io::Result::Ok(part)
            })
            .await??;
            (offset, parts) = (offset + part.len() as u64, parts + 1);
            self.upload(
                bucket,
                id,
                BackupObject { number: parts, index: whole.end.index(), kind: ObjectKind::Full },
                part,
            )
            .await?;
        }
        tracing::info!(folder = bucket.url(&id.folder()), "off-site backup written");
        let (end, now) = (whole.end.clone(), Instant::now());
        Ok(CurrentBackup {
            id,
            end,
            parts,
            increments: 0,
            unsent: None,
            ledger: None,
            ledger_due: now,
            check_due: now,
            is_pruned: false,
        })
    }

    async fn upload_changes(
        &self,
        bucket: &Bucket,
        backup: &mut CurrentBackup,
    ) -> Result<(), UploadError> {
        // The first ledger precedes all increments, so that a backup with increments and no ledger is known to be damaged.
        if backup.ledger.is_none() {
            self.upload_ledger(bucket, backup).await?;
        }
        if let Some((bytes, end)) = backup.unsent.clone() {
            let object = BackupObject {
                number: backup.parts + 1,
                index: end.index(),
                kind: ObjectKind::Increment,
            };
            self.upload(bucket, backup.id, object, bytes).await?;
            (backup.end, backup.parts, backup.unsent) = (end, object.number, None);
            backup.increments += 1;
        }
        if backup.needs_ledger() {
            self.upload_ledger(bucket, backup).await?;
        }
        *self.services.0.ctx.offsite_index.lock() = Some(backup.end.index());
        Ok(())
    }

    async fn upload_ledger(
        &self,
        bucket: &Bucket,
        backup: &mut CurrentBackup,
    ) -> Result<(), UploadError> {
        let ledger = self.services.backups().signed_ledger(backup.id.cluster).await?;
        let object = BackupObject {
            number: backup.parts,
            index: backup.end.index(),
            kind: ObjectKind::Ledger,
        };
        let pause = Duration::from_secs(ledger.len() as u64 / LEDGER_BYTES_PER_S);
        self.upload(bucket, backup.id, object, ledger).await?;
        backup.ledger_due = Instant::now() + pause;
        if let Some(previous) = backup.ledger.replace(object) {
            // Otherwise it goes with its backup.
            bucket.delete(&backup.id.name(previous)).await.ok();
        }
        Ok(())
    }

    async fn upload(
        &self,
        bucket: &Bucket,
        id: BackupId,
        object: BackupObject,
        bytes: Vec<u8>,
    ) -> Result<(), UploadError> {
        let recipient = self.settings.recipient.clone();
        let encrypted =
            spawn_blocking(move || backup_encryption::encrypt(&recipient, &bytes)).await??;
        Ok(bucket.put(&id.name(object), encrypted).await?)
    }

    /// Deletes the selected backups of this cluster, and returns their URLs.
    async fn delete(
        &self,
        bucket: &Bucket,
        is_selected: impl Fn(&ListedBackup) -> bool,
    ) -> Result<Vec<String>, UploadError> {
        let mut urls = Vec::new();
        for backup in
            catalog::list(bucket, &self.own_cluster()).await?.into_iter().filter(is_selected)
        {
            delete_objects(bucket, &backup).await?;
            urls.push(bucket.url(&backup.id.folder()));
        }
        Ok(urls)
    }

    fn id_at(&self, begun_ms: u64) -> BackupId {
        let identity = self.identity.current();
        BackupId {
            cluster: identity.cluster_id.unwrap_or_default(),
            begun_ms,
            node: identity.node_id,
        }
    }

    fn own_cluster(&self) -> String {
        format!("{CLUSTERS}{}/", self.id_at(0).cluster)
    }

    fn expiry_ms(&self, backup: &ListedBackup) -> u64 {
        backup.id.begun_ms + self.settings.every_ms + self.settings.keep_ms
    }

    /// Lists or replaces the backups for an erasure receipt. If the bucket fails, the receipt names all of it as kept.
    pub async fn erase(&self, mode: ErasedBackups) -> OtherFilesReport {
        self.try_erase(mode).await.unwrap_or_else(|error| {
            tracing::warn!(
                error = error.to_string(),
                "the erasure pass cannot list or replace the off-site backups"
            );
            OtherFilesReport {
                erased: Vec::new(),
                kept: vec![KeptFile { name: self.settings.bucket.url.clone(), expires_ms: None }],
            }
        })
    }

    async fn try_erase(&self, mode: ErasedBackups) -> Result<OtherFilesReport, UploadError> {
        let (mut current, bucket, own) =
            (self.current.lock().await, self.bucket().await?, self.id_at(0));
        let reports = self.services.0.ctx.replica().report_all(None, POLL_INTERVAL).await;
        // Each member that uploads accounts for its own backups, and for those of nodes that no longer do.
        let uploaders: Vec<u32> = reports
            .iter()
            .filter(|(_, report)| !report.as_ref().is_ok_and(|it| it.offsite_index.is_none()))
            .map(|(it, _)| it.node_id)
            .collect();
        let is_ours = |id: BackupId| {
            id.cluster != own.cluster || id.node == own.node || !uploaders.contains(&id.node)
        };
        let (mut erased, mut new) = (Vec::new(), None);
        if mode == ErasedBackups::Replace
            && let Some(now_ms) = self.ready_at_ms().await
        {
            *current = None;
            self.update(&mut current, now_ms).await?;
            new = current.as_ref().map(|it| it.id);
            erased = self.delete(&bucket, |it| is_ours(it.id) && Some(it.id) != new).await?;
        }
        let kept = catalog::list(&bucket, CLUSTERS)
            .await?
            .into_iter()
            .filter(|it| is_ours(it.id) && Some(it.id) != new)
            .map(|it| {
                // It is deleted by the first full backup after its expiry. Nothing deletes the backups of a predecessor.
                let expires_ms = (it.id.cluster == own.cluster)
                    .then(|| self.expiry_ms(&it) + self.settings.every_ms);
                KeptFile { name: bucket.url(&it.id.folder()), expires_ms }
            });
        Ok(OtherFilesReport { erased, kept: kept.collect() })
    }
}

/// Deletes the oldest object first, so that what an interruption leaves cannot pass for a shorter backup.
async fn delete_objects(bucket: &Bucket, backup: &ListedBackup) -> Result<(), UploadError> {
    for object in &backup.objects {
        bucket.delete(&backup.id.name(*object)).await?;
    }
    Ok(())
}
