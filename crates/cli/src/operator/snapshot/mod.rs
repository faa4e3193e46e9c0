//! `conclave operator snapshot …`, and `recover-quorum`.

mod schedule;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{CliResult, CommandOutput};
use crate::io::output_file::{OutputFile, OverwritePolicy};
use crate::io::value_formats::{parse_time, time_json, time_or_empty};
use crate::offline::{OfflineRunner, OfflineTask};
use clap::{Args, Subcommand};
use conclave_client::{Client, Error, v1};
use serde_json::json;

/// How long a node has to respond before the next one is asked whether it does.
const NODE_HEAD_START: Duration = Duration::from_millis(250);

/// Verbs of `operator snapshot`.
#[derive(Debug, Subcommand)]
pub enum SnapshotSubcommand {
    /// Save a backup of the whole cluster to a file
    Save {
        /// Where to write the backup (mode 0600), or `-` for stdout
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Show a backup's cluster, its creation time and the shares needed to unseal it
    Inspect(BackupFileArg),
    /// Verify the integrity of a whole backup; requires no shares or running cluster
    Verify(BackupFileArg),
    /// Show, set or disable the schedule for automatic backups on each unsealed node
    ///
    /// Each node also appends every change to its latest backup within seconds.
    Schedule(schedule::ScheduleArgs),
    /// Restore a backup into the data directory of a new cluster
    ///
    /// Afterwards, start the node, unseal it with the shares that were valid for the backup, and add the other nodes.
    Restore {
        /// Backup file, or `-` for stdin
        file: PathBuf,
        /// Data directory from the node's configuration; must be empty or not exist
        #[arg(long, value_name = "DIR")]
        data_dir: PathBuf,
        /// Revocation ledger (the file `ledger` in an old node's data directory), used to reapply revocations and
        /// protections made after the backup. Can be repeated
        #[arg(long = "ledger", value_name = "FILE")]
        ledgers: Vec<PathBuf>,
        /// Accept that key changes after this time are unknown; all keys will be restored as Disabled. TIME is
        /// `2027-03-01`, `2027-03-01 12:00` (UTC) or RFC 3339
        #[arg(long, value_name = "TIME", value_parser = parse_time)]
        accept_ledger_as_of: Option<prost_types::Timestamp>,
    },
}

/// The backup that a verb is about.
#[derive(Debug, Args)]
pub struct BackupFileArg {
    /// Backup file, or `-` for stdin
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
    let mut file = OutputFile::create_to_keep(out, OverwritePolicy::Replace)?;
    if file.is_terminal() {
        return Err(CliError::usage(
            "refusing to write a backup to a terminal",
            "write to a file, or redirect stdout",
        ));
    }
    let mut refused = None;
    for client in responsive_first(globals.client_per_node()?).await {
        let first = match client.read_backup(v1::ReadBackupRequest::default()).await {
            Ok(first) => first,
            Err(error) => {
                refused = refused.or(Some(error));
                continue;
            }
        };
        let last = match file.paths().map(|(temporary, _)| temporary.to_owned()) {
            Some(temporary) => {
                let last = fetch(&client, first, |part| file.write(part)).await?;
                offline(OfflineTask::Verify { file: temporary }).await.map(|_| last)?
            }
            // A pipe gets the backup only once it is complete and verified.
            None => {
                let failed = |error| CliError::file(&std::env::temp_dir(), "written", &error);
                let mut copy = tempfile::NamedTempFile::new().map_err(failed)?;
                let last =
                    fetch(&client, first, |part| copy.write_all(part).map_err(failed)).await?;
                offline(OfflineTask::Verify { file: copy.path().to_owned() }).await?;
                let piped = std::io::copy(&mut copy.reopen().map_err(failed)?, &mut file.handle()?);
                piped.map(|_| last).map_err(|error| CliError::file(out, "written", &error))?
            }
        };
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
            format!("saved backup to {path} (state as of {made_at}, log index {})", last.log_index);
        return Ok(CommandOutput::new(json, text));
    }
    let nobody =
        || Error::new(conclave_client::Reason::Unreachable, "no address was given", "set `addrs`");
    Err(refused.unwrap_or_else(nobody).into())
}

/// Moves the first node that responds to the front, so that one that hangs does not use up the timeout.
async fn responsive_first(mut clients: Vec<Client>) -> Vec<Client> {
    let mut asked = tokio::task::JoinSet::new();
    for (place, client) in clients.iter().cloned().enumerate().filter(|_| clients.len() > 1) {
        asked.spawn(async move {
            tokio::time::sleep(NODE_HEAD_START * place as u32).await;
            // Any response will do, even a refusal.
            drop(client.get_backup_schedule().await);
            place
        });
    }
    if let Some(Ok(place)) = asked.join_next().await {
        clients.rotate_left(place);
    }
    clients
}

/// Passes all chunks of a backup to `write`, starting with the one in `answer`. Returns the last response.
async fn fetch(
    client: &Client,
    mut answer: v1::ReadBackupAnswer,
    mut write: impl FnMut(&[u8]) -> Result<(), CliError>,
) -> Result<v1::ReadBackupAnswer, CliError> {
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
