//! The confirmation of a change that would leave an approval policy with too few approvers.

use super::confirm::ConfirmationPrompt;
use super::output;
use crate::error::CliError;
use clap::Args;
use conclave_client::{Client, Error};
use conclave_formats::metadata::UNSATISFIABLE_POLICIES;

/// The option of every command that can take away the ability to approve.
#[derive(Clone, Copy, Debug, Args)]
pub struct LockoutArgs {
    /// Do not ask for confirmation if the change leaves an approval policy with too few approvers
    #[arg(long)]
    pub(crate) yes: bool,
}

impl LockoutArgs {
    /// Makes a change through `send`. If it would leave too few approvers, first warns, and asks at a terminal. A script gets
    /// only the warning, since it may be older than `--yes`.
    pub(crate) async fn change<R: Clone, A>(
        self,
        client: &Client,
        request: R,
        send: impl AsyncFn(&Client, R) -> Result<A, Error>,
    ) -> Result<A, CliError> {
        let refusal = match send(&client.keeping_approvers(), request.clone()).await {
            Err(error) if error.metadata.contains_key(UNSATISFIABLE_POLICIES) => error,
            result => return Ok(result?),
        };

        output::warn(&refusal.message);
        let yes = self.yes || !output::can_prompt();
        let advice = format!("You should {}.", refusal.next);
        ConfirmationPrompt { yes, command: "the change" }.ask(&advice).await?;

        Ok(send(client, request).await?)
    }
}
