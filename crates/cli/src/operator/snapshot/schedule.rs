//! `conclave operator snapshot schedule`.

use crate::io::choice;
use std::collections::BTreeMap;

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::confirm::{self, ConfirmationPrompt};
use crate::io::output::{self, CliResult, CommandOutput, change_json};
use crate::io::table;
use crate::io::value_formats::{backup_json, counted, parse_seconds, seconds_text};
use clap::Args;
use conclave_client::v1;
use serde_json::json;

/// Arguments of `operator snapshot schedule`.
#[derive(Debug, Args)]
pub struct ScheduleArgs {
    /// Disable automatic backups; existing backup files are kept
    #[arg(value_parser = choice::one_of(["off"]), conflicts_with_all = ["every", "keep", "to"])]
    off: Option<String>,
    /// Interval between backups, such as `12h` or `1h30m`; from 1m to 365d
    #[arg(long, value_name = "DURATION", value_parser = parse_seconds, default_value = "6h", requires = "to")]
    every: u64,
    /// Number of backups that each node keeps; older backups are deleted
    #[arg(long, value_name = "N", default_value_t = 28, requires = "to")]
    keep: u32,
    /// Absolute path of the backup directory on each node's host
    #[arg(long, value_name = "DIR")]
    to: Option<String>,
}

pub(super) async fn run(args: ScheduleArgs, globals: &GlobalArgs) -> CliResult {
    let (client, request_id) = (globals.client()?, globals.request_id());
    let ScheduleArgs { off, every: every_s, keep, to } = args;
    let schedule = to.map(|folder| v1::BackupSchedule { every_s, keep, folder });
    let question = ConfirmationPrompt {
        yes: globals.yes || !output::can_prompt(),
        command: "operator snapshot schedule",
    };
    if let Some(schedule) = schedule.as_ref().filter(|_| !question.yes) {
        match deletions(schedule, globals).await? {
            Some(deletions) => question.ask(&deletions).await?,
            // The nodes have listed their files, which is more exact than the general warning.
            None => confirm::note_announced(),
        }
    }

    let answer = match schedule.is_some() || off.is_some() {
        true => {
            client.schedule_backups(v1::ScheduleBackupsRequest { request_id, schedule }).await?
        }
        false => client.get_backup_schedule().await?,
    };
    let schedule = answer
        .schedule
        .as_ref()
        .map(|it| json!({"every_s": it.every_s, "keep": it.keep, "folder": it.folder}));
    let newest = answer.newest.as_ref().map(backup_json);
    let json = change_json!(answer, "schedule": schedule, "newest": newest);
    let mut text = match answer.schedule {
        None => "automatic backups are disabled\n".to_owned(),
        Some(v1::BackupSchedule { every_s, keep, folder }) => format!(
            "each unsealed node writes a backup to {folder} every {} and keeps the latest {keep}\nconclave status reports the alarm backup_fails if a node cannot write there\n",
            seconds_text(every_s)
        ),
    };
    if let Some(newest) = &answer.newest {
        text += &format!("newest: {}\n", conclave_report::key::facts::backup(newest));
    }
    Ok(CommandOutput::new(json, text))
}

/// Describes the backups that nodes would delete under a new schedule. `None`: there are none.
async fn deletions(
    new: &v1::BackupSchedule,
    globals: &GlobalArgs,
) -> Result<Option<String>, CliError> {
    let client = globals.client()?;
    let current = client.get_backup_schedule().await?.schedule;
    let members = client.status(None).await?.nodes;
    let mut previews = BTreeMap::new();
    for node in globals.client_per_node()? {
        // A node that is down, or runs an earlier release, counts as unknown below.
        if let Ok(preview) = node.preview_backup_schedule(new.clone()).await {
            previews.insert(preview.node, preview);
        }
    }
    let unknown = members
        .iter()
        .filter(|node| !node.witness)
        .map(|node| node.id)
        .filter(|id| !previews.contains_key(id));
    let keeps_fewer = current.is_some_and(|current| new.keep < current.keep);
    let unknown: Vec<_> = unknown.filter(|_| keeps_fewer).map(|id| id.to_string()).collect();
    let deleting: Vec<_> = previews.into_values().filter(|preview| preview.deleted > 0).collect();
    if deleting.is_empty() && unknown.is_empty() {
        return Ok(None);
    }
    let mut text = format!(
        "Each node will keep {} in {} and permanently delete older ones within seconds.\n",
        counted(new.keep.into(), "backup"),
        new.folder
    );
    if !deleting.is_empty() {
        let rows = deleting.into_iter().map(|preview| {
            [
                preview.node.to_string(),
                counted(preview.deleted, "file"),
                preview.oldest,
                preview.newest,
            ]
        });
        text += &table::table(["NODE", "DELETES", "FROM", "TO"], rows);
    }
    if !unknown.is_empty() {
        text += &format!(
            "These nodes did not list their files and may delete some: {}.\n",
            unknown.join(", ")
        );
    }
    Ok(Some(text.trim_end().to_owned()))
}
