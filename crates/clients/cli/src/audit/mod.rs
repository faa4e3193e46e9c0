//! `conclave audit …`: lists, follows, exports and verifies the audit logs.

mod anchors;
mod export;
mod paging;
mod report;
mod rows;
mod tail;
pub(crate) mod verify;

use conclave_conventions::audit_json::{count_json, record_json};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::choice;
use crate::io::expiry::is_time;
use crate::io::output::{self, CliResult, CommandOutput};
use crate::io::value_formats::{parse_seconds, parse_time, time_json, time_or_empty};
use crate::options::narrowing::typed_or_warn;
use clap::{Args, Subcommand, ValueEnum};
use conclave_client::v1;
use conclave_conventions::exit;
use prost_types::Timestamp;
use serde_json::json;

/// Maximum number of audit records that a node returns in one response.
const PAGE: usize = 1_000;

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
    /// CONCLAVE_INSTANCE names an instance. Requires the role Auditor or Administrator there.
    Report(report::ReportArgs),
    /// Check an export, a sink's file or a copy of a node's `audit` directory for modified, missing or truncated records
    ///
    /// Exits with 1 if verification fails, and with 2 if there is nothing to verify. Does not require a cluster.
    Verify {
        /// Directory or file to verify
        #[arg(value_name = "PATH")]
        folder: PathBuf,
        /// A sink's file, or one from `audit export --anchors`, that was stored elsewhere; without it, records removed from the
        /// end of the log cannot be detected
        #[arg(long, value_name = "FILE")]
        anchors: Option<PathBuf>,
        /// Pass although an export ends before some anchors, or no anchor confirms the change records or the report
        #[arg(long, requires = "anchors")]
        allow_unanchored: bool,
        /// Page or JSON of `audit report`; recomputes its history from the export, and names the first difference
        #[arg(long, value_name = "FILE")]
        report: Option<PathBuf>,
    },
}

/// Which records are wanted, and how much of each.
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
    /// Show only calls with this credential: a token ID, an access key ID, or an ID from `principal show`
    #[arg(long, value_name = "ID")]
    credential: Option<String>,
    /// Show only calls whose JWT had this `sub` claim
    #[arg(long, value_name = "SUB")]
    subject: Option<String>,
    /// Show only this request, by the request ID or correlation ID that its client saw
    #[arg(long, value_name = "ID")]
    request: Option<String>,
    /// Show only calls from this IP address
    #[arg(long, value_name = "ADDRESS")]
    source: Option<IpAddr>,
    /// Show only records with this outcome
    #[arg(long, value_parser = choice::variant::<Outcome>())]
    outcome: Option<Outcome>,
    /// Also show each record's key ID, node, source address, credential and request ID
    #[arg(long)]
    details: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Outcome {
    /// The request succeeded
    Ok,
    /// The request was rejected, for example for a missing role
    Refused,
    /// The node could not complete the request
    Failed,
}

impl AuditSubcommand {
    /// Whether the command runs until it is interrupted (`audit tail --follow`).
    pub(crate) fn runs_until_interrupted(&self) -> bool {
        matches!(self, Self::Tail(args) if args.follow)
    }
}

impl AuditFilterArgs {
    fn request(&self, globals: &GlobalArgs) -> v1::ListAuditRequest {
        // With `--key`, the instance only says where to look for the key.
        let instance = match self.key {
            Some(_) => None,
            None => typed_or_warn(globals, "it covers all instances that you can see"),
        };
        let text = |given: &Option<String>| given.clone().unwrap_or_default();
        let verdict = match self.outcome {
            None => v1::AuditVerdict::Unspecified,
            Some(Outcome::Ok) => v1::AuditVerdict::Ok,
            Some(Outcome::Refused) => v1::AuditVerdict::Refused,
            Some(Outcome::Failed) => v1::AuditVerdict::Failed,
        };

        v1::ListAuditRequest {
            verdict: verdict.into(),
            principal: text(&self.principal),
            key: text(&self.key),
            action: text(&self.action),
            credential: text(&self.credential),
            subject: text(&self.subject),
            request: text(&self.request),
            instance: instance.unwrap_or_default().to_owned(),
            source: self.source.map(|address| address.to_string()).unwrap_or_default(),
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
    /// Show only records before this time, or older than this duration
    #[arg(long, value_name = "WHEN", value_parser = parse_since)]
    until: Option<SinceArg>,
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
    if is_time(text) {
        parse_time(text).map(SinceArg::At)
    } else {
        parse_seconds(text).map(SinceArg::Ago)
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

pub(crate) async fn run(verb: AuditSubcommand, globals: &GlobalArgs) -> CliResult {
    match verb {
        AuditSubcommand::Verify { folder, anchors, allow_unanchored, report } => {
            // Exit code 1 means a broken audit log, so a missing folder is reported as a usage error instead.
            let done =
                verify::check(&folder, anchors.as_deref(), allow_unanchored, report.as_deref());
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
    let before = args.until.map(SinceArg::time);
    if before.is_some_and(|end| end.seconds < from.seconds) {
        let next = "give an earlier --since; the default is 7d";
        return Err(CliError::usage("--until is earlier than --since", next));
    }

    let request = v1::ListAuditRequest { from: Some(from), before, ..args.filter.request(globals) };
    let rows = |found: &v1::ListAuditAnswer| found.records.len() + found.counts.len();
    let found = paging::list_newest(&client, request, args.limit, rows).await?;
    warn_damaged(&found.damaged_nodes);

    let back_to = found.looked_back_to.unwrap_or(from);
    // Report the retention limit only if it falls within the requested time range.
    let kept_since = found.kept_since.filter(|kept| kept.seconds > from.seconds);

    let json = json!({
        "records": found.records.iter().map(record_json).collect::<Vec<_>>(),
        "counts": found.counts.iter().map(count_json).collect::<Vec<_>>(),
        "gaps": found.gaps,
        "looked_back_to": time_json(Some(back_to)),
        "kept_since": time_json(kept_since),
        "missing_nodes": found.missing_nodes,
        "damaged_nodes": found.damaged_nodes,
    });
    Ok(CommandOutput::new(json, text(&found, args.filter.details, back_to))
        .with_code(code_of_sources(&found.missing_nodes, &found.damaged_nodes)))
}

/// A result that lacks the records of a node is no success.
fn code_of_sources(missing: &[u32], damaged: &[u32]) -> u8 {
    if missing.is_empty() && damaged.is_empty() { exit::DONE } else { exit::REFUSED }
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

fn text(found: &v1::ListAuditAnswer, with_details: bool, back_to: Timestamp) -> String {
    let mut text = match &found.records[..] {
        [] => "no matching records\n".to_owned(),
        records => rows::table(records, with_details),
    };
    if !found.counts.is_empty() {
        text += &format!("\n{}", rows::counts(&found.counts, with_details));
    }

    let is_whole =
        found.gaps.is_empty() && found.missing_nodes.is_empty() && found.damaged_nodes.is_empty();
    let shown = if is_whole { "all matching records" } else { "the matching records that remain" };
    text += &format!("\nShowing {shown} since {}.\n", time_or_empty(Some(back_to)));
    found.gaps.iter().fold(text, |text, gap| text + gap + "\n")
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
        let count = v1::AuditCount {
            first_at: Some(time(1)),
            last_at: Some(time(2)),
            count: 3,
            action: "Decrypt".to_owned(),
            principal: "app".to_owned(),
            key_instance: "shop".to_owned(),
            ..Default::default()
        };
        let found = v1::ListAuditAnswer {
            records: vec![disabled],
            counts: vec![count],
            gaps: vec!["Node 2 did not return its use records.".to_owned()],
            ..Default::default()
        };
        assert_eq!(
            text(&found, false, time(0)),
            "TIME                  PRINCIPAL  ACTION      KEY        OUTCOME  ABOUT\n\
             2026-11-21T10:00:00Z  ann        DisableKey  shop/till  refused  KEY_STATE, approved by bob\n\
             \n\
             FIRST                 LAST                  PRINCIPAL  ACTION   KEY                 USES  SOURCE\n\
             2026-11-21T09:58:21Z  2026-11-21T09:58:22Z  app        Decrypt  other keys of shop  3     -\n\
             \n\
             Showing the matching records that remain since 2026-11-21T09:58:20Z.\n\
             Node 2 did not return its use records.\n"
        );
    }
}
