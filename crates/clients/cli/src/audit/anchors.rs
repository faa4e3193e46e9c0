//! `conclave audit export --anchors`: saves the last record of every chain, against which a later export is verified.

use super::{PAGE, nodes_text, record_json};
use crate::globals::GlobalArgs;
use crate::io::output::{self, CliResult, CommandOutput};
use crate::io::output_file::{OutputFile, OverwritePolicy};
use crate::io::value_formats::{counted, time_json, time_or_empty};
use conclave_client::v1;
use serde_json::json;
use std::path::Path;

pub(super) async fn save(out: &Path, globals: &GlobalArgs) -> CliResult {
    // Earlier anchors prove more than these, so they are never replaced.
    let mut file = OutputFile::create(out, OverwritePolicy::Keep)?;
    let limit = u32::try_from(PAGE).unwrap_or_default();
    let filter = Some(v1::ListAuditRequest { limit, anchors: true, ..Default::default() });
    let request = v1::ReadAuditRequest { filter, from_heads: true, ..Default::default() };
    let v1::ReadAuditAnswer { records, missing_nodes, .. } =
        globals.client()?.read_audit(request).await?;

    let lines: String = records.iter().map(|record| format!("{}\n", record_json(record))).collect();
    file.write(lines.as_bytes())?;
    file.finish(OverwritePolicy::Keep)?;
    if !missing_nodes.is_empty() {
        output::warn(&format!(
            "the file has no anchors of {}, which did not respond",
            nodes_text(&missing_nodes)
        ));
    }

    let last_change = records.iter().rfind(|record| record.node == 0);
    let (seq, at) = last_change.map(|record| (record.seq, record.at)).unwrap_or_default();
    let json = json!({
        "file": out,
        "anchors": records.len(),
        "anchored_to": {"record": seq, "at": time_json(at)},
        "missing_nodes": missing_nodes,
    });
    let text = format!(
        "saved {} to {}, up to change record {seq} of {}",
        counted(records.len() as u64, "anchor"),
        out.display(),
        time_or_empty(at)
    );
    Ok(CommandOutput::new(json, text).with_code(super::code_of_sources(&missing_nodes, &[])))
}
