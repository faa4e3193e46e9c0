//! Warns the person who starts an initialization or a rekey that somebody would hold several shares.

use crate::error::CliError;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output;
use clap::Args;
use conclave_core::seal::repeated_holders::RepeatedHolders;

/// The option that confirms a repeated recipient or name.
#[derive(Debug, Args)]
pub struct RepeatedHolderArgs {
    /// Do not ask for confirmation if one recipient or custodian gets several shares (implied without a terminal)
    #[arg(long)]
    allow_repeated_holder: bool,
}

impl RepeatedHolderArgs {
    /// Prints the warnings, and asks at a terminal. `--yes` does not answer, because it is typed before the slip is known.
    pub(super) async fn confirm(
        &self,
        holders: &RepeatedHolders,
        threshold: u32,
    ) -> Result<(), CliError> {
        for warning in holders.plan_warnings(threshold.try_into().unwrap_or(u8::MAX)) {
            output::warn(&warning);
        }

        let yes = self.allow_repeated_holder || holders.is_empty();
        ConfirmationPrompt { yes, command: "giving one person several shares" }
            .ask_if_attended(false)
            .await
    }
}
