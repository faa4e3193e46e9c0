//! `conclave operator snapshot …`, and `recover-quorum`.

mod schedule;

use std::path::{Path, PathBuf};

use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{CliResult, CommandOutput};
use crate::io::output_file::{AtomicOutputFile, OverwritePolicy};
use crate::io::value_formats::{parse_time, time_json, time_or_empty};
use crate::offline::{OfflineRunner, OfflineTask};
use clap::{Args, Subcommand};
use conclave_client::{Client, Error, v1};
use serde_json::json;

/// Verbs of `operator snapshot`.
#[derive(Debug, Subcommand)]
pub enum SnapshotSubcommand {
    /// Save a backup of the whole cluster to a file
    Save {
        /// Where to write the backup (mode 0600)
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Show of which cluster a backup is, from when, and which shares open it
    Inspect(BackupFileArg),
    /// Check every byte of a backup; needs neither shares nor a cluster
    Verify(BackupFileArg),
    /// Show, set or end the schedule by which each unsealed node makes backups by itself
    ///
    /// To its newest backup a node adds every change within seconds.
    Schedule(schedule::ScheduleArgs),
    /// Make the data directory of a new cluster from a backup
    ///
    /// Start the node on it, unseal it with the shares of the backup, and let other nodes join it.
    Restore {
        /// The backup
        file: PathBuf,
        /// Data directory of the node, as in its configuration: there must be none, or an empty one
        #[arg(long, value_name = "DIR")]
        data_dir: PathBuf,
        /// File `ledger` from the data directory of an old node: the revocations and protections after the backup. May be
        /// given several times
        #[arg(long = "ledger", value_name = "FILE")]
        ledgers: Vec<PathBuf>,
        /// Accept that nothing is known of what happened to keys after this time: all of them come back Disabled
        #[arg(long, value_name = "TIME", value_parser = parse_time)]
        accept_ledger_as_of: Option<prost_types::Timestamp>,
    },
}

/// The backup that a verb is about.
#[derive(Debug, Args)]
pub struct BackupFileArg {
    /// The backup
    file: PathBuf,
}

/// Arguments of `operator recover-quorum`.
#[derive(Debug, Args)]
pub struct RecoverQuorumArgs {
    /// Data directory of the node that is left; the node must not run
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// File `ledger` of a lost node: the revocations and protections that this node has missed. May be given several
    /// times. Without one, all keys come back Disabled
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
        SnapshotSubcommand::Save { out } => return save(&out, globals, offline).await,
        SnapshotSubcommand::Schedule(args) => return schedule::run(args, globals).await,
        SnapshotSubcommand::Inspect(BackupFileArg { file }) => OfflineTask::Inspect { file },
        SnapshotSubcommand::Verify(BackupFileArg { file }) => OfflineTask::Verify { file },
        SnapshotSubcommand::Restore { file, data_dir, ledgers, accept_ledger_as_of } => {
            let accepted_s = accept_ledger_as_of.map(|time| time.seconds);
            OfflineTask::Restore { file, data_dir, ledgers, accepted_s }
        }
    };
    let (json, text) = offline(work).await?;
    Ok(CommandOutput::new(json, text))
}

/// Downloads a backup from the first node that can create one, verifies it and saves it to `out`.
async fn save(out: &Path, globals: &GlobalArgs, offline: OfflineRunner) -> CliResult {
    let mut file = AtomicOutputFile::create(out, OverwritePolicy::Replace)?;
    let mut refused = None;
    for client in globals.client_per_node()? {
        let first = match client.read_backup(v1::ReadBackupRequest::default()).await {
            Ok(first) => first,
            Err(error) => {
                refused = refused.or(Some(error));
                continue;
            }
        };
        let last = fetch(&client, first, |part| file.write(part)).await?;
        offline(OfflineTask::Verify { file: file.path().to_owned() }).await?;
        let path = file.finish(OverwritePolicy::Replace)?.display().to_string();
        let made_at = last.made_at;
        let json = json!({"backup": {
            "file": path,
            "bytes": last.length,
            "made_at": time_json(made_at),
            "log_index": last.log_index,
        }});
        let made_at = time_or_empty(made_at);
        let text =
            format!("{path} holds the cluster as of {made_at} (log index {})", last.log_index);
        return Ok(CommandOutput::new(json, text));
    }
    let nobody =
        || Error::new(conclave_client::Reason::Unreachable, "no address was given", "set `addrs`");
    Err(refused.unwrap_or_else(nobody).into())
}

/// Passes all chunks of a backup to `write`, starting with the one in `answer`. Returns the last response.
async fn fetch(
    client: &Client,
    mut answer: v1::ReadBackupAnswer,
    mut write: impl FnMut(&[u8]) -> Result<(), crate::error::CliError>,
) -> Result<v1::ReadBackupAnswer, crate::error::CliError> {
    let mut offset = 0;
    loop {
        write(&answer.data)?;
        offset += answer.data.len() as u64;
        if answer.length > 0 && offset >= answer.length {
            return Ok(answer);
        }
        let next = v1::ReadBackupRequest { id: answer.id, offset };
        answer = client.read_backup(next).await?;
    }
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
