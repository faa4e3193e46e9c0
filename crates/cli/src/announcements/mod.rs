//! Announces, before a command runs, the consequences that no node will report.

pub(crate) mod earlier_nodes;
mod replaced_files;

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::options::typed::TypedCommand;
use clap::ArgMatches;

/// Warns, and asks at a terminal. Fails if the user declines.
pub(crate) async fn before(globals: &GlobalArgs, arguments: &ArgMatches) -> Result<(), CliError> {
    let command = TypedCommand::of(arguments);

    replaced_files::announce(&command, globals.yes).await?;
    earlier_nodes::announce(&command, globals).await
}
