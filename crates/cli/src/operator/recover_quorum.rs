//! `conclave operator recover-quorum` and `conclave operator retire`.

use super::offsite::StorageArgs;
use crate::error::CliError;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{CliResult, CommandOutput};
use crate::offline::{OfflineRunner, OfflineTask, QuorumRecovery};
use clap::Args;
use std::path::PathBuf;

/// Arguments of `operator recover-quorum`.
#[derive(Debug, Args)]
pub struct RecoverQuorumArgs {
    /// Data directory of the surviving node, which must be stopped
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Revocation ledger (the file `ledger`) of a lost node, used to apply revocations and protections that this node
    /// missed. Can be repeated. Without a ledger or --retired, all keys will be recovered as Disabled
    #[arg(long = "ledger", value_name = "FILE")]
    ledgers: Vec<PathBuf>,
    /// Records from `operator retire`. If half of the voters, counting this node, are retired, the recovery is a promotion
    /// and loses nothing
    #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with = "ledgers")]
    retired: Vec<PathBuf>,
    /// The cluster's off-site bucket, in which to claim the promotion so that the other site cannot promote itself too
    #[arg(long, value_name = "URL")]
    bucket: Option<String>,
    #[command(flatten)]
    storage: StorageArgs,
    /// Promote without a bucket, and accept that the other site could promote itself too
    #[arg(long, requires = "retired", conflicts_with = "bucket")]
    accept_split_brain_risk: bool,
    /// Give the directory this node ID, to recover from a copy of a witness's data
    #[arg(long, value_name = "NODE", value_parser = clap::value_parser!(u32).range(1..))]
    as_node: Option<u32>,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

/// Arguments of `operator retire`.
#[derive(Debug, Args)]
pub struct RetireArgs {
    /// Data directory of the node, which must be stopped
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) async fn recover(args: RecoverQuorumArgs, offline: OfflineRunner) -> CliResult {
    let RecoverQuorumArgs {
        data_dir,
        ledgers,
        retired,
        bucket,
        storage,
        accept_split_brain_risk,
        as_node,
        yes,
    } = args;
    if !retired.is_empty() && bucket.is_none() && !accept_split_brain_risk {
        let next = "pass the off-site bucket with --bucket; without one, make sure that nobody promotes the other site, and pass --accept-split-brain-risk";
        return Err(CliError::usage(
            "the other site could promote itself too, which would leave two clusters",
            next,
        ));
    }
    let question = ConfirmationPrompt::new(yes, "operator recover-quorum")?;
    let asked = QuorumRecovery {
        data_dir,
        ledgers,
        retired,
        bucket: bucket.map(|url| storage.access(url)).transpose()?,
        as_node,
    };
    question.ask(&offline(OfflineTask::Survey(asked.clone())).await?.1).await?;
    let (json, text) = offline(OfflineTask::RecoverQuorum(asked)).await?;
    Ok(CommandOutput::new(json, text))
}

pub(super) async fn retire(
    RetireArgs { data_dir, yes }: RetireArgs,
    offline: OfflineRunner,
) -> CliResult {
    let question = ConfirmationPrompt::new(yes, "operator retire")?;
    question.ask(&format!("The node in {} will never start in its present cluster again. Its data stays, for a promotion, which needs half of the voters.", data_dir.display())).await?;
    let (json, text) = offline(OfflineTask::Retire { data_dir }).await?;
    Ok(CommandOutput::new(json, text))
}
