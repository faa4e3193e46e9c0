//! `conclave audit …`: lists, follows, exports and verifies the audit logs.

mod export;
mod paging;
mod report;
mod tail;

use conclave_conventions::audit_json::{record_json, verdict};
use conclave_formats::values::duration::{self, DurationError};
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output::{self, CliResult, CommandOutput};
use crate::io::table;
use crate::io::value_formats::{parse_seconds, parse_time, time_json, time_or_empty, time_text};
use crate::offline::{OfflineRunner, OfflineTask};
use clap::{Args, Subcommand};
use conclave_client::v1;
use conclave_conventions::exit;
use prost_types::Timestamp;
use serde_json::json;

/// Maximum number of audit records that a node returns in one response.
const PAGE: usize = 1_000;
/// The longest details that fit into the column `ABOUT`, in characters. Longer ones would widen every row of the table.
const ABOUT_CHARS: usize = 60;

/// Verbs of `audit`.
#[derive(Debug, Subcommand)]
pub enum AuditSubcommand {
    /// List audit records, newest first: cluster changes and key uses on all nodes, including refused requests
    List(ListArgs),
    /// Print the latest records, oldest first; with -o json, print one JSON object per line
    Tail(tail::TailArgs),
    /// Export audit records to a directory
    ///
    /// The export has one file with the changes to the cluster. Uses of keys are in further files, one for each thread
    /// of each node. Each line is one JSON record. Check the export with `conclave audit verify`.
    Export(export::ExportArgs),
    /// Write a report for an auditor: exceptions, custodians, policies, approvals, access and the key inventory
    ///
    /// The report is one printable page; -o json prints the same data. It covers the whole cluster, unless --instance or
    /// CONCLAVE_INSTANCE names an instance. Requires the role Auditor or Administrator on the cluster.
    Report(report::ReportArgs),
    /// Check an export, or a copy of a node's `audit` directory, for modified, missing or truncated records
    ///
    /// Exits with 1 if verification fails, and with 2 if there is nothing to verify. Does not require a cluster.
    Verify {
        /// Directory to verify
        #[arg(value_name = "DIR")]
        folder: PathBuf,
        /// Output of `audit tail -o json` that was stored elsewhere; without it, records removed from the end of the
        /// log cannot be detected
        #[arg(long, value_name = "FILE")]
        anchors: Option<PathBuf>,
        /// Page or JSON of `audit report`; recomputes its history from the export, and names the first difference
        #[arg(long, value_name = "FILE")]
        report: Option<PathBuf>,
    },
}

/// Which records are wanted.
#[derive(Debug, Args)]
struct AuditFilterArgs {
    /// Show only records of this principal
    #[arg(long, value_name = "NAME")]
    principal: Option<String>,
    /// Show only records for this key
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Show only this command or operation, such as DisableKey, Decrypt or aws-kms:TagResource
    #[arg(long, value_name = "NAME")]
    action: Option<String>,
    /// Show only calls with this credential: a token ID, an access key ID, or an ID from `principal credential list`
    #[arg(long, value_name = "ID")]
    credential: Option<String>,
    /// Show only calls whose JWT had this `sub` claim
    #[arg(long, value_name = "SUB")]
    subject: Option<String>,
    /// Show only this request, by the request ID or correlation ID that its client saw
    #[arg(long, value_name = "ID")]
    request: Option<String>,
}

impl AuditSubcommand {
    /// Whether the command runs until it is interrupted (`audit tail --follow`).
    pub(crate) fn runs_until_interrupted(&self) -> bool {
        matches!(self, Self::Tail(args) if args.follow)
    }
}

impl AuditFilterArgs {
    fn request(&self) -> v1::ListAuditRequest {
        let text = |given: &Option<String>| given.clone().unwrap_or_default();
        v1::ListAuditRequest {
            principal: text(&self.principal),
            key: text(&self.key),
            action: text(&self.action),
            credential: text(&self.credential),
            subject: text(&self.subject),
            request: text(&self.request),
            ..Default::default()
        }
    }
}

/// Arguments of `audit list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// How far back to look: a duration (`7d`, `12h`) or a time (`2027-03-01`, `2027-03-01 12:00` in UTC, or RFC 3339)
    #[arg(long, value_name = "WHEN", value_parser = parse_since, default_value = "7d")]
    since: SinceArg,
    #[command(flatten)]
    filter: AuditFilterArgs,
    /// Approximate maximum number of records to list
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    limit: usize,
}

/// The start of a time range: an absolute time, or a number of seconds ago.
#[derive(Clone, Copy, Debug, PartialEq)]
enum SinceArg {
    Ago(u64),
    At(Timestamp),
}

fn parse_since(text: &str) -> Result<SinceArg, String> {
    match duration::parse(text) {
        // `7d ago` and eight digits are times.
        Err(
            DurationError::NoUnit(10_000_000..)
            | DurationError::Negative
            | DurationError::Syntax
            | DurationError::Comma,
        ) => parse_time(text).map(SinceArg::At),
        _ => parse_seconds(text).map(SinceArg::Ago),
    }
}

impl SinceArg {
    fn time(self) -> Timestamp {
        match self {
            Self::At(time) => time,
            Self::Ago(seconds) => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                let then = now.as_secs().saturating_sub(seconds);
                Timestamp { seconds: i64::try_from(then).unwrap_or_default(), nanos: 0 }
            }
        }
    }
}

pub(crate) async fn run(
    verb: AuditSubcommand,
    globals: &GlobalArgs,
    offline: OfflineRunner,
) -> CliResult {
    match verb {
        AuditSubcommand::Verify { folder, anchors, report } => {
            // Exit code 1 means a broken audit log, so a missing folder is reported as a usage error instead.
            let done = offline(OfflineTask::VerifyAudit { folder, anchors, report }).await;
            let (json, text) = done.map_err(|error| CliError::usage(error.message, error.next))?;
            let code = if json["ok"] == true { exit::DONE } else { exit::REFUSED };
            Ok(CommandOutput::new(json, text).with_code(code))
        }
        AuditSubcommand::List(args) => list(args, globals).await,
        AuditSubcommand::Tail(args) => tail::run(args, globals).await,
        AuditSubcommand::Export(args) => export::run(args, globals).await,
        AuditSubcommand::Report(args) => report::run(args, globals).await,
    }
}

fn nodes_text(nodes: &[u32]) -> String {
    let nodes: Vec<_> = nodes.iter().map(|node| format!("node {node}")).collect();
    nodes.join(", ")
}

async fn list(args: ListArgs, globals: &GlobalArgs) -> CliResult {
    let client = globals.client()?;
    let from = args.since.time();
    let request = v1::ListAuditRequest { from: Some(from), ..args.filter.request() };
    let found = paging::list_newest(&client, request, args.limit).await?;
    warn_damaged(&found.damaged_nodes);

    let back_to = found.looked_back_to.unwrap_or(from);
    // Report the retention limit only if it falls within the requested time range.
    let kept_since = found.kept_since.filter(|kept| kept.seconds > from.seconds);

    let json = json!({
        "records": found.records.iter().map(record_json).collect::<Vec<_>>(),
        "looked_back_to": time_json(Some(back_to)),
        "kept_since": time_json(kept_since),
        "missing_nodes": found.missing_nodes,
        "damaged_nodes": found.damaged_nodes,
    });
    Ok(CommandOutput::new(json, text(&found.records, back_to, kept_since, &found.missing_nodes)))
}

/// Warns that damaged audit records on `nodes` were omitted from the output.
fn warn_damaged(nodes: &[u32]) {
    if !nodes.is_empty() {
        let nodes = nodes_text(nodes);
        output::warn(&format!(
            "{nodes}: damaged records were skipped; to locate them, run `conclave audit verify` on a copy of the node's `audit` directory"
        ));
    }
}

fn text(
    records: &[v1::AuditRecord],
    back_to: Timestamp,
    kept_since: Option<Timestamp>,
    missing: &[u32],
) -> String {
    let rows = records.iter().map(line);
    let mut text = match records {
        [] => "no matching records\n".to_owned(),
        _ => table::table(
            [
                "TIME",
                "PRINCIPAL",
                "ACTION",
                "ABOUT",
                "OUTCOME",
                "NODE",
                "SOURCE",
                "CREDENTIAL",
                "REQUEST",
            ],
            rows,
        ),
    };
    let back_to = time_or_empty(Some(back_to));
    text.push_str(&format!("\nShowing all matching records since {back_to}"));
    if let Some(kept_since) = time_text(kept_since) {
        text.push_str(&format!(
            ", but some records before {kept_since} were deleted to free space"
        ));
    }
    match missing {
        [] => text.push_str(".\n"),
        nodes => text
            .push_str(&format!(". Use records could not be fetched from {}.\n", nodes_text(nodes))),
    }
    text
}

/// Returns the table cells of an audit record: time, principal, action, object, outcome, node, source, credential and
/// request ID. Long details follow the request ID, at the end of the line.
fn line(record: &v1::AuditRecord) -> [String; 9] {
    let mut outcome = match record.reason.as_str() {
        "" => verdict(record).to_owned(),
        reason => format!("{} {reason}", verdict(record)),
    };
    if !record.approved_by.is_empty() {
        outcome.push_str(&format!(", approved by {}", record.approved_by.join(", ")));
    }
    let key = match record.key_aliases.first() {
        Some(alias) => format!("{}/{alias} ({})", record.key_instance, record.key_id),
        None => record.key_id.clone(),
    };
    let credential = match &record.credential {
        _ if !record.access_key_id.is_empty() => record.access_key_id.clone(),
        pattern if pattern.ends_with('*') => format!("{pattern} as {}", record.subject),
        id => id.clone(),
    };
    let request =
        if record.correlation_id.is_empty() { &record.request_id } else { &record.correlation_id };
    let (details, last_cell) = match record.about_text.as_str() {
        long if long.chars().count() > ABOUT_CHARS => ("...", format!("{request:36}  {long}")),
        short => (short, request.clone()),
    };

    [
        time_or_empty(record.at),
        record.principal.clone(),
        record.action.clone(),
        [&key[..], details].join(" ").trim().to_owned(),
        outcome,
        if record.node == 0 { String::new() } else { record.node.to_string() },
        record.source.clone(),
        credential,
        last_cell,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_or_a_time_says_how_far_back() {
        assert_eq!(parse_since("7d"), Ok(SinceArg::Ago(604_800)));
        let time = Timestamp { seconds: 1_795_255_200, nanos: 0 };
        assert_eq!(parse_since("2026-11-21T10:00:00Z"), Ok(SinceArg::At(time)));
        assert!(parse_since("last week").is_err());
    }

    #[test]
    fn long_details_are_shown_in_full_without_widening_other_rows() {
        let reason = format!("justification={}", "x".repeat(500));
        let records = ["force=true", &reason].map(|details| v1::AuditRecord {
            about_text: details.to_owned(),
            ..Default::default()
        });

        let text = text(&records, Timestamp::default(), None, &[]);
        let lines: Vec<_> = text.lines().collect();
        assert!(lines[1].contains("force=true  ok") && lines[2].ends_with(&reason), "{text}");
    }

    #[test]
    fn records_render_as_json_and_as_text() {
        let time = |after: i64| Timestamp { seconds: 1_795_255_100 + after, nanos: 0 };
        let disabled = v1::AuditRecord {
            seq: 7,
            prev: vec![1; 2],
            hash: vec![0xab; 2],
            at: Some(Timestamp { seconds: 1_795_255_200, nanos: 0 }),
            log_index: 12,
            principal: "ann".to_owned(),
            action: "DisableKey".to_owned(),
            key_id: "k1".to_owned(),
            verdict: v1::AuditVerdict::Refused.into(),
            reason: "KEY_STATE".to_owned(),
            request_id: "r1".to_owned(),
            source: "192.0.2.7".to_owned(),
            credential: "jwt-pattern:k:a:*".to_owned(),
            subject: "a:b".to_owned(),
            approved_by: vec!["bob".to_owned()],
            key_aliases: vec!["till".to_owned()],
            key_instance: "shop".to_owned(),
            ..Default::default()
        };
        assert_eq!(
            record_json(&disabled),
            json!({
                "seq": 7, "prev": "0101", "hash": "abab", "at": "2026-11-21T10:00:00Z", "node": null,
                "thread": null, "index": 12, "principal": "ann", "action": "DisableKey",
                "key_id": "k1", "version": null, "verdict": "refused", "reason": "KEY_STATE",
                "request_id": "r1", "bytes": null, "about": null, "principal_id": null,
                "chains": null, "source": "192.0.2.7", "approved_by": ["bob"],
                "key_aliases": ["till"], "key_instance": "shop",
                "credential": "jwt-pattern:k:a:*", "subject": "a:b", "session": null,
                "access_key_id": null, "correlation_id": null,
            })
        );
        assert_eq!(
            text(&[disabled], time(0), Some(time(1)), &[2]),
            "TIME                  PRINCIPAL  ACTION      ABOUT           OUTCOME                             NODE  SOURCE     CREDENTIAL                REQUEST\n\
             2026-11-21T10:00:00Z  ann        DisableKey  shop/till (k1)  refused KEY_STATE, approved by bob        192.0.2.7  jwt-pattern:k:a:* as a:b  r1\n\
             \n\
             Showing all matching records since 2026-11-21T09:58:20Z, but some records before \
             2026-11-21T09:58:21Z were deleted to free space. Use records could not be fetched from node 2.\n"
        );
    }
}
