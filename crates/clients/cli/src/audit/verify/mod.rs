//! `conclave audit verify`: checks an export, a sink's file, or a copy of a node's audit log files.

mod findings;
mod lost_anchors;
mod report_verdict;

use std::io::{self, Read};
use std::path::Path;

use conclave_client::{Error, Reason};
use conclave_formats::text::{self, InputText};
use conclave_report::verdict::ReportVerdict;
use conclave_verify::audit_log::export::{self, Manifest, SavedRecords};
use conclave_verify::audit_log::{self, AuditVerifyError};
use serde_json::json;

use crate::offline::OfflineResult;
use findings::Findings;

/// Verifies the audit log at `path`, and then `report`. `anchors` is a file of externally stored records to compare with.
pub fn check(
    path: &Path,
    anchors: Option<&Path>,
    allows_unanchored: bool,
    report: Option<&Path>,
) -> OfflineResult {
    let read = |file| {
        open(file).and_then(SavedRecords::read).map_err(|error| unusable(file, &error.to_string()))
    };
    let mut saved = anchors.map(read).transpose()?.unwrap_or_default();
    saved.may_be_later = allows_unanchored;

    let log = AuditLog { path, manifest: read_manifest(path)? };
    if let Some(report) = report {
        return log.check_with_report(&saved, report);
    }
    match log.verify(&saved) {
        Ok(findings) => Ok(findings.describe(&saved)),
        Err(error) => log.failure(error, &saved),
    }
}

/// Only an export to a directory has a manifest.
struct AuditLog<'a> {
    path: &'a Path,
    manifest: Option<Manifest>,
}

impl AuditLog<'_> {
    fn verify(&self, saved: &SavedRecords) -> Result<Findings, AuditVerifyError> {
        if let Some(manifest) = &self.manifest {
            let export = export::verify(self.path, manifest, saved, &mut |_| {})?;
            return Ok(Findings::of_export(export, manifest));
        }
        if !self.path.is_dir() {
            return Ok(Findings::of_file(export::verify_file(open(self.path)?, saved)?));
        }

        saved.check_consistent()?;
        Ok(Findings::of_node(audit_log::verify(self.path, &saved.anchors)?))
    }

    fn check_with_report(&self, saved: &SavedRecords, path: &Path) -> OfflineResult {
        let Some(manifest) = &self.manifest else {
            let problem = format!(
                "{}: --report needs an export, but there is no {}",
                self.path.display(),
                Manifest::FILE_NAME
            );
            let next = "pass the directory that `conclave audit export` has created";
            return Err(Error::new(Reason::LocalFile, problem, next));
        };

        // A damaged report is a result, which follows that of the log.
        let mut verdict = match report_verdict::read(path) {
            Ok(report) => Ok(ReportVerdict::new(&report)),
            Err(error) => Err(report_verdict::failure(path, &error.into())?),
        };
        let export = export::verify(self.path, manifest, saved, &mut |record| {
            if let Ok(verdict) = &mut verdict {
                verdict.add_change(record);
            }
        });
        let export = match export {
            Ok(export) => export,
            Err(error) => {
                let (json, text) = self.failure(error, saved)?;
                return Ok((json, text + "The report was not checked.\n"));
            }
        };

        let (report_json, report_text) = match verdict {
            Ok(verdict) => match verdict.finish(&export, saved) {
                Ok(confirmed) => report_verdict::confirmation(&confirmed),
                Err(error) => report_verdict::failure(path, &error)?,
            },
            Err(failure) => failure,
        };
        let (mut json, text) = Findings::of_export(export, manifest).describe(saved);
        json["ok"] = (json["ok"] == true && report_json["ok"] == true).into();
        json["report"] = report_json;
        Ok((json, text + &report_text))
    }

    /// Describes the first break. Files that cannot be read are an error instead.
    fn failure(&self, error: AuditVerifyError, saved: &SavedRecords) -> OfflineResult {
        let (segment, record, mut reason) = match error {
            AuditVerifyError::Chain { segment, record, reason } => (segment, record, reason),
            AuditVerifyError::Io(error) => return Err(unusable(self.path, &error.to_string())),
        };

        // If the log is consistent in itself, a restore may explain why it differs from the anchors.
        if !saved.anchors.is_empty()
            && self.path.is_dir()
            && let Ok(intact) = self.verify(&SavedRecords::default())
            && let Some(cause) =
                lost_anchors::explain(&intact.summary.restores, &saved.anchors, &segment, record)
        {
            reason = format!("{reason}; {cause}");
        }

        let text = format!("Audit log verification failed: {segment}, record {record}: {reason}\n");
        let first_break = json!({"segment": segment, "record": record, "reason": reason});
        Ok((json!({"ok": false, "first_break": first_break}), text))
    }
}

/// Returns the manifest of an export, or `None` for anything else.
fn read_manifest(directory: &Path) -> Result<Option<Manifest>, Error> {
    let path = directory.join(Manifest::FILE_NAME);
    if !path.exists() {
        return Ok(None);
    }

    let text = InputText::read(&path).map_err(|error| unusable(&path, &error.to_string()))?;
    Manifest::parse(&text).map(Some).map_err(|error| unusable(&path, &error.to_string()))
}

/// Opens a file; `-` is stdin.
fn open(path: &Path) -> io::Result<Box<dyn Read + Send>> {
    text::open(path).map_err(io::Error::other)
}

fn unusable(path: &Path, why: &str) -> Error {
    let next = "pass the output of `conclave audit export`, a sink's file or a copy of a node's `audit` directory; \
                anchors must be a sink's file, or one from `conclave audit export --anchors`";
    Error::new(Reason::LocalFile, format!("{}: {why}", path.display()), next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_export_that_lacks_a_node_is_incomplete() {
        let folder = tempfile::tempdir().unwrap();
        let files = json!({Manifest::CHANGES_FILE: 0});
        let manifest = json!({"to": "", "missing_nodes": [1], "damaged_nodes": [], "files": files});
        std::fs::write(folder.path().join(Manifest::FILE_NAME), manifest.to_string()).unwrap();
        std::fs::write(folder.path().join(Manifest::CHANGES_FILE), "").unwrap();

        let (result, text) = check(folder.path(), None, false, None).unwrap();

        assert_eq!(result["ok"], false);
        assert_eq!(result["incomplete_nodes"], json!([1]));
        assert!(text.contains("Incomplete: the export lacks use records of node 1."), "{text}");
    }
}
