//! Invariant: the control-plane audit log is an intact hash chain, identical on all members. Sequence numbers have no
//! gaps, each record holds its predecessor's hash, and the state machine's head and counter match the last record.
//!
//! From docs/ARCHITECTURE.md: "the audit chain" of `core` (one record per applied command, including rejected ones) and
//! invariant 6 (equal log, equal bytes). A log that can be altered undetectably proves nothing to an auditor (Schneier
//! and Kelsey, "Secure Audit Logs to Support Computer Forensics", 1999). The hash is reimplemented here, independently
//! of the code under test.
//!
//! Not detected: a chain rewritten from some record to its end in the same way on all members. Only the responses to
//! clients contradict that; see `acknowledged`.

use super::member_state;
use std::collections::BTreeMap;

use conclave_core::audit::model::AuditRecord;
use conclave_core::codec;
use conclave_core::codec::canonical_hash::CanonicalHasher;

use crate::evidence::{MemberFinalState, RunEvidence};
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "the audit chain verifies";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let each = evidence.ends.iter().filter_map(|end| {
        let why = broken(end)?;
        Some(Violation::new(NAME, format!("node {}: {why}", end.node)))
    });
    each.chain(differences(&evidence.ends)).collect()
}

/// Describes the first defect in a member's audit log. Later defects would only follow from it.
fn broken(end: &MemberFinalState) -> Option<String> {
    let machine = member_state::machine(end);
    let mut next = machine.audit_begins();
    // If the start of the log has been pruned, the first remaining record's link cannot be verified.
    let mut head = (next == 0).then_some([0; 32]);
    for (key, bytes) in member_state::stored(end) {
        let record: AuditRecord = match codec::decode(&bytes) {
            Ok(record) => record,
            Err(error) => return Some(format!("record {next} cannot be read: {error}")),
        };
        if record.seq != next || key != next.to_be_bytes() {
            return Some(format!("record {} stands where {next} should be", record.seq));
        }
        if head.is_some_and(|head| head != record.prev) {
            return Some(format!("record {next} does not follow from the one before it"));
        }
        head = Some(hash(&record));
        next += 1;
    }
    if next != machine.next_audit {
        return Some(format!("it ends before record {next}, not before {}", machine.next_audit));
    }
    let head = head.unwrap_or_default();
    if head != machine.audit_head {
        return Some("its head is not the hash of its last record".to_owned());
    }
    in_files(end)
}

/// Describes the first mismatch between a member's audit files and its state. The files may lag behind.
fn in_files(end: &MemberFinalState) -> Option<String> {
    let stored = member_state::stored(end).into_iter().collect::<BTreeMap<_, _>>();
    let is_other = |(seq, record): &(u64, &AuditRecord)| {
        let of_state = stored.get(&seq.to_be_bytes()[..]);
        record.seq != *seq || of_state.is_some_and(|bytes| *bytes != codec::encode(*record))
    };
    let (seq, _) = (0..).zip(&end.changes).find(is_other)?;
    Some(format!("record {seq} is another one in its files, or is missing there"))
}

/// Computes the hash of an audit record, as specified in docs/design/formats-audit.md.
fn hash(record: &AuditRecord) -> [u8; 32] {
    let mut form = CanonicalHasher::new("conclave audit record v1");
    form.number(record.seq)
        .bytes(&record.prev)
        .number(record.at_ms)
        .number(record.index)
        .bytes(record.principal.bytes())
        .text(&record.action)
        .optional(record.key.as_ref().map(|key| &key.bytes()[..]))
        .optional(record.refused.as_deref().map(str::as_bytes))
        .bytes(record.request.bytes());
    for end in record.journals.iter().flatten() {
        form.number(end.member).number(end.node.into()).number(end.worker.into());
        form.number(end.records).bytes(&end.link);
    }
    for (name, value) in record.about.iter().flat_map(|about| &about.0) {
        form.text(name).text(value);
    }
    form.finish()
}

/// Compares each member's audit log with the next member's, and reports the first record that differs in each pair.
fn differences(ends: &[MemberFinalState]) -> Vec<Violation> {
    let chains: Vec<BTreeMap<_, _>> =
        ends.iter().map(|end| member_state::stored(end).into_iter().collect()).collect();
    let neighbours = ends.iter().zip(&chains).zip(ends.iter().zip(&chains).skip(1));
    neighbours
        .filter_map(|((a, of_a), (b, of_b))| {
            let differs = |(seq, bytes): &(&Vec<u8>, &Vec<u8>)| {
                of_b.get(*seq).is_some_and(|other| other != *bytes)
            };
            let (seq, _) = of_a.iter().find(differs)?;
            let seq = <[u8; 8]>::try_from(seq.as_slice()).map_or(0, u64::from_be_bytes);
            let text = format!("record {seq} of node {} is not that of node {}", a.node, b.node);
            Some(Violation::new(NAME, text))
        })
        .collect()
}

#[cfg(test)]
mod tests;
