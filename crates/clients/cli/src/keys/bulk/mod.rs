//! `conclave key disable|enable|rotate` for many keys. The keys that need approval share a request, and each of the others
//! gets a call of its own. Keys that need no change are left out, so a repeated command continues where it stopped.

mod report;
mod requests;
mod selection;

use super::{KeySubcommand, state_name};
use crate::globals::GlobalArgs;
use crate::io::confirm::{ConfirmationPrompt, Series};
use crate::io::output::CliResult;
use crate::io::value_formats::{parse_seconds, seconds_text};
use clap::Args;
use conclave_client::{Client, Error, Reason, v1};
use conclave_core::approvals::bulk::model::BulkAction;
use conclave_core::machine::command_name::CommandName;
use conclave_report::key::bulk::{self, Exclusion};
use indicatif::ProgressBar;
use report::KeyResult;
pub use selection::KeySelection;
use selection::SelectedKey;
use std::time::Duration;
use tokio::task::JoinSet;

const CONCURRENT_CALLS: usize = 16;
/// How often, and after which pause, a call that exceeds a rate limit is sent again.
const RATE_LIMIT_RETRIES: u32 = 60;
const RATE_LIMIT_PAUSE: Duration = Duration::from_secs(1);

/// Arguments of `key rotate`.
#[derive(Debug, Args)]
pub struct RotateArgs {
    #[command(flatten)]
    pub(super) keys: KeySelection,
    /// Leave out the keys that were rotated within this time, such as 1h, to continue an interrupted run
    #[arg(long, value_name = "DURATION", default_value = "0s", hide_default_value = true, value_parser = parse_seconds, conflicts_with = "key")]
    unless_rotated_within: u64,
}

impl RotateArgs {
    pub(super) fn change(&self) -> BulkChange {
        BulkChange::Rotate { unless_within_s: self.unless_rotated_within }
    }
}

#[derive(Clone, Copy)]
pub(super) enum BulkChange {
    Disable,
    Enable,
    Rotate { unless_within_s: u64 },
}

impl BulkChange {
    fn action(self) -> BulkAction {
        match self {
            Self::Disable => BulkAction::Disable,
            Self::Enable => BulkAction::Enable,
            Self::Rotate { .. } => BulkAction::Rotate,
        }
    }

    fn verb(self) -> &'static str {
        self.action().verb()
    }

    /// Returns why the key is left out, if it is.
    fn exclusion(self, key: &v1::Key) -> Option<String> {
        let Some(exclusion) = bulk::exclusion(self.action(), key) else {
            return self.recent_rotation(key);
        };
        Some(match exclusion {
            Exclusion::Object => "a KMIP object, which never rotates".to_owned(),
            Exclusion::DeletedObject => "a deleted KMIP object; enable it by its ID".to_owned(),
            Exclusion::State => {
                format!("in the state {}", state_name(key.state()).unwrap_or("unknown"))
            }
        })
    }

    /// Says so if an enabled key has rotated too recently to rotate again.
    fn recent_rotation(self, key: &v1::Key) -> Option<String> {
        let Self::Rotate { unless_within_s } = self else { return None };
        let rotations = key.versions.iter().filter(|version| version.version > 1);
        let rotated_at = rotations.filter_map(|version| Some(version.created_at?.seconds)).max()?;

        let age_s = u64::try_from(jiff::Timestamp::now().as_second() - rotated_at).unwrap_or(0);
        (key.state() == v1::KeyState::Enabled && age_s < unless_within_s).then(|| {
            format!("rotated within {}; see --unless-rotated-within", seconds_text(unless_within_s))
        })
    }

    async fn apply(self, client: &Client, key: String) -> KeyResult {
        let call = || {
            // The request ID is left empty, so the client generates one for each key.
            let request = v1::KeyRequest { key: key.clone(), ..Default::default() };
            async move {
                match self {
                    Self::Disable => client.disable_key(request).await,
                    Self::Enable => client.enable_key(request).await,
                    Self::Rotate { .. } => client.rotate_key(request).await,
                }
            }
        };

        match within_rate_limit(call).await {
            Ok(_) => KeyResult::Changed,
            Err(error) if error.reason == Reason::ApprovalRequired => {
                KeyResult::Waiting(error.metadata.get("approval").cloned().unwrap_or_default())
            }
            Err(error) => KeyResult::Failed(error),
        }
    }
}

/// Repeats a call while it exceeds a rate limit.
async fn within_rate_limit<T, F: Future<Output = Result<T, Error>>>(
    call: impl Fn() -> F,
) -> Result<T, Error> {
    for _ in 0..RATE_LIMIT_RETRIES {
        match call().await {
            Err(error) if error.reason == Reason::RateLimited => {
                tokio::time::sleep(RATE_LIMIT_PAUSE).await
            }
            result => return result,
        }
    }
    call().await
}

/// Changes all selected keys. If one key is refused, the remaining keys are still tried.
pub(super) async fn run(
    change: BulkChange,
    selection: &KeySelection,
    globals: &GlobalArgs,
    client: &Client,
) -> CliResult {
    let command = format!("key {} {}", change.verb(), selection.flag());
    let question = ConfirmationPrompt::new(globals.yes || selection.dry_run, &command)?;
    let mut keys = selection.find(change, client).await?;
    if let BulkChange::Rotate { .. } = change {
        note_requested_rotations(&mut keys, client).await?;
    }
    selection.apply_limit(&mut keys);
    if let BulkChange::Disable = change {
        report::warn_of_objects(&keys, client).await;
    }
    if selection.dry_run {
        return Ok(report::output(change, &keys, true, &[]));
    }

    let guarded = requests::find_guarded(change, &mut keys, client).await?;
    if keys.iter().any(SelectedKey::is_planned) {
        let _series = Series::begin();
        question.ask(&report::question(change, &keys)).await?;
        requests::open(change, &guarded, &mut keys, client).await;
        apply_all(change, &mut keys, client).await;
    }
    let next = requests::next_steps(&keys, globals).await;
    Ok(report::output(change, &keys, false, &next))
}

/// Marks the keys whose rotation already waits for approval. Below feature level 15 the cluster does not recognize a
/// repeated rotation, because each has new key material.
async fn note_requested_rotations(keys: &mut [SelectedKey], client: &Client) -> Result<(), Error> {
    let page = async |cursor| {
        let page = client
            .list_approvals(v1::ListApprovalsRequest {
                state: "open".to_owned(),
                cursor,
                ..Default::default()
            })
            .await?;
        Ok((page.approvals, page.next_cursor))
    };
    let open = match crate::io::pagination::all(page).await {
        Err(error) if error.reason == Reason::PermissionDenied => Vec::new(),
        listed => listed?,
    };
    for key in keys.iter_mut().filter(|key| key.is_planned()) {
        if let Some(request) = open.iter().find(|request| {
            request.key_id == key.id && request.command == CommandName::RotateKey.as_str()
        }) {
            key.result = KeyResult::Waiting(request.id.clone());
        }
    }
    Ok(())
}

async fn apply_all(change: BulkChange, keys: &mut [SelectedKey], client: &Client) {
    let mut waiting: Vec<usize> =
        (0..keys.len()).rev().filter(|place| keys[*place].is_planned()).collect();
    let (progress, mut calls) = (ProgressBar::new(waiting.len() as u64), JoinSet::new());
    loop {
        while calls.len() < CONCURRENT_CALLS
            && let Some(place) = waiting.pop()
        {
            let (client, id) = (client.clone(), keys[place].id.clone());
            calls.spawn(async move { (place, change.apply(&client, id).await) });
        }
        let Some(Ok((place, result))) = calls.join_next().await else {
            return progress.finish_and_clear();
        };
        // Every further call would wait for its timeout.
        if matches!(&result, KeyResult::Failed(error) if error.is_unavailable()) {
            waiting.clear();
        }
        keys[place].result = result;
        progress.inc(1);
    }
}

/// Returns the error for an interruption, if `verb` changes many keys.
pub(crate) fn interruption(verb: &KeySubcommand) -> Option<Error> {
    let (KeySubcommand::Disable(keys)
    | KeySubcommand::Enable(keys)
    | KeySubcommand::Rotate(RotateArgs { keys, .. })) = verb
    else {
        return None;
    };
    let next = match verb {
        KeySubcommand::Rotate(_) => "run the same command again with --unless-rotated-within 1h",
        _ => "run the same command again; it leaves out the keys that are done",
    };
    keys.key.is_none().then(|| {
        Error::new(Reason::Interrupted, "interrupted; some keys may have been changed", next)
    })
}
