//! `conclave key enable --all`.

use crate::error::CliError;
use crate::exit;
use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{self, CliResult, CommandOutput};
use crate::io::value_formats::counted;
use crate::io::{pagination, table};
use clap::Args;
use conclave_client::{Client, Error, Reason, v1};
use serde_json::{Value, json};

/// Page size for listing keys. Responses are limited in size, and a key can have many versions and registrations.
const PAGE: u32 = 100;
/// Maximum number of keys listed before the confirmation prompt; a longer list would bury the prompt.
const MAX_LISTED_KEYS: usize = 20;

/// Arguments of `key enable`.
#[derive(Debug, Args)]
pub struct EnableArgs {
    /// Key ID (UUID) or alias
    #[arg(required_unless_present = "all")]
    pub(super) key: Option<String>,
    /// Enable every disabled key that you can list, in all instances unless --instance selects one
    #[arg(long, conflicts_with = "key")]
    all: bool,
    /// With --all: do not ask for confirmation
    #[arg(long, conflicts_with = "key")]
    pub(super) yes: bool,
}

struct DisabledKey {
    id: String,
    instance: String,
    aliases: Vec<String>,
}

/// The per-key results of `key enable --all`.
#[derive(Default)]
struct EnableAllReport {
    enabled: Vec<DisabledKey>,
    /// Keys whose enabling is waiting for approval, each with the id of its approval request.
    waiting: Vec<(DisabledKey, String)>,
    failed: Vec<(DisabledKey, Error)>,
    /// Keys that were not tried, because the cluster became unavailable.
    skipped: Vec<DisabledKey>,
}

/// Enables all disabled keys. If one key is refused, the remaining keys are still tried.
pub(super) async fn all(yes: bool, globals: &GlobalArgs, client: &Client) -> CliResult {
    let question = ConfirmationPrompt::new(yes, "key enable --all")?;
    let keys = find(globals, client).await?;
    if !keys.is_empty() {
        question.ask(&question_text(&keys)).await?;
    }
    let mut report = EnableAllReport::default();
    let mut keys = keys.into_iter();
    for key in keys.by_ref() {
        // The request id is left empty, so the client generates a new one for each key.
        match client.enable_key(v1::KeyRequest { key: key.id.clone(), ..Default::default() }).await
        {
            Ok(_) => report.enabled.push(key),
            Err(error) if error.reason == Reason::ApprovalRequired => {
                report
                    .waiting
                    .push((key, error.metadata.get("approval").cloned().unwrap_or_default()));
            }
            Err(error) => {
                // Stop if the cluster is unavailable: every further call would wait for its timeout.
                let is_unavailable = error.is_unavailable();
                report.failed.push((key, error));
                if is_unavailable {
                    break;
                }
            }
        }
    }
    report.skipped.extend(keys);
    Ok(CommandOutput::new(report.json(), report.text()).with_code(report.exit_code()))
}

/// Lists the disabled keys in `--instance` or, without it, in all instances whose keys the caller may list.
async fn find(globals: &GlobalArgs, client: &Client) -> Result<Vec<DisabledKey>, CliError> {
    if globals.instance.as_deref().is_some_and(|instance| !instance.is_empty()) {
        return Ok(list(client).await?);
    }
    let (mut keys, mut denied, mut has_listed) = (Vec::new(), None, false);
    for instance in client.list_instances().await?.instances {
        match list(&globals.client_in(&instance.id)?).await {
            Ok(found) => {
                keys.extend(found);
                has_listed = true;
            }
            Err(error) if matches!(error.reason, Reason::PermissionDenied | Reason::NotFound) => {
                output::warn(&format!("skipping instance {}: {}", instance.name, error.message));
                denied = Some(error);
            }
            Err(error) => return Err(error.into()),
        }
    }
    denied.filter(|_| !has_listed).map_or(Ok(keys), |error| Err(error.into()))
}

async fn list(client: &Client) -> Result<Vec<DisabledKey>, Error> {
    let disabled = |v1::Key { id, instance, aliases, .. }| DisabledKey { id, instance, aliases };
    let page = async |cursor| {
        let states = vec![v1::KeyState::Disabled.into()];
        let request = v1::ListKeysRequest { states, limit: PAGE, cursor, ..Default::default() };
        let page = client.list_keys(request).await?;
        Ok((page.keys.into_iter().map(disabled).collect(), page.next_cursor))
    };
    pagination::all(page).await
}

fn question_text(keys: &[DisabledKey]) -> String {
    let rows = keys
        .iter()
        .take(MAX_LISTED_KEYS)
        .map(|key| [key.instance.clone(), key.id.clone(), key.aliases.join(",")]);
    let mut text = table::table(["INSTANCE", "ID", "ALIASES"], rows);
    if keys.len() > MAX_LISTED_KEYS {
        text += &format!("and {} more\n", keys.len() - MAX_LISTED_KEYS);
    }
    let count = counted(keys.len() as u64, "disabled key");
    format!("{text}{count} will be enabled, including any that were disabled on purpose.")
}

impl DisabledKey {
    fn json(&self) -> Value {
        json!({"id": self.id, "instance": self.instance, "aliases": self.aliases})
    }

    fn row(&self, result: String) -> [String; 4] {
        [self.instance.clone(), self.id.clone(), self.aliases.join(","), result]
    }
}

impl EnableAllReport {
    fn json(&self) -> Value {
        let with = |key: &DisabledKey, name: &str, value: Value| {
            let mut json = key.json();
            json[name] = value;
            json
        };
        let waiting = self.waiting.iter().map(|(key, id)| with(key, "approval", json!(id)));
        let failed = self.failed.iter();
        let failed = failed
            .map(|(key, error)| with(key, "error", output::error_json(error)["error"].take()));
        json!({
            "enabled": self.enabled.iter().map(DisabledKey::json).collect::<Vec<_>>(),
            "waiting": waiting.collect::<Vec<_>>(),
            "failed": failed.collect::<Vec<_>>(),
            "skipped": self.skipped.iter().map(DisabledKey::json).collect::<Vec<_>>(),
        })
    }

    fn text(&self) -> String {
        let enabled = self.enabled.iter().map(|key| key.row("enabled".to_owned()));
        let waiting = self
            .waiting
            .iter()
            .map(|(key, id)| key.row(format!("waiting for approval: request {id}")));
        let failed = self
            .failed
            .iter()
            .map(|(key, error)| key.row(format!("{}: {}", error.reason, error.message)));
        let rows: Vec<_> = enabled.chain(waiting).chain(failed).collect();
        if rows.is_empty() {
            return "no disabled keys".to_owned();
        }
        let mut text = table::table(["INSTANCE", "ID", "ALIASES", "RESULT"], rows);
        text += &format!(
            "{} enabled, {} waiting for approvals, {} failed",
            self.enabled.len(),
            self.waiting.len(),
            self.failed.len()
        );
        if !self.skipped.is_empty() {
            let count = self.skipped.len();
            text += &format!(
                ", {count} not tried: run the command again when the cluster is available"
            );
        }
        text
    }

    fn exit_code(&self) -> u8 {
        match self.failed.last() {
            Some((_, error)) => exit::of(error),
            None if self.waiting.is_empty() => exit::DONE,
            None => exit::WAITING,
        }
    }
}
