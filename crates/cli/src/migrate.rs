//! `conclave migrate …`.

use std::path::PathBuf;

use clap::Subcommand;
use conclave_client::{Error, Reason};

use crate::io::output::{CliResult, CommandOutput};
use crate::offline::{OfflineRunner, OfflineTask};

/// Verbs of `migrate`.
#[derive(Debug, Subcommand)]
pub enum MigrateSubcommand {
    /// Convert a format 1 data directory into the first node of a new cluster
    ///
    /// Stop all old nodes and run this with --dry-run on each. Convert the node with the highest term and, within that
    /// term, the highest log index. Then start it, unseal it with the same shares, and let the other nodes join it. The
    /// old directory is not modified.
    Data {
        /// The data directory of a stopped node, in format 1
        #[arg(long, value_name = "OLD")]
        from: PathBuf,
        /// The data directory to create; it must not exist, or be empty
        #[arg(long, value_name = "NEW", required_unless_present = "dry_run")]
        data_dir: Option<PathBuf>,
        /// Verify the old directory and show its last log position, without writing anything
        #[arg(long)]
        dry_run: bool,
        /// Continue without the last write to the old log if that write is incomplete, as after a crash
        #[arg(long)]
        discard_incomplete_write: bool,
    },
}

pub(crate) async fn run(verb: MigrateSubcommand, offline: OfflineRunner) -> CliResult {
    let MigrateSubcommand::Data { from, data_dir, dry_run, discard_incomplete_write } = verb;
    let data_dir = data_dir.filter(|_| !dry_run);
    let (json, text) =
        offline(OfflineTask::MigrateData { from, data_dir, discard_incomplete_write }).await?;
    Ok(CommandOutput::new(json, text))
}

/// Returns the error reported when a migration is interrupted by Ctrl-C or SIGTERM.
pub(crate) fn interruption() -> Error {
    Error::new(
        Reason::Interrupted,
        "interrupted; the old directory is unchanged",
        "run the same command again; it will clean up the files left by this run",
    )
}
