//! `conclave operator drill` for a site or an off-site backup.

use super::offsite::OffsiteArgs;
use super::{share_drill, share_input};
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output::{self, CliResult, CommandOutput};
use crate::io::value_formats::counted;
use crate::offline::{OfflineRunner, OfflineTask};
use crate::status::sites::consequence;
use clap::Args;
use conclave_client::{Error, Reason, v1};
use serde_json::{Value, json};
use std::path::PathBuf;

/// Arguments of `operator drill`.
#[derive(Debug, Args)]
pub struct DrillArgs {
    /// File containing the share, or `-` for stdin [default: prompt for the share, with input hidden]. With --bucket, give a
    /// threshold of shares to unwrap every key version of the backup on this machine, or give none
    #[arg(long, value_name = "FILE")]
    share_file: Vec<PathBuf>,
    /// Check that the cluster would lose nothing with this site
    #[arg(long, value_name = "NAME")]
    without_site: Option<String>,
    /// Restore the newest off-site backup in this bucket into a temporary directory
    #[arg(long, value_name = "URL")]
    bucket: Option<String>,
    #[command(flatten)]
    offsite: OffsiteArgs,
}

pub(super) async fn run(
    mut args: DrillArgs,
    globals: &GlobalArgs,
    offline: OfflineRunner,
) -> CliResult {
    if args.bucket.is_none() && args.share_file.len() > usize::from(args.without_site.is_none()) {
        return Err(CliError::usage(
            "without --bucket, a drill checks either one share or a site",
            "submit only your own share, or add --bucket",
        ));
    }
    if args.without_site.is_none() && args.bucket.is_none() {
        return share_drill::run(args.share_file.pop(), globals, offline).await;
    }
    let client = globals.client()?;
    let status = client.status(None).await?;
    if status.short_form {
        return Err(Error::new(
            Reason::PermissionDenied,
            "a site drill needs the full status",
            "use a credential with the Operator role",
        )
        .into());
    }
    let cluster = status.cluster.unwrap_or_default();
    let site = args.without_site.as_deref().map(|name| checked_site(&cluster, name)).transpose()?;
    let mut text: String = site
        .iter()
        .map(|it| format!("If site {} is lost, {}.\n", it.name, consequence(it)))
        .collect();
    let backup =
        match (&args.bucket, status.nodes.iter().filter_map(|it| it.offsite_log_index).max()) {
            (Some(url), uploaded) => {
                let uploaded = checked_upload(&cluster, uploaded)?;
                restore(
                    &args,
                    format!("{}/clusters/{}", url.trim_end_matches('/'), cluster.id),
                    uploaded,
                    offline,
                    &mut text,
                )
                .await?
            }
            (None, Some(_)) => {
                return Err(CliError::usage(
                    "the drill must also restore the cluster's off-site backup",
                    "pass --bucket, --identity, --s3-endpoint and --s3-credentials-file",
                ));
            }
            (None, None) => {
                output::warn("no node uploads off-site backups, so none was restored");
                Value::Null
            }
        };
    let request = v1::RecordSiteDrillRequest {
        request_id: globals.request_id(),
        site: args.without_site.unwrap_or_default(),
        backup_log_index: backup["log_index"].as_u64().unwrap_or(0),
    };
    let is_recorded = match client.record_site_drill(request).await {
        Err(error) if error.reason == Reason::PermissionDenied => false,
        recorded => recorded
            .map(|_| true)
            .inspect_err(|_| output::warn("the drill has passed, but is not recorded yet"))?,
    };
    text += if is_recorded {
        "The drill has passed, and is recorded."
    } else {
        "The drill has passed, but recording it needs the Operator role."
    };
    let json = json!({"site": site.map(crate::status::sites::json), "backup": backup, "recorded": is_recorded});
    Ok(CommandOutput::new(json, text))
}

fn checked_site<'a>(
    cluster: &'a v1::ClusterStatus,
    name: &str,
) -> Result<&'a v1::SiteStatus, Error> {
    let site = cluster.sites.iter().find(|it| it.name == name);
    let site = site.ok_or_else(|| {
        Error::new(
            Reason::NotFound,
            format!("no member is in the site {name}"),
            "list the sites: `Status`",
        )
    })?;
    match site.problem.is_empty() {
        true => Ok(site),
        false => Err(failed(format!(
            "if site {name} is lost, {}, because {}",
            consequence(site),
            site.problem
        ))),
    }
}

/// Returns the log index that the backup must reach. An old backup would restore, but prove nothing.
fn checked_upload(cluster: &v1::ClusterStatus, uploaded: Option<u64>) -> Result<u64, Error> {
    if let Some(alarm) = cluster.alarms.iter().find(|it| it.kind == "offsite_backup_fails") {
        return Err(failed(format!("node {}: {}", alarm.node, alarm.text)));
    }
    uploaded
        .filter(|index| *index > 0)
        .ok_or_else(|| failed("no unsealed node has uploaded an off-site backup".to_owned()))
}

async fn restore(
    args: &DrillArgs,
    url: String,
    uploaded: u64,
    offline: OfflineRunner,
    text: &mut String,
) -> Result<Value, CliError> {
    let mut shares = Vec::new();
    for file in &args.share_file {
        shares.extend(share_input::in_file(file).await?);
    }
    let mut download = args.offsite.download(url, offline).await?;
    let (mut backup, data_dir) =
        (download.json["backup"].take(), download.folder.path().join("data"));
    if backup["log_index"].as_u64() < Some(uploaded) {
        return Err(failed(format!("the newest objects are missing: the bucket ends at log index {}, but a node has uploaded {uploaded}", backup["log_index"])).into());
    }
    offline(OfflineTask::Restore {
        file: download.file,
        data_dir: data_dir.clone(),
        ledgers: vec![download.ledger],
        accepted_s: None,
    })
    .await?;
    *text += &format!("The off-site backup restores: {}", download.text);
    backup["url"] = download.json["url"].take();
    if !shares.is_empty() {
        let (count, _) = offline(OfflineTask::UnwrapVersions { data_dir, shares }).await?;
        *text += &format!(
            "The shares unwrap its {}.\n",
            counted(count.as_u64().unwrap_or(0), "key version")
        );
        backup["unwrapped_versions"] = count;
    }
    Ok(backup)
}

fn failed(why: String) -> Error {
    Error::new(
        Reason::InvalidArgument,
        format!("the drill has failed: {why}"),
        "repair that, and run the drill again",
    )
}
