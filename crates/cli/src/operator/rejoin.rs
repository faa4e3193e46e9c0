//! `conclave operator rejoin`.

use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{CliResult, CommandOutput};
use crate::offline::{OfflineRunner, OfflineTask, Rejoin};
use clap::Args;
use std::path::PathBuf;

/// Arguments of `operator rejoin`.
#[derive(Debug, Args)]
pub struct RejoinArgs {
    /// The node's configuration file
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// The node's join token, from `operator members add`
    #[arg(long, value_name = "FILE")]
    join_token_file: PathBuf,
    /// Stop the node if it is running
    #[arg(long)]
    stop: bool,
    /// Set the data aside although it belongs to the token's cluster, because it is damaged or outdated
    #[arg(long)]
    replace: bool,
    /// Set the data aside although it holds changes that the token's cluster lacks
    #[arg(long)]
    accept_data_loss: bool,
}

pub(super) async fn run(
    args: RejoinArgs,
    globals: &GlobalArgs,
    offline: OfflineRunner,
) -> CliResult {
    let request = Rejoin {
        config: args.config,
        token_file: args.join_token_file,
        may_stop: args.stop,
        replaces: args.replace,
        accepts_data_loss: args.accept_data_loss,
    };

    let (_, impact) = offline(OfflineTask::CheckRejoin(request.clone())).await?;
    if !impact.is_empty() {
        ConfirmationPrompt::new(globals.yes, "operator rejoin")?.ask_or_warn(&impact).await?;
    }

    let (json, text) = offline(OfflineTask::Rejoin(request)).await?;
    Ok(CommandOutput::new(json, text))
}
