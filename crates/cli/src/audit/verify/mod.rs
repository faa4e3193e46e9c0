//! `conclave audit verify`: checks a copy of a node's audit log files, or the output of `conclave audit export`.

mod anchored_members;
mod exported_lines;
mod exported_removals;
mod lost_anchors;
mod report_verdict;

use conclave_formats::text::{InputError, InputText, Syntax};
use std::collections::{BTreeMap, BTreeSet};
use std::num::ParseIntError;
use std::path::Path;

use crate::offline::OfflineResult;
use conclave_audit_files::{
    Anchor, Anchors, AuditVerifyError, AuditVerifySummary, contradiction, journal_anchors, verify,
};
use conclave_client::{Error, Reason};
use conclave_core::audit::attributes::AuditFacts;
use conclave_core::audit::journal::AuditOutcome;
use conclave_core::audit::journal::search::{AuditSearchRecord, JournalId};
use conclave_core::audit::removal_check::RemovalCheck;
use conclave_core::audit::{WorkerAuditLogHead, key_facts};
use conclave_core::ids::{KeyId, PrincipalId, RequestId};
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::json;
use uuid::Uuid;

use anchored_members::AnchoredMembers;
use conclave_formats::values::counted;
use exported_lines::for_each_line;
use exported_removals::ExportedRemovals;
use report_verdict::ReportVerdict;

/// The name of the manifest file in an audit export.
const EXPORT_MANIFEST_FILE: &str = "export.json";
/// Allowed clock skew between nodes: a key use may be timestamped after an export's end, but its anchor before it.
const MAX_CLOCK_SKEW_MS: u64 = 60_000;

/// A record as `audit tail` and `audit export` print it.
#[derive(Deserialize)]
struct ExportedAuditRecord {
    seq: u64,
    prev: String,
    hash: String,
    at: String,
    node: Option<u32>,
    thread: Option<u32>,
    index: u64,
    principal_id: Option<Uuid>,
    action: String,
    key_id: Option<Uuid>,
    version: Option<u32>,
    verdict: String,
    reason: Option<String>,
    request_id: Option<Uuid>,
    bytes: Option<u64>,
    chains: Option<Vec<ExportedChainHead>>,
    about: Option<BTreeMap<String, String>>,
    /// This field and the following ones duplicate entries of `about`. Older clients omit them.
    source: Option<String>,
    credential: Option<String>,
    subject: Option<String>,
    session: Option<String>,
    correlation_id: Option<String>,
}

/// The manifest of an audit export.
#[derive(Deserialize)]
struct AuditExportManifest {
    /// The exclusive end time of the export.
    to: String,
    missing_nodes: Vec<u32>,
    damaged_nodes: Vec<u32>,
    /// The ids of the members whose use records were read. Older clients omit this field.
    members: Option<Vec<String>>,
    /// The number of records in each file, by file name.
    files: BTreeMap<String, u64>,
    /// The number of placeholders among them. Older clients omit this field.
    removed: Option<u64>,
}

impl AuditExportManifest {
    fn end_ms(&self) -> u64 {
        let end_ms = self.to.parse::<Timestamp>().map_or(0, |end| end.as_millisecond());
        u64::try_from(end_ms).unwrap_or_default()
    }
}

/// The head of one data-plane audit chain (record count and last hash), as recorded in an anchor.
#[derive(Deserialize)]
struct ExportedChainHead {
    /// The member id, as a string because the number is too large for many JSON parsers.
    member: String,
    node: u32,
    thread: u32,
    records: u64,
    hash: String,
}

/// Verifies the audit files in `directory`, and then `report`. `anchors` is a file of externally stored records to compare with.
pub fn check(directory: &Path, anchors: Option<&Path>, report: Option<&Path>) -> OfflineResult {
    let (anchors, removals) = anchors.map(kept).transpose()?.unwrap_or_default();
    let mut removals = ExportedRemovals::new(&anchors, removals);
    let manifest = read_manifest(directory)?;
    let Some(path) = report else {
        return check_log(directory, manifest.as_ref(), &anchors, &mut removals, &mut |_| {});
    };
    let Some(manifest) = manifest else {
        let problem = format!(
            "{}: --report needs an export, but there is no {EXPORT_MANIFEST_FILE}",
            directory.display()
        );
        return Err(Error::new(
            Reason::LocalFile,
            problem,
            "pass the directory that `conclave audit export` has created",
        ));
    };

    let mut check_export = |on_change: &mut dyn FnMut(&AuditSearchRecord)| {
        check_log(directory, Some(&manifest), &anchors, &mut removals, on_change)
    };
    let ((mut json, text), (report_json, report_text)) = match report_verdict::read(path) {
        Ok(report) => {
            let mut verdict = ReportVerdict::new(path, &report, &anchors);
            let log = check_export(&mut |record| verdict.add_change(record))?;
            (log, verdict.finish(&removals, manifest.end_ms() + MAX_CLOCK_SKEW_MS)?)
        }
        Err(error) => {
            let failure = report_verdict::failure(path, &error.into())?;
            (check_export(&mut |_| {})?, failure)
        }
    };

    if json["ok"] != true {
        return Ok((json, text + "The report was not checked.\n"));
    }
    json["ok"] = report_json["ok"].clone();
    json["report"] = report_json;
    Ok((json, text + &report_text))
}

/// Returns the manifest of an export, or `None` for any other directory.
fn read_manifest(directory: &Path) -> Result<Option<AuditExportManifest>, Error> {
    if directory.is_file() {
        return Err(unusable(
            directory,
            "only an export to a directory can be verified, not one to a pipe or a file",
        ));
    }
    let path = directory.join(EXPORT_MANIFEST_FILE);
    if !path.exists() {
        return Ok(None);
    }

    let text = InputText::read(&path).map_err(|error| unusable(&path, &error.to_string()))?;
    let parse = |json: &str| {
        serde_json::from_str(json).map_err(|_| InputError::Damaged { what: "manifest" })
    };
    text.parse_structured(Syntax::Json, parse)
        .map(Some)
        .map_err(|error| unusable(&path, &error.to_string()))
}

/// Verifies the chains. `on_change` gets each change record of an export once its hash and link are verified.
fn check_log(
    directory: &Path,
    manifest: Option<&AuditExportManifest>,
    anchors: &Anchors,
    removals: &mut ExportedRemovals<'_>,
    on_change: &mut dyn FnMut(&AuditSearchRecord),
) -> OfflineResult {
    let ids = manifest.and_then(|about| about.members.as_ref());
    let ids = ids.map(|ids| ids.iter().map(|id| id.parse::<u64>()).collect());
    let ids: Option<BTreeSet<u64>> = ids.transpose().map_err(|_: ParseIntError| {
        unusable(&directory.join(EXPORT_MANIFEST_FILE), "`members` must list member IDs")
    })?;

    let mut left_out = BTreeSet::new();
    let checked = match manifest {
        None => verify(directory, anchors),
        Some(about) => {
            let mut members = AnchoredMembers::new(ids.clone());
            let checked = exported(directory, about, anchors, removals, &mut members, on_change);
            left_out = members.incomplete_nodes();
            left_out.extend(about.missing_nodes.iter().chain(&about.damaged_nodes));
            checked
        }
    };

    let has_anchors = !anchors.is_empty();
    match checked {
        Ok(AuditVerifySummary {
            files,
            changes,
            uses,
            anchors,
            removed,
            unconfirmed,
            restores: _,
        }) => {
            let json = json!({
                "ok": true,
                "first_break": null,
                "files": files,
                "changes": changes,
                "uses": uses,
                "anchors": anchors,
                "removed": removed,
                "removed_unconfirmed": unconfirmed,
                "incomplete_nodes": left_out,
            });
            let mut text = format!(
                "Audit log intact: {} verified.\n{} and {} in {}; {} matched.\n",
                counted(changes + uses, "record"),
                counted(changes, "change record"),
                counted(uses, "use record"),
                counted(files, "file"),
                counted(anchors, if has_anchors { "anchor" } else { "checkpoint" }),
            );
            if !has_anchors {
                text.push_str(
                    "No outside anchors were used, so a rewritten or shortened log would pass too; add --anchors FILE.\n",
                );
            }
            if removed > 0 {
                text.push_str(&format!("Purges have removed {removed} of these.\n"));
            }
            if unconfirmed > 0 {
                text.push_str(&format!(
                    "Warning: for {} no DropHistory record is confirmed by an anchor; verify again after \
                     the next erasure pass, with newer anchors.\n",
                    counted(unconfirmed, "removed record")
                ));
            }
            for node in left_out {
                text.push_str(&format!("Warning: the export lacks use records of node {node}.\n"));
            }
            Ok((json, text))
        }
        Err(AuditVerifyError::Chain { segment, record, mut reason }) => {
            if has_anchors
                && let Ok(intact) = check_without_anchors(directory, manifest, ids)
                && let Some(cause) =
                    lost_anchors::explain(&intact.restores, anchors, &segment, record)
            {
                reason = format!("{reason}; {cause}");
            }

            let text =
                format!("Audit log verification failed: {segment}, record {record}: {reason}\n");
            let first_break = json!({"segment": segment, "record": record, "reason": reason});
            Ok((json!({"ok": false, "first_break": first_break}), text))
        }
        Err(AuditVerifyError::Io(error)) => Err(unusable(directory, &error.to_string())),
    }
}

/// Shows whether a log that has failed is consistent in itself.
fn check_without_anchors(
    directory: &Path,
    manifest: Option<&AuditExportManifest>,
    member_ids: Option<BTreeSet<u64>>,
) -> Result<AuditVerifySummary, AuditVerifyError> {
    let anchors = Anchors::new();
    let Some(manifest) = manifest else { return verify(directory, &anchors) };

    let mut removals = ExportedRemovals::new(&anchors, RemovalCheck::default());
    let mut members = AnchoredMembers::new(member_ids);
    exported(directory, manifest, &anchors, &mut removals, &mut members, &mut |_| {})
}

/// Verifies an audit export. The control-plane log is read first, because it anchors the data-plane chains.
fn exported(
    directory: &Path,
    about: &AuditExportManifest,
    kept: &Anchors,
    removals: &mut ExportedRemovals<'_>,
    members: &mut AnchoredMembers,
    on_change: &mut dyn FnMut(&AuditSearchRecord),
) -> Result<AuditVerifySummary, AuditVerifyError> {
    let to_ms = about.end_ms();
    let (mut checked, mut anchors, mut newest_ms) =
        (AuditVerifySummary::default(), kept.clone(), 0);
    let mut chains = BTreeSet::new();
    for (name, count) in &about.files {
        let broken = |record, reason: String| AuditVerifyError::Chain {
            segment: name.clone(),
            record,
            reason,
        };
        if name.contains('/') {
            return Err(broken(0, "the manifest names a file outside the export".to_owned()));
        }
        let path = directory.join(name);
        if !path.is_file() {
            return Err(broken(0, "the file is missing".to_owned()));
        }

        let mut last: Option<AuditSearchRecord> = None;
        let mut lines = 0;
        for_each_line(&path, read, |record| {
            let next = last.as_ref().map_or(0, |last| last.seq + 1);
            let record = record.map_err(|what| broken(next, what.to_owned()))?;
            if !record.is_removed() && record.recompute_hash() != Some(record.hash) {
                return Err(broken(
                    record.seq,
                    "the record's hash does not match its contents".to_owned(),
                ));
            }
            let goes_on = |last: &AuditSearchRecord| {
                (last.chain, last.seq + 1, last.hash) == (record.chain, record.seq, record.prev)
            };
            if !last.as_ref().is_none_or(goes_on) {
                let what = "the record does not link to the previous record";
                return Err(broken(next, what.to_owned()));
            }
            if let Some(anchor) = anchors.get(&(record.chain, record.seq)) {
                anchor.check(&record.hash).map_err(|what| broken(record.seq, what))?;
                checked.anchors += 1;
            }
            removals.add(&record, last.is_none());
            match record.chain {
                Some(_) => {
                    checked.uses += 1;
                    members.add_use(&record);
                }
                None => {
                    checked.changes += 1;
                    newest_ms = if record.is_removed() { newest_ms } else { record.at_ms };
                    if key_facts::is_recovery(&record.action) {
                        checked.restores.push(record.to_change());
                    }
                    members.add_change(&record);
                    on_change(&record);
                }
            }
            last = Some(record);
            lines += 1;
            Ok(())
        })?;
        if lines != *count {
            return Err(broken(0, format!("the record count differs from the manifest's {count}")));
        }

        checked.files += 1;
        let Some(last) = last else { continue };
        // The anchors in one file would prove nothing about the records in the other.
        if !chains.insert(last.chain) {
            return Err(broken(last.seq, "another file has records of the same chain".to_owned()));
        }
        if last.chain.is_none() {
            // The control-plane log has been read, so its anchors apply to the data-plane chains.
            anchors.extend(journal_anchors(members.heads(), |end| members.is_exported(end)));
        }
        let after = (last.chain, last.seq + 1)..=(last.chain, u64::MAX);
        let is_missing = |((_, seq), anchor): &(&(Option<JournalId>, u64), &Anchor)| {
            let is_kept = kept.contains_key(&(last.chain, *seq));
            anchor.at_ms + MAX_CLOCK_SKEW_MS < if is_kept { to_ms } else { newest_ms }
        };
        if let Some(((_, seq), _)) = anchors.range(after).find(is_missing) {
            let reason = format!("the log is truncated: record {seq} is missing");
            return Err(broken(last.seq + 1, reason));
        }
    }
    if let Some(broken) = contradiction(members.heads()) {
        return Err(broken);
    }
    // A data-plane chain that grew between two anchors must have a file in the export, unless its member is gone.
    let mut first: BTreeMap<_, u64> = BTreeMap::new();
    for (at_ms, end) in members.heads() {
        let chain = JournalId { node: end.node, worker: end.worker };
        let is_left_out = !members.is_exported(end)
            || chains.contains(&Some(chain))
            || about.missing_nodes.contains(&end.node);
        let before = *first.entry((end.member, chain)).or_insert(end.records);
        if !is_left_out && before < end.records && at_ms + MAX_CLOCK_SKEW_MS < newest_ms {
            let segment = format!("uses-node-{}-thread-{}.jsonl", end.node, end.worker);
            let reason = format!("the file is missing, but record {before} is known to exist");
            return Err(AuditVerifyError::Chain { segment, record: before, reason });
        }
    }
    removals.count(&mut checked, about.removed)?;
    Ok(checked)
}

/// Reads externally stored audit records from `file`. Returns them as anchors, and the removals that they document.
fn kept(file: &Path) -> Result<(Anchors, RemovalCheck), Error> {
    let bytes = conclave_formats::text::read_large(file)
        .map_err(|error| unusable(file, &error.to_string()))?;
    let input = InputText::decode(&bytes);
    let anchors = input.parse_exact(|text| {
        let (mut anchors, mut removals) = (Anchors::new(), RemovalCheck::default());
        // A line without any JSON is text around the records.
        for (line, text) in (1..).zip(text.lines()).filter(|(_, it)| it.contains(['{', '}', '"'])) {
            let parse =
                |json: &str| read(json).map_err(|problem| InputError::Line { line, problem });
            let record = InputText::from(text).parse_structured(Syntax::Json, parse)?;
            let anchor = Anchor { hash: record.hash.to_vec(), at_ms: record.at_ms };
            anchors.insert((record.chain, record.seq), anchor);
            removals.add_change(&record);
        }
        if anchors.is_empty() {
            Err(input.missing("audit record"))
        } else {
            Ok((anchors, removals))
        }
    });
    anchors.map_err(|error| unusable(file, &error.to_string()))
}

fn read(line: &str) -> Result<AuditSearchRecord, &'static str> {
    let line: ExportedAuditRecord =
        serde_json::from_str(line).map_err(|_| "not a complete audit record in JSON")?;
    if !conclave_core::codec::is_counter(line.seq) {
        return Err("`seq` is out of range");
    }
    let at: Timestamp = line.at.parse().map_err(|_| "`at` is not a valid timestamp")?;
    for (copy, name, problem) in [
        (&line.source, AuditFacts::SOURCE, "`source` differs from `about.source`"),
        (&line.credential, AuditFacts::CALLER_CREDENTIAL, "`credential` differs from `about`"),
        (&line.subject, AuditFacts::CALLER_SUBJECT, "`subject` differs from `about`"),
        (&line.session, AuditFacts::CALLER_SESSION, "`session` differs from `about`"),
        (&line.correlation_id, AuditFacts::CORRELATION_ID, "`correlation_id` differs from `about`"),
    ] {
        if copy.is_some() && copy.as_ref() != line.about.as_ref().and_then(|about| about.get(name))
        {
            return Err(problem);
        }
    }
    let ends = line.chains.map(|ends| ends.into_iter().map(end).collect::<Result<_, _>>());
    Ok(AuditSearchRecord {
        chain: line.node.zip(line.thread).map(|(node, worker)| JournalId { node, worker }),
        seq: line.seq,
        prev: hex(&line.prev)?,
        hash: hex(&line.hash)?,
        at_ms: u64::try_from(at.as_millisecond()).unwrap_or_default(),
        index: line.index,
        principal: line.principal_id.map_or(PrincipalId::NOBODY, PrincipalId),
        action: line.action,
        key: line.key_id.map(KeyId),
        version: line.version,
        verdict: AuditOutcome::ALL
            .into_iter()
            .find(|verdict| verdict.as_str() == line.verdict)
            .ok_or("`verdict` must be ok, refused or failed")?,
        reason: line.reason,
        request: line.request_id.map(RequestId),
        bytes: line.bytes,
        journals: ends.transpose()?,
        about: line.about.map(AuditFacts),
    })
}

fn end(end: ExportedChainHead) -> Result<WorkerAuditLogHead, &'static str> {
    let ExportedChainHead { member, node, thread: worker, records, hash } = end;
    let member = member.parse().map_err(|_| "`member` is not a number")?;
    Ok(WorkerAuditLogHead { member, node, worker, records, link: hex(&hash)? })
}

fn hex<const N: usize>(text: &str) -> Result<[u8; N], &'static str> {
    let bytes = data_encoding::HEXLOWER.decode(text.as_bytes()).ok();
    let bytes = bytes.and_then(|bytes| bytes.try_into().ok());
    bytes.ok_or("a hash is not hex, or has the wrong length")
}

fn unusable(path: &Path, why: &str) -> Error {
    let next = "pass a copy of a node's `audit` directory or the output of `conclave audit \
     export`; anchors must be in the format of `conclave audit tail -o json`";
    Error::new(Reason::LocalFile, format!("{}: {why}", path.display()), next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;
    use std::fs;

    /// An anchor of node 1's chain as that of `member`, whose hash matches no record.
    fn anchor(member: &str, records: u64) -> Value {
        let hash = "00".repeat(16);
        let head =
            json!({"member": member, "node": 1, "thread": 0, "records": records, "hash": hash});
        json!({"action": "AnchorAudit", "chains": [head]})
    }

    /// Verifies an export of the change records `changes`, one per hour, and of `uses` records of node 1's thread 0. An
    /// anchor without a hash gets that of the use record which it names. `members` is the list in the manifest.
    /// Returns the incomplete nodes, or null if verification fails.
    fn verified(changes: &[&Value], uses: u64, members: Option<&[&str]>) -> Value {
        let chain = |records: Vec<Value>| {
            let (mut prev, mut lines) = ("00".repeat(32), Vec::new());
            for (seq, mut line) in records.into_iter().enumerate() {
                let at = format!("2026-01-01T0{seq}:00:00Z");
                let fields = json!({"seq": seq, "index": seq, "prev": prev, "hash": prev, "at": at, "verdict": "ok"});
                line.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
                let hash = read(&line.to_string()).unwrap().recompute_hash().unwrap();
                prev = data_encoding::HEXLOWER.encode(&hash);
                line["hash"] = json!(prev);
                lines.push(line);
            }
            lines
        };
        let used = json!({"action": "Encrypt", "node": 1, "thread": 0, "bytes": 1});
        let uses = chain((0..uses).map(|_| used.clone()).collect());
        let changes = changes.iter().map(|&record| {
            let mut record = record.clone();
            if let Some(head) =
                record.pointer_mut("/chains/0").filter(|head| head["hash"].is_null())
            {
                let last = &uses[usize::try_from(head["records"].as_u64().unwrap()).unwrap() - 1];
                head["hash"] = json!(last["hash"].as_str().unwrap()[..32]);
            }
            record
        });
        let changes = chain(changes.collect());
        let (folder, mut files) = (tempfile::tempdir().unwrap(), BTreeMap::new());
        for (name, lines) in [("changes.jsonl", changes), ("uses-node-1-thread-0.jsonl", uses)] {
            let text = lines.iter().map(Value::to_string).collect::<Vec<_>>().join("\n");
            fs::write(folder.path().join(name), text).unwrap();
            files.insert(name, lines.len());
        }
        let manifest = json!({
            "to": "2026-01-02T00:00:00Z", "missing_nodes": [], "damaged_nodes": [], "files": files, "members": members,
        });
        fs::write(folder.path().join(EXPORT_MANIFEST_FILE), manifest.to_string()).unwrap();
        let (result, text) = check(folder.path(), None, None).unwrap();
        let warns = text.contains("Warning: the export lacks use records of node 1.");
        assert_eq!(warns, result["incomplete_nodes"][0] == 1, "{text}");
        result["incomplete_nodes"].clone()
    }

    fn action(name: &str) -> Value {
        json!({ "action": name })
    }

    /// An anchor that matches the exported use records.
    fn true_anchor(member: &str, records: u64) -> Value {
        let mut anchor = anchor(member, records);
        anchor["chains"][0]["hash"] = Value::Null;
        anchor
    }

    #[test]
    fn an_export_may_lack_only_the_uses_of_members_that_are_gone_and_warns_of_them() {
        // The chain of node 1 grows between two anchors before `later`.
        let without_uses = |later: &[&Value]| {
            verified(&[&[&anchor("7", 1), &anchor("7", 2)], later].concat(), 0, None)
        };
        let [restore, settle, create] = ["RestoreBackup", "SettleMember", "CreateKey"].map(action);
        let [remove, remove_other] =
            ["1", "2"].map(|node| json!({"action": "RemoveMember", "about": {"node": node}}));
        let [same, replaced] = ["7", "8"].map(|member| anchor(member, 2));
        assert_eq!(without_uses(&[&restore]), json!([1]));
        assert_eq!(without_uses(&[&remove, &same, &settle]), json!([1]));
        assert_eq!(without_uses(&[&replaced]), json!([1]));
        assert_eq!(without_uses(&[&remove_other, &settle]), Value::Null);
        assert_eq!(without_uses(&[&remove, &settle, &same]), Value::Null);
        assert_eq!(without_uses(&[&settle]), Value::Null);
        assert_eq!(without_uses(&[&create]), Value::Null);
        assert_eq!(verified(&[&remove, &settle], 0, None), json!([1]), "it was never anchored");
    }

    #[test]
    fn anchors_from_before_a_restore_do_not_apply_to_the_new_chains() {
        let create = action("CreateKey");
        for forced in ["RestoreBackup", "RecoverQuorum"].map(action) {
            for members in [None, Some(&["8"][..])] {
                // The new chain is shorter than the old one, or has another record at the anchored position.
                for uses in [1, 9] {
                    let changes = [&anchor("7", 8), &forced, &create];
                    assert_eq!(verified(&changes, uses, members), json!([1]));
                }
                let continued = [&true_anchor("7", 2), &forced, &create];
                assert_eq!(verified(&continued, 3, members), json!([]));
                let truncated = [&anchor("7", 8), &forced, &anchor("8", 5), &create];
                assert_eq!(verified(&truncated, 3, members), Value::Null);
            }
        }
    }

    /// The change records do not show that the member is gone: its successor has no anchor yet, or the export ends earlier.
    #[test]
    fn the_manifest_names_the_members_whose_anchors_apply() {
        let changes = [&anchor("7", 1), &anchor("7", 8), &action("CreateKey")];
        for uses in [0, 3] {
            assert_eq!(verified(&changes, uses, Some(&["8"])), json!([1]));
            assert_eq!(verified(&changes, uses, Some(&["7"])), Value::Null);
        }
        assert_eq!(verified(&[&true_anchor("7", 2)], 2, Some(&["7"])), json!([]));
    }
}
