//! `conclave audit verify --report`: decides whether an export confirms a report, and says what was not checked.

use super::exported_removals::ExportedRemovals;
use crate::offline::OfflineResult;
use conclave_audit_files::Anchors;
use conclave_client::{Error, Reason};
use conclave_core::audit::journal::search::AuditSearchRecord;
use conclave_formats::text::is_dash;
use conclave_formats::values::counted;
use conclave_report::check::{CheckError, CheckSummary, ReportCheck};
use conclave_report::history::Selection;
use conclave_report::output::{Report, ReportError, Section, read_saved};
use serde_json::json;
use std::fs::File;
use std::io;
use std::path::Path;

/// Reads a report as JSON or as a page; `-` is stdin.
pub(super) fn read(path: &Path) -> Result<Report, ReportError> {
    if !is_dash(path) {
        return read_saved(File::open(path)?);
    }

    // A page is read twice, which stdin does not allow.
    let mut copy = conclave_platform::temporary::unnamed()?;
    io::copy(&mut io::stdin(), &mut copy)?;
    read_saved(copy)
}

/// The check of a report, which runs along with that of the export and keeps its first failure.
pub(super) struct ReportVerdict<'a> {
    path: &'a Path,
    selection: Selection,
    anchors: &'a Anchors,
    check: Result<ReportCheck, CheckError>,
    newest_record: u64,
    newest_ms: u64,
}

impl<'a> ReportVerdict<'a> {
    pub(super) fn new(path: &'a Path, report: &Report, anchors: &'a Anchors) -> Self {
        let selection = report.header.selection;
        Self {
            path,
            selection,
            anchors,
            check: ReportCheck::new(report),
            newest_record: 0,
            newest_ms: 0,
        }
    }

    /// Takes the next verified change record into account.
    pub(super) fn add_change(&mut self, record: &AuditSearchRecord) {
        self.newest_record = record.seq;
        self.newest_ms = record.at_ms;

        if let Ok(check) = &mut self.check
            && let Err(error) = check.push(&record.to_change())
        {
            self.check = Err(error);
        }
    }

    /// Returns the result for an export that ends at `latest_end_ms` or earlier.
    pub(super) fn finish(
        self,
        removals: &ExportedRemovals<'_>,
        latest_end_ms: u64,
    ) -> OfflineResult {
        let until = self.selection.until;
        let checked = self.check.and_then(|check| {
            // A placeholder after the period counts too: it cuts the link between the period and later anchors.
            if let Some((record, doubt)) = removals.first_unconfirmed_change() {
                return Err(CheckError::Records(format!("change record {record}: {doubt}")));
            }

            let summary = check.finish()?;

            // Otherwise the last records of the period could be cut from both the report and the export.
            let mut later = self.anchors.range((None, summary.last_record + 1)..=(None, u64::MAX));
            if let Some(((_, record), _)) = later.next()
                && *record > self.newest_record
            {
                return Err(CheckError::Records(format!(
                    "the export ends before record {record}, which the anchors have; export the log after saving the anchors"
                )));
            }

            // An end before the newest record says nothing: it comes from the client's clock, which a development cluster outruns.
            let ends_early = (self.newest_ms..until.0).contains(&latest_end_ms);
            if ends_early {
                return Err(CheckError::Records(format!(
                    "the report's period lasts until {until}, but the export ends earlier; export the log after creating the report"
                )));
            }
            Ok(summary)
        });

        match checked {
            Ok(summary) => Ok(confirmation(self.selection, summary, removals.last_anchored())),
            Err(error) => failure(self.path, &error),
        }
    }
}

fn confirmation(
    selection: Selection,
    summary: CheckSummary,
    last_anchored: Option<u64>,
) -> (serde_json::Value, String) {
    let Selection { since, until, instance } = selection;
    let CheckSummary { rows, first_record, last_record, closing_record } = summary;
    let is_anchored = last_anchored >= Some(last_record);
    let is_end_anchored = closing_record.is_some() && last_anchored >= closing_record;

    let statement = Section::ALL.into_iter().filter(|section| !Section::HISTORY.contains(section));
    let (titles, names): (Vec<_>, Vec<_>) =
        statement.map(|section| (section.title(), section.name())).unzip();

    let subject = instance.map_or("the cluster".to_owned(), |id| format!("instance {id}"));
    let mut lines = vec![
        format!(
            "Report confirmed: the history of {subject} from {since} until {until} follows from change records \
             {first_record} to {last_record}; {} matched.",
            counted(rows, "row")
        ),
        format!(
            "Not checked, because they are the node's statement: the report's origin, and the sections {}.",
            titles.join("; ")
        ),
    ];
    if !is_anchored {
        lines.push(format!(
            "Warning: no anchor confirms the records from {} on; verify again with --anchors that were saved after the period.",
            last_anchored.map_or(0, |anchored| anchored + 1).max(first_record)
        ));
    } else if !is_end_anchored {
        lines.push(format!(
            "Not checked, because no anchor follows the period: that it has no change after record {last_record}."
        ));
    }

    let json = json!({
        "ok": true,
        "first_difference": null,
        "since": since,
        "until": until,
        "instance": instance,
        "first_record": first_record,
        "last_record": last_record,
        "rows": rows,
        "anchored": is_anchored,
        "end_anchored": is_end_anchored,
        "not_checked": names,
    });
    (json, lines.join("\n") + "\n")
}

/// Describes the first difference. A file that cannot be read is an error instead.
pub(super) fn failure(path: &Path, error: &CheckError) -> OfflineResult {
    let difference = match error {
        CheckError::Report(ReportError::Io(error)) => {
            let next = "pass the page or the JSON that `conclave audit report` has written";
            return Err(Error::new(
                Reason::LocalFile,
                format!("{}: {error}", path.display()),
                next,
            ));
        }
        CheckError::Row { section, row, reason } => {
            json!({"section": section.name(), "row": row, "reason": reason})
        }
        CheckError::Records(_) | CheckError::Report(_) => {
            json!({"section": null, "row": null, "reason": error.to_string()})
        }
    };

    let text = format!("Report verification failed: {error}\n");
    Ok((json!({"ok": false, "first_difference": difference}), text))
}
