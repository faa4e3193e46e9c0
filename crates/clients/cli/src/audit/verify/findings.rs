//! Says what the verification of an unbroken log has shown, and what it has not.

use std::collections::BTreeSet;

use conclave_formats::names::escape_hidden_chars;
use conclave_formats::values::counted;
use conclave_report::history::Time;
use conclave_verify::audit_log::AuditVerifySummary;
use conclave_verify::audit_log::export::{
    Manifest, PrincipalNames, SavedRecords, VerifiedExport, VerifiedFile,
};
use serde_json::{Value, json};

/// The fields of an exported record that no hash covers.
const STATED_FIELDS: [&str; 3] = ["key_aliases", "key_instance", "access_key_id"];

/// The result for a log without a break.
pub(super) struct Findings {
    pub(super) summary: AuditVerifySummary,
    has_all_members: bool,
    incomplete_nodes: BTreeSet<u32>,
    /// `None` for a node's files, which show no names.
    names: Option<PrincipalNames>,
    /// The number and the time of the first change record, if it is not the first of the log.
    late_start: Option<(u64, u64)>,
}

impl Findings {
    pub(super) fn of_node(summary: AuditVerifySummary) -> Self {
        Self {
            summary,
            has_all_members: true,
            incomplete_nodes: BTreeSet::new(),
            names: None,
            late_start: None,
        }
    }

    pub(super) fn of_file(
        VerifiedFile { summary, incomplete_nodes, names, first_change }: VerifiedFile,
    ) -> Self {
        let late_start = first_change.filter(|(record, _)| *record > 0);
        Self { incomplete_nodes, names: Some(names), late_start, ..Self::of_node(summary) }
    }

    pub(super) fn of_export(export: VerifiedExport, manifest: &Manifest) -> Self {
        let VerifiedExport { summary, incomplete_nodes, names, first_change, .. } = export;
        let file = VerifiedFile { summary, incomplete_nodes, names, first_change };
        Self { has_all_members: manifest.has_all_members(), ..Self::of_file(file) }
    }

    /// Returns the result as JSON and as text. With anchors, a log passes only if they confirm a change record.
    pub(super) fn describe(&self, saved: &SavedRecords) -> (Value, String) {
        let AuditVerifySummary {
            files,
            changes,
            uses,
            anchors,
            removed,
            unconfirmed,
            coverage,
            ..
        } = self.summary;
        let has_anchors = !saved.anchors.is_empty();
        let is_unanchored = has_anchors && coverage.last_change.is_none() && !saved.may_be_later;
        let not_found = saved.anchors.len() as u64 + saved.superseded - coverage.found;
        let unverified_names: BTreeSet<_> =
            self.names.iter().flat_map(PrincipalNames::unverified).collect();

        let position = |(record, at_ms): (u64, u64)| json!({"record": record, "at": Time(at_ms)});
        let json = json!({
            "ok": self.has_all_members && !is_unanchored,
            "first_break": null,
            "files": files,
            "changes": changes,
            "uses": uses,
            "anchors": anchors,
            "anchors_not_found": not_found,
            "anchored_to": coverage.last_change.map(position),
            "starts_at": self.late_start.map(position),
            "removed": removed,
            "removed_unconfirmed": unconfirmed,
            "incomplete_nodes": self.incomplete_nodes,
            "unverified_names": unverified_names,
        });

        let mut lines = vec![
            match is_unanchored {
                true => "Audit log verification failed: no anchor confirms a change record, so the log may have been rewritten \
                         or shortened; save anchors with `conclave audit export --anchors`, and export again."
                    .to_owned(),
                false => format!("Audit log intact: {} verified.", counted(changes + uses, "record")),
            },
            format!(
                "{} and {} in {}; {} matched.",
                counted(changes, "change record"),
                counted(uses, "use record"),
                counted(files, "file"),
                counted(anchors, if has_anchors { "anchor" } else { "checkpoint" }),
            ),
        ];
        lines.push(match coverage.last_change {
            Some((record, at_ms)) => format!("Anchored up to change record {record} of {}. Later records could have been changed or removed.", Time(at_ms)),
            None if has_anchors => "No change record is anchored.".to_owned(),
            None => "No outside anchors were used, so a rewritten or shortened log would pass too; add --anchors FILE.".to_owned(),
        });
        lines.extend(self.omissions(not_found));
        if self.names.is_some() {
            let names = unverified_names
                .iter()
                .map(|name| format!(", the name {}", escape_hidden_chars(name)));
            lines.push(format!(
                "Not checked, because they are the node's statement: any export.json, the fields {}{}. The fields principal, \
                 credential and source are checked where a record has them.",
                STATED_FIELDS.join(", "),
                names.collect::<String>()
            ));
        }
        (json, lines.join("\n") + "\n")
    }

    fn omissions(&self, anchors_not_found: u64) -> Vec<String> {
        let AuditVerifySummary { removed, unconfirmed, .. } = self.summary;
        let mut lines = Vec::new();

        if let Some((record, at_ms)) = self.late_start {
            lines.push(format!("The log begins with change record {record} of {}.", Time(at_ms)));
        }
        if anchors_not_found > 0 {
            lines.push(format!(
                "Not found: {}, of other times, nodes or disks than this log has.",
                counted(anchors_not_found, "anchor")
            ));
        }
        if removed > 0 {
            lines.push(format!("Purges have removed {removed} of the records."));
        }
        if unconfirmed > 0 {
            lines.push(format!(
                "Warning: for {} no DropHistory record is confirmed by an anchor; verify again after \
                 the next erasure pass, with newer anchors.",
                counted(unconfirmed, "removed record")
            ));
        }
        for restore in &self.summary.restores {
            lines.push(format!("Change record {} is a recovery, which may have lost later records of the former cluster.", restore.seq));
        }
        let cause = if self.has_all_members {
            " They are on a former disk, or were never sent."
        } else {
            ""
        };
        let incomplete = self.incomplete_nodes.iter();
        lines.extend(incomplete.map(|node| {
            format!("Incomplete: the export lacks use records of node {node}.{cause}")
        }));
        lines
    }
}
