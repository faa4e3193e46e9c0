//! `conclave audit export`: writes all audit records to files.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use conclave_client::v1;
use conclave_core::audit::model::{JournalId, REMOVED};
use conclave_formats::text::is_stream;
use conclave_platform::files::sync;
use conclave_platform::streams::is_windows_device;
use conclave_platform::temporary::TemporaryDir;
use conclave_verify::audit_log::export::file_name;
use prost_types::Timestamp;
use serde_json::json;

use super::{PAGE, SinceArg, nodes_text, parse_since, record_json};
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output::{self, CliResult, CommandOutput};
use crate::io::output_file::{OutputFile, OverwritePolicy, exists, follow_links, is_stdout};
use crate::io::value_formats::{counted, parse_time, time_json};

/// Arguments of `audit export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// Directory to create for the export. `-` or a pipe gets all records as JSON lines, like a sink
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Export only records since this time (`2027-03-01`, `2027-03-01 12:00` in UTC, or RFC 3339) or this long ago
    /// (`30d`, `12h`) [default: all records]
    #[arg(long = "since", value_name = "WHEN", value_parser = parse_since)]
    from: Option<SinceArg>,
    /// Export only records before this time (`2027-03-01`, `2027-03-01 12:00` in UTC, or RFC 3339)
    #[arg(long = "until", value_name = "TIME", value_parser = parse_time)]
    to: Option<Timestamp>,
    /// Save only the last record of every hash chain, as one file. Keep it where the cluster's operators cannot change it,
    /// so that `audit verify` can later show that nothing was removed or rewritten
    #[arg(long, conflicts_with_all = ["from", "to"])]
    anchors: bool,
}

pub(super) async fn run(args: ExportArgs, globals: &GlobalArgs) -> CliResult {
    let ExportArgs { out, from, to, anchors } = args;
    if anchors {
        return super::anchors::save(&out, globals).await;
    }

    let filter = v1::ListAuditRequest {
        from: from.map(SinceArg::time),
        before: to,
        limit: u32::try_from(PAGE).unwrap_or_default(),
        anchors: true,
        ..Default::default()
    };
    if is_windows_device(&out) || is_stream(&out) || is_stdout(&out) {
        return to_stream(&out, filter, globals).await;
    }
    if !fs::metadata(&out).is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound) {
        return Err(exists(&out));
    }
    let path = follow_links(&out);
    let failed = |error: std::io::Error| CliError::file(&out, "written", &error);
    // Write to a temporary directory, which is removed if the export does not complete.
    let folder = TemporaryDir::ordinary_beside(&path).map_err(failed)?;
    let made_at = SinceArg::Ago(0).time();
    let mut files = BTreeMap::new();
    // The file of the control-plane audit log is created even if it will be empty.
    files.insert((0, 0), AuditExportFile::create(folder.path(), 0, 0).map_err(failed)?);
    let mut removed = 0_u64;
    let write = |record: &v1::AuditRecord| {
        removed += u64::from(record.action == REMOVED);
        let (node, thread) = (record.node, record.thread);
        let file = match files.entry((node, thread)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                entry.insert(AuditExportFile::create(folder.path(), node, thread).map_err(failed)?)
            }
        };
        file.count += 1;
        writeln!(file.file, "{}", record_json(record)).map_err(failed)
    };
    let AuditSources { members, missing, damaged } =
        read_all(filter.clone(), globals, write).await?;
    let records: u64 = files.values().map(|lines| lines.count).sum();
    let mut counts = BTreeMap::new();
    for AuditExportFile { name, file, count } in files.into_values() {
        counts.insert(name, count);
        let file = file.into_inner().map_err(|error| failed(error.into_error()))?;
        sync(&file).map_err(failed)?;
    }
    // Member ids are too large for many JSON parsers.
    let members: Vec<String> = members.iter().map(u64::to_string).collect();
    let about = json!({
        "from": time_json(filter.from),
        "to": time_json(Some(to.unwrap_or(made_at))),
        "missing_nodes": missing,
        "damaged_nodes": damaged,
        "members": (!members.is_empty()).then_some(members),
        "files": counts,
        "removed": removed,
    });
    let file = File::create_new(folder.path().join("export.json")).map_err(failed)?;
    (&file).write_all(format!("{about}\n").as_bytes()).map_err(failed)?;
    sync(&file).map_err(failed)?;
    drop(file);
    folder.keep_as(&path).map_err(failed)?;

    let json = json!({
        "folder": out.display().to_string(),
        "files": counts.len(),
        "records": records,
        "missing_nodes": missing,
        "damaged_nodes": damaged,
    });
    let text = format!("exported {} to {}", counted(records, "record"), out.display());
    Ok(CommandOutput::new(json, text).with_code(super::code_of_sources(&missing, &damaged)))
}

async fn to_stream(out: &Path, filter: v1::ListAuditRequest, globals: &GlobalArgs) -> CliResult {
    let failed = |error: std::io::Error| CliError::file(out, "written", &error);
    let mut stream = BufWriter::new(OutputFile::create(out, OverwritePolicy::Keep)?.handle()?);
    let mut records = 0;
    let write = |record: &v1::AuditRecord| {
        records += 1;
        writeln!(stream, "{}", record_json(record)).map_err(failed)
    };
    let AuditSources { missing, damaged, .. } = read_all(filter, globals, write).await?;
    stream.flush().map_err(failed)?;
    let json = json!({"folder": null, "files": 0, "records": records, "missing_nodes": missing, "damaged_nodes": damaged});
    Ok(CommandOutput::new(json, format!("exported {}", counted(records, "record")))
        .with_code(super::code_of_sources(&missing, &damaged)))
}

/// Where the use records of an export came from.
struct AuditSources {
    /// The members whose records were read to the end.
    members: Vec<u64>,
    /// The nodes that did not respond.
    missing: Vec<u32>,
    /// The nodes with damaged files.
    damaged: Vec<u32>,
}

/// Passes each record to `write`, and warns of nodes that did not respond or have damaged files.
async fn read_all(
    filter: v1::ListAuditRequest,
    globals: &GlobalArgs,
    mut write: impl FnMut(&v1::AuditRecord) -> Result<(), CliError>,
) -> Result<AuditSources, CliError> {
    let client = globals.client()?;
    let mut request = v1::ReadAuditRequest { filter: Some(filter), ..Default::default() };
    let mut damaged = BTreeSet::new();
    let (members, missing) = loop {
        let answer = client.read_audit(request.clone()).await?;
        damaged.extend(answer.damaged_nodes);
        answer.records.iter().try_for_each(&mut write)?;
        if answer.is_end {
            break (answer.members, answer.missing_nodes);
        }
        request.after = answer.next;
    };
    let damaged = Vec::from_iter(damaged);
    if !missing.is_empty() {
        output::warn(&format!("use records could not be fetched from {}", nodes_text(&missing)));
    }
    super::warn_damaged(&damaged);
    Ok(AuditSources { members, missing, damaged })
}

/// One JSON Lines file of an audit export, with its record count.
struct AuditExportFile {
    name: String,
    file: BufWriter<File>,
    count: u64,
}

impl AuditExportFile {
    fn create(folder: &Path, node: u32, thread: u32) -> std::io::Result<Self> {
        let name = file_name((node != 0).then_some(JournalId { node, worker: thread }));
        let file = BufWriter::new(File::create_new(folder.join(&name))?);
        Ok(Self { name, file, count: 0 })
    }
}
