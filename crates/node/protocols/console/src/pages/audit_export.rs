//! The download of audit records, as CSV or JSON Lines.

use super::audit;
use crate::error::PageResult;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::Viewer;
use conclave_formats::values::time::UtcTime;
use conclave_front::CallError;
use conclave_proto::{rpc, v1};
use futures::{StreamExt, stream};
use http_body::Frame as Part;
use http_body_util::StreamBody;
use prost_types::Timestamp;
use serde_json::json;
use tonic::body::Body;
use tonic::codegen::Bytes;

/// Number of audit records that an export reads at once.
const CHUNK_RECORDS: u32 = 1_000;

type CsvColumn = (&'static str, fn(&v1::AuditRecord) -> String);

/// The columns of a CSV export. Spreadsheets refer to them by position, so add new ones at the end.
const COLUMNS: [CsvColumn; 21] = [
    ("at", |it| time(it).unwrap_or_default()),
    ("principal", |it| it.principal.clone()),
    ("action", |it| it.action.clone()),
    ("key", audit::key_name),
    ("refused", |it| it.reason.clone()),
    ("approved_by", |it| it.approved_by.join(" ")),
    ("about", |it| it.about_text.clone()),
    ("source", |it| it.source.clone()),
    ("credential", |it| it.credential.clone()),
    ("subject", |it| it.subject.clone()),
    ("session", |it| it.session.clone()),
    ("access_key_id", |it| it.access_key_id.clone()),
    ("request_id", |it| it.request_id.clone()),
    ("correlation_id", |it| it.correlation_id.clone()),
    ("principal_id", |it| it.principal_id.clone()),
    ("key_id", |it| it.key_id.clone()),
    ("key_instance", |it| it.key_instance.clone()),
    ("key_aliases", |it| it.key_aliases.join(" ")),
    ("version", |it| unless_zero(it.version.into())),
    ("node", |it| unless_zero(it.node.into())),
    ("log_index", |it| unless_zero(it.log_index)),
];

#[derive(Clone, Copy)]
pub(super) enum ExportFormat {
    /// RFC 4180 in UTF-8, with a header line.
    Csv,
    JsonLines,
}

/// Exports all matching records, newest first, streamed so that memory use stays bounded.
pub(super) async fn download(visit: &ConsoleRequest, format: ExportFormat) -> PageResult {
    let (caller, filter) = audit::filter(visit, &Viewer::of(visit).await?, CHUNK_RECORDS).await?;
    // Fetch the first chunk before starting the download, so that a permission error is shown as a page.
    let first = caller.call::<rpc::ListAudit>(filter.clone()).await?;

    let parts = stream::try_unfold(Some(first), move |portion| {
        let (caller, filter) = (caller.clone(), filter.clone());
        async move {
            let Some(portion) = portion else { return Ok(None) };
            let order = |at: &Timestamp| (at.seconds, at.nanos);
            let start = order(&filter.from.unwrap_or_default());

            let next = match portion.looked_back_to.filter(|to| order(to) > start) {
                None => None,
                before => Some(
                    caller
                        .call::<rpc::ListAudit>(v1::ListAuditRequest { before, ..filter })
                        .await?,
                ),
            };
            Ok::<_, CallError>(Some((Part::data(Bytes::from(format.lines(&portion))), next)))
        }
    });
    let (name, kind, header) = match format {
        ExportFormat::Csv => {
            let header = csv_line(COLUMNS.map(|(name, _)| name.to_owned()));
            ("audit-records.csv", "text/csv; charset=utf-8; header=present", Some(header))
        }
        ExportFormat::JsonLines => ("audit-records.jsonl", "application/jsonl", None),
    };
    let header = stream::iter(header.map(|it| Ok(Part::data(Bytes::from(it)))));
    Ok(ConsoleResponse::file(name, kind, Body::new(StreamBody::new(header.chain(parts)))))
}

impl ExportFormat {
    /// Returns a line for each record, and one that names the nodes whose records are missing or damaged.
    fn lines(self, portion: &v1::ListAuditAnswer) -> String {
        let line = |record: &v1::AuditRecord| match self {
            Self::Csv => csv_line(COLUMNS.map(|(_, value)| value(record))),
            Self::JsonLines => json_line(record),
        };
        let gap = |(name, nodes): (&str, &Vec<u32>)| match self {
            Self::Csv => {
                let about_text = nodes.iter().map(u32::to_string).collect::<Vec<_>>().join(" ");
                line(&v1::AuditRecord { action: name.to_owned(), about_text, ..Default::default() })
            }
            Self::JsonLines => format!("{}\n", json!({name: nodes})),
        };
        let gaps =
            [("missing_nodes", &portion.missing_nodes), ("damaged_nodes", &portion.damaged_nodes)];
        let gaps = gaps.into_iter().filter(|(_, nodes)| !nodes.is_empty()).map(gap);
        portion.records.iter().map(line).chain(gaps).collect()
    }
}

fn csv_line(cells: [String; COLUMNS.len()]) -> String {
    cells.map(|cell| csv_cell(&cell)).join(",") + "\r\n"
}

/// Quotes a cell. An apostrophe goes before text that a spreadsheet would evaluate, and before text that starts with an
/// apostrophe itself, so that a reader can always remove one. A spreadsheet that splits lines at semicolons or tabs
/// ignores these quotes, so the text after each of those is guarded too.
fn csv_cell(text: &str) -> String {
    let mut cell = String::from(guard(text));
    for (at, character) in text.char_indices() {
        cell.push(character);
        if matches!(character, ';' | '\t') {
            cell.push_str(guard(&text[at + 1..]));
        }
    }
    format!("\"{}\"", cell.replace('"', "\"\""))
}

/// Returns the apostrophe that `text` needs at the start of a cell, or nothing.
fn guard(text: &str) -> &'static str {
    const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
    let visible = text.trim_start_matches(|it: char| it.is_whitespace() || it == '"');
    let needs_apostrophe =
        visible.starts_with(FORMULA_STARTS) || text.starts_with(['\'', '\t', '\r', '\n']);
    if needs_apostrophe { "'" } else { "" }
}

fn unless_zero(number: u64) -> String {
    if number == 0 { String::new() } else { number.to_string() }
}

fn time(record: &v1::AuditRecord) -> Option<String> {
    record.at.and_then(|at| UtcTime::from_unix(at.seconds, at.nanos)).map(|at| at.to_string())
}

fn json_line(record: &v1::AuditRecord) -> String {
    let line = json!({
        "at": time(record),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_is_quoted_and_never_starts_a_formula() {
        for (text, expected) in [
            ("", r#""""#),
            ("a,\"b\"\r\nc", "\"a,\"\"b\"\"\r\nc\""),
            ("a=b-c", r#""a=b-c""#),
            ("=1+1", r#""'=1+1""#),
            ("+1", r#""'+1""#),
            ("-1", r#""'-1""#),
            ("@SUM(A1)", r#""'@SUM(A1)""#),
            ("  =1", r#""'  =1""#),
            ("＝1", r#""'＝1""#),
            ("\tx", "\"'\tx\""),
            ("'x", r#""''x""#),
            ("x;=1+1;y;", r#""x;'=1+1;y;""#),
            ("x; \"@1;'", r#""x;' ""@1;''""#),
            ("x\t-1", "\"x\t'-1\""),
        ] {
            assert_eq!(csv_cell(text), expected);
        }
    }

    #[test]
    fn both_formats_say_whose_records_are_missing() {
        let portion = v1::ListAuditAnswer {
            missing_nodes: vec![2, 3],
            damaged_nodes: vec![1],
            ..Default::default()
        };
        let json = ExportFormat::JsonLines.lines(&portion);
        assert_eq!(json, "{\"missing_nodes\":[2,3]}\n{\"damaged_nodes\":[1]}\n");
        let csv = ExportFormat::Csv.lines(&portion).replace("\"\",", "");
        assert_eq!(csv, "\"missing_nodes\",\"2 3\",\"\"\r\n\"damaged_nodes\",\"1\",\"\"\r\n");
    }
}
