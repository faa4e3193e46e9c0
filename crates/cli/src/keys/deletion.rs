//! `conclave key disable|delete|delete-now|purge`: the key commands that ask for confirmation first.

use super::impact_summary;
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use clap::Args;
use conclave_client::{Client, Error, Reason, v1};

/// A key, and whether to ask.
#[derive(Debug, Args)]
pub struct ConfirmedKeyArgs {
    /// Key id (UUID) or alias
    key: String,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

/// Arguments of `key delete`.
#[derive(Debug, Args)]
pub struct DeleteArgs {
    #[command(flatten)]
    sure: ConfirmedKeyArgs,
    /// Delete the key even if resources are registered, unless one was registered with --prevent-deletion
    #[arg(long)]
    force: bool,
}

type KeyCommandResult = Result<v1::KeyAnswer, CliError>;

pub(super) async fn disable(
    args: ConfirmedKeyArgs,
    globals: &GlobalArgs,
    client: &Client,
) -> KeyCommandResult {
    args.ask("key disable", client, impact_summary::disable).await?;
    Ok(client.disable_key(args.request(globals)).await?)
}

pub(super) async fn delete(
    args: DeleteArgs,
    globals: &GlobalArgs,
    client: &Client,
) -> KeyCommandResult {
    let DeleteArgs { sure, force } = args;
    sure.ask("key delete", client, |key, impact| impact_summary::delete(key, impact, force))
        .await?;
    let v1::KeyRequest { request_id, key } = sure.request(globals);
    Ok(client.delete_key(v1::DeleteKeyRequest { request_id, key, force }).await?)
}

pub(super) async fn delete_now(
    args: ConfirmedKeyArgs,
    globals: &GlobalArgs,
    client: &Client,
) -> KeyCommandResult {
    args.ask("key delete-now", client, impact_summary::delete_now).await?;
    Ok(client.delete_now(args.request(globals)).await?)
}

pub(super) async fn purge(
    args: ConfirmedKeyArgs,
    globals: &GlobalArgs,
    client: &Client,
) -> KeyCommandResult {
    args.ask("key purge", client, impact_summary::purge).await?;
    Ok(client.purge_key(args.request(globals)).await?)
}

impl ConfirmedKeyArgs {
    /// Shows the key and the command's impact, and asks for confirmation, unless `--yes` was given.
    async fn ask(
        &self,
        command: &str,
        client: &Client,
        text: impl Fn(&v1::Key, &v1::ImpactAnswer) -> String,
    ) -> Result<(), CliError> {
        let question = ConfirmationPrompt { yes: self.yes, command };
        question.ensure_can_confirm()?;
        if self.yes {
            return Ok(());
        }
        let shown = match self.look(client).await {
            Ok((key, impact)) => text(&key, &impact),
            // The role that permits a purge does not permit reading the key.
            Err(error) if error.reason == Reason::PermissionDenied => {
                impact_summary::unseen(command, &self.key, &error)
            }
            Err(error) => return Err(error.into()),
        };
        question.ask(&shown).await
    }

    async fn look(&self, client: &Client) -> Result<(v1::Key, v1::ImpactAnswer), Error> {
        let key = client.get_key(&self.key).await?.key.unwrap_or_default();
        Ok((key, client.get_impact(&self.key).await?))
    }

    fn request(self, globals: &GlobalArgs) -> v1::KeyRequest {
        v1::KeyRequest { request_id: globals.request_id(), key: self.key }
    }
}
