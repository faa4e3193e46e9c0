//! The audit log page and its export.

use crate::display::{HtmlTime, query_string, time, words};
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use askama::Template;
use conclave_core::audit::actions;
use conclave_formats::Reason;
use conclave_formats::values::time::UtcTime;
use conclave_front::CallError;
use conclave_proto::{rpc, v1};
use futures::stream;
use http_body::Frame as Part;
use http_body_util::StreamBody;
use prost_types::Timestamp;
use serde_json::json;
use tonic::body::Body;
use tonic::codegen::Bytes;

/// Number of audit records per page (`PAGE`) and per chunk of an export (`EXPORT_CHUNK_RECORDS`).
const PAGE: u32 = 50;
const EXPORT_CHUNK_RECORDS: u32 = 1_000;

#[derive(Template)]
#[template(path = "audit.html")]
struct AuditLogPage<'a> {
    frame: PageLayout,
    /// Has the filter values, which are shown again in the form.
    visit: &'a ConsoleRequest,
    rows: Vec<AuditRow>,
    older: Option<String>,
    export: String,
    missing: String,
    /// The action names offered in the filter form.
    actions: Vec<String>,
}

struct AuditRow {
    at: Option<HtmlTime>,
    who: String,
    what: String,
    key: String,
    /// The key's display name: `instance/alias`, or its id if it has no alias.
    key_name: String,
    approved_by: String,
    source: String,
    /// The access key ID, or else the credential's ID.
    credential: String,
    /// The subject of a JWT, unless the credential's ID has it.
    subject: String,
    request: String,
    /// Details of the action's target other than the key.
    about: String,
    refused: String,
    /// Whether the action was deferred because it required approval.
    waits: bool,
    node: String,
}

/// Builds the audit request from the filters in the query string.
fn filter(visit: &ConsoleRequest, limit: u32) -> Result<v1::ListAuditRequest, ConsoleError> {
    let before = match visit.query("before") {
        // The `until` date is inclusive, so end the range at the start of the next day.
        "" => day(visit, "until")?.map(|at| Timestamp { seconds: at.seconds + 24 * 3_600, ..at }),
        ms => ms.parse::<i64>().ok().map(|ms| Timestamp {
            seconds: ms.div_euclid(1_000),
            nanos: (ms.rem_euclid(1_000) * 1_000_000) as i32,
        }),
    };
    Ok(v1::ListAuditRequest {
        from: day(visit, "from")?,
        before,
        principal: visit.query("who").trim().to_owned(),
        key: visit.query("key").trim().to_owned(),
        action: visit.query("action").trim().to_owned(),
        credential: visit.query("credential").trim().to_owned(),
        subject: visit.query("subject").trim().to_owned(),
        request: visit.query("request").trim().to_owned(),
        limit,
        anchors: false,
    })
}

/// Parses the date in the query parameter `name`, if there is one.
fn day(visit: &ConsoleRequest, name: &str) -> Result<Option<Timestamp>, ConsoleError> {
    let now = UtcTime::from_unix_ms(visit.clock.wall_ms());
    let Some(now) = now.filter(|_| !visit.query(name).is_empty()) else { return Ok(None) };
    let time = UtcTime::parse(visit.query(name), now);
    let (seconds, nanos) =
        time.map_err(|error| PageError::field(&format!("Date: {error}.")))?.unix();
    Ok(Some(Timestamp { seconds, nanos }))
}

pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    let request = filter(visit, PAGE)?;
    let (from, is_all) = (request.from, request.from.is_none());
    let mut frame = PageLayout::of(visit, "audit").await?;
    let found = match visit.call::<rpc::ListAudit>(request).await {
        // The user may read the audit log, so show the error (such as an unknown principal or key) on this page.
        Err(ConsoleError::Refused(refused)) if frame.may.has("ReadAudit") => {
            frame.refused = Some(refused);
            v1::ListAuditAnswer::default()
        }
        found => found?,
    };
    let names = ["who", "key", "action", "credential", "subject", "request", "from", "until"];
    let given = query_string(&names.map(|name| (name, visit.query(name))));
    let back_to = found.looked_back_to;
    let has_more = back_to.is_some_and(|to| {
        let start = from.map_or(0, |from| from.seconds);
        to.seconds > start && !(is_all && found.records.is_empty())
    });
    let older = back_to.filter(|_| has_more).map(|to| {
        let ms = to.seconds * 1_000 + i64::from(to.nanos / 1_000_000);
        format!("{ROOT}/audit?{given}&before={ms}")
    });
    let silent: Vec<_> = found.missing_nodes.iter().map(u32::to_string).collect();
    Ok(ConsoleResponse::page(&AuditLogPage {
        frame,
        visit,
        rows: found.records.iter().map(row).collect(),
        older,
        export: format!("{ROOT}/audit/records.jsonl?{given}"),
        missing: silent.join(", "),
        actions: actions::names().map(words).collect(),
    }))
}

fn row(record: &v1::AuditRecord) -> AuditRow {
    let waits = record.reason == Reason::ApprovalRequired.as_str();
    let either =
        |first: &String, second: &String| if first.is_empty() { second } else { first }.clone();
    AuditRow {
        at: time(record.at.as_ref()),
        who: record.principal.clone(),
        what: words(&record.action),
        key: record.key_id.clone(),
        key_name: match record.key_aliases.first() {
            Some(alias) => format!("{}/{alias}", record.key_instance),
            None => record.key_id.clone(),
        },
        approved_by: record.approved_by.join(", "),
        source: record.source.clone(),
        credential: either(&record.access_key_id, &record.credential),
        subject: if record.credential.ends_with('*') {
            record.subject.clone()
        } else {
            String::new()
        },
        request: either(&record.correlation_id, &record.request_id),
        about: record.about_text.clone(),
        refused: if waits { String::new() } else { record.reason.clone() },
        waits,
        node: if record.node == 0 { String::new() } else { record.node.to_string() },
    }
}

/// Exports all matching records as JSON Lines, streamed so that memory use stays bounded. If nodes are unreachable, a
/// `missing_nodes` line says so.
pub(super) async fn export(visit: &ConsoleRequest) -> PageResult {
    let filter = filter(visit, EXPORT_CHUNK_RECORDS)?;
    let caller = visit.caller.clone();
    // Fetch the first chunk before starting the download, so that a permission error is shown as a page.
    let request = v1::ReadAuditRequest { filter: Some(filter.clone()), ..Default::default() };
    let first = caller.call::<rpc::ReadAudit>(request).await?;
    let parts = stream::try_unfold(Some(first), move |portion| {
        let (caller, filter) = (caller.clone(), filter.clone());
        async move {
            let Some(portion) = portion else { return Ok(None) };
            let mut lines: String = portion.records.iter().map(line).collect();
            if !portion.missing_nodes.is_empty() {
                lines.push_str(&format!("{}\n", json!({"missing_nodes": portion.missing_nodes})));
            }
            let next = match portion.is_end {
                true => None,
                false => {
                    let (filter, after) = (Some(filter), portion.next);
                    let request = v1::ReadAuditRequest { filter, after, only_new: false };
                    Some(caller.call::<rpc::ReadAudit>(request).await?)
                }
            };
            Ok::<_, CallError>(Some((Part::data(Bytes::from(lines)), next)))
        }
    });
    let body = Body::new(StreamBody::new(parts));
    Ok(ConsoleResponse::file("audit-records.jsonl", "application/jsonl", body))
}

fn line(record: &v1::AuditRecord) -> String {
    let at = record.at.and_then(|at| UtcTime::from_unix(at.seconds, at.nanos));
    let line = json!({
        "at": at.map(|at| at.to_string()),
        "principal": record.principal,
        "principal_id": record.principal_id,
        "action": record.action,
        "key_id": record.key_id,
        "version": record.version,
        "refused": record.reason,
        "node": record.node,
        "log_index": record.log_index,
        "request_id": record.request_id,
        "about": record.about,
        "source": record.source,
        "credential": record.credential,
        "subject": record.subject,
        "session": record.session,
        "access_key_id": record.access_key_id,
        "correlation_id": record.correlation_id,
        "approved_by": record.approved_by,
        "key_aliases": record.key_aliases,
        "key_instance": record.key_instance,
    });
    format!("{line}\n")
}
