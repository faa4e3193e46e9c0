//! `conclave operator snapshot …`, and `recover-quorum`.

mod copy;
mod newest;
mod save;
mod schedule;

use std::path::PathBuf;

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
        /// Backup file, a directory of scheduled backups for its newest file, or `-` for stdin
        file: PathBuf,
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
    },
}

/// The backup that a verb is about.
#[derive(Debug, Args)]
pub struct BackupFileArg {
    /// Backup file, a directory of scheduled backups for its newest file, or `-` for stdin
    file: PathBuf,
}

/// Arguments of `operator recover-quorum`.
#[derive(Debug, Args)]
pub struct RecoverQuorumArgs {
    /// Data directory of the surviving node, which must be stopped
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Revocation ledger (the file `ledger`) of a lost node, used to apply revocations and protections that this node
    /// missed. Can be repeated. Without a ledger, all keys will be recovered as Disabled
    #[arg(long = "ledger", value_name = "FILE")]
    ledgers: Vec<PathBuf>,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) async fn run(
    verb: SnapshotSubcommand,
    globals: &GlobalArgs,
    offline: OfflineRunner,
) -> CliResult {
    let work = match verb {
        SnapshotSubcommand::Save(args) => return save::run(args, globals, offline).await,
        SnapshotSubcommand::Copy(args) => return copy::run(args, offline).await,
        SnapshotSubcommand::Schedule(args) => return schedule::run(args, globals).await,
        SnapshotSubcommand::Inspect(BackupFileArg { file }) => {
            OfflineTask::Inspect { file: backup_at(file, offline).await? }
        }
        SnapshotSubcommand::Verify(BackupFileArg { file }) => {
            OfflineTask::Verify { file: backup_at(file, offline).await? }
        }
        SnapshotSubcommand::Restore { file, data_dir, ledgers, accept_ledger_as_of } => {
            let accepted_s = accept_ledger_as_of.map(|time| time.seconds);
            OfflineTask::Restore {
                file: backup_at(file, offline).await?,
                data_dir,
                ledgers,
                accepted_s,
            }
        }
    };
    let (json, text) = offline(work).await?;
    Ok(CommandOutput::new(json, text))
}

pub(super) async fn recover_quorum(args: RecoverQuorumArgs, offline: OfflineRunner) -> CliResult {
    let RecoverQuorumArgs { data_dir, ledgers, yes } = args;
    let question = ConfirmationPrompt::new(yes, "operator recover-quorum")?;
    let (_, impact) =
        offline(OfflineTask::Survey { data_dir: data_dir.clone(), ledgers: ledgers.clone() })
            .await?;
    question.ask(&impact).await?;
    let (json, text) = offline(OfflineTask::RecoverQuorum { data_dir, ledgers }).await?;
    Ok(CommandOutput::new(json, text))
}
