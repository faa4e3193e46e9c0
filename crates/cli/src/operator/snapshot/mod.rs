//! `conclave operator snapshot …`.

mod copy;
mod newest;
mod save;
mod schedule;

use std::path::PathBuf;

use super::offsite::{Download, OffsiteArgs};
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{CliResult, CommandOutput};
use crate::io::value_formats::parse_time;
use crate::offline::{OfflineRunner, OfflineTask};
use clap::{Args, Subcommand};
use newest::backup_at;

/// Verbs of `operator snapshot`.
#[derive(Debug, Subcommand)]
pub enum SnapshotSubcommand {
    /// Save a backup of the whole cluster, and its revocation ledger, to files
    ///
    /// Requires the Operator role and an unsealed node. Existing files are overwritten.
    Save(save::SaveArgs),
    /// Show a backup's cluster, its creation time and the shares needed to unseal it
    Inspect(BackupFileArg),
    /// Verify the integrity of a whole backup; requires no shares or running cluster
    Verify(BackupFileArg),
    /// Copy a backup or a revocation ledger, for example into or out of a container that has no shell
    Copy(copy::CopyArgs),
    /// Show, set or disable the schedule for automatic backups on each unsealed node
    ///
    /// Each node also appends every change to its latest backup within seconds.
    Schedule(schedule::ScheduleArgs),
    /// Restore a backup into the data directory of a new cluster
    ///
    /// Afterwards, start the node, unseal it with the shares that were valid for the backup, and add the other nodes.
    Restore {
        #[command(flatten)]
        backup: BackupFileArg,
        /// Data directory from the node's configuration; must be empty or not exist
        #[arg(long, value_name = "DIR")]
        data_dir: PathBuf,
        /// Revocation ledger (the file `ledger` in an old node's data directory), used to reapply revocations and
        /// protections made after the backup. Can be repeated
        #[arg(long = "ledger", value_name = "FILE")]
        ledgers: Vec<PathBuf>,
        /// Restore without a ledger, and accept that changes after this time are unknown. Usable keys are then restored
        /// as Disabled. TIME is `2027-03-01`, `2027-03-01 12:00` (UTC) or RFC 3339
        #[arg(long, value_name = "TIME", value_parser = parse_time)]
        accept_ledger_as_of: Option<prost_types::Timestamp>,
        /// For an off-site backup: do not ask whether the time of its state is acceptable
        #[arg(long)]
        yes: bool,
    },
}

/// The backup that a verb is about.
#[derive(Debug, Args)]
pub struct BackupFileArg {
    /// Backup file, a directory of scheduled backups for its newest file, s3://BUCKET/PREFIX for the newest off-site
    /// backup, or `-` for stdin
    file: PathBuf,
    #[command(flatten)]
    offsite: OffsiteArgs,
}

impl BackupFileArg {
    /// Returns the backup's file, and the download that holds it if it is from a bucket.
    async fn open(self, offline: OfflineRunner) -> Result<(PathBuf, Option<Download>), CliError> {
        match self.file.to_str().filter(|it| it.starts_with("s3://")) {
            Some(url) => self
                .offsite
                .download(url.to_owned(), offline)
                .await
                .map(|it| (it.file.clone(), Some(it))),
            None => Ok((backup_at(self.file, offline).await?, None)),
        }
    }
}

pub(super) async fn run(
    verb: SnapshotSubcommand,
    globals: &GlobalArgs,
    offline: OfflineRunner,
) -> CliResult {
    let (file, download);
    let work = match verb {
        SnapshotSubcommand::Save(args) => return save::run(args, globals, offline).await,
        SnapshotSubcommand::Copy(args) => return copy::run(args, offline).await,
        SnapshotSubcommand::Schedule(args) => return schedule::run(args, globals).await,
        SnapshotSubcommand::Inspect(backup) => {
            (file, download) = backup.open(offline).await?;
            OfflineTask::Inspect { file }
        }
        SnapshotSubcommand::Verify(backup) => {
            (file, download) = backup.open(offline).await?;
            OfflineTask::Verify { file }
        }
        SnapshotSubcommand::Restore { backup, data_dir, mut ledgers, accept_ledger_as_of, yes } => {
            (file, download) = backup.open(offline).await?;
            if let Some(download) = &download {
                accept_time(download, yes).await?;
                ledgers.push(download.ledger.clone());
            }
            OfflineTask::Restore {
                file,
                data_dir,
                ledgers,
                accepted_s: accept_ledger_as_of.map(|time| time.seconds),
            }
        }
    };
    let (mut json, mut text) = offline(work).await?;
    if let Some(url) = download.as_ref().and_then(|it| it.json["url"].as_str()) {
        json["backup"]["url"] = url.into();
        text = format!("Read {url}\n{text}");
    }
    Ok(CommandOutput::new(json, text))
}

async fn accept_time(download: &Download, yes: bool) -> Result<(), CliError> {
    let time = download.json["backup"]["made_at"].as_str().unwrap_or_default();
    crate::io::output::warn(&format!(
        "the backup has the state of {time}; a bucket cannot show whether newer objects were deleted"
    ));
    let question = ConfirmationPrompt::new(yes, "operator snapshot restore")?;
    question.ask(&format!("Changes after {time} will be lost, and keys that were disabled later will work again. Check that time against the last change that you know of.")).await
}
