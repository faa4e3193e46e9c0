//! The records that an auditor has saved outside the cluster.

use std::collections::BTreeMap;
use std::io::{self, Read};

use conclave_core::audit::journal::search::{AuditSearchRecord, JournalId};
use conclave_core::audit::removal_check::RemovalCheck;
use conclave_formats::text::{InputError, InputText};

use super::lines::for_each_line;
use super::record;
use crate::audit_log::{Anchor, Anchors, AuditVerifyError};

/// A use record vouches for those before it, so of consecutive ones only the last and one in this many are kept in memory.
const USES_PER_ANCHOR: u64 = 1_000;

/// What saved records vouch for. They are trusted, so their own hashes are not checked.
#[derive(Default)]
pub struct SavedRecords {
    /// Their hashes.
    pub anchors: Anchors,
    /// The number of use records whose place a later line has taken, as happens when a node is replaced.
    pub superseded: u64,
    /// Whether the log may end before some of them.
    pub may_be_later: bool,
    /// The removals that they document.
    pub(super) removals: RemovalCheck,
    /// The first number that two different change records have.
    conflict: Option<u64>,
    /// The last record of each chain of uses, if only its successor need be kept.
    replaceable: BTreeMap<JournalId, (u64, [u8; 32])>,
}

impl SavedRecords {
    /// Reads the JSON lines of a sink or of `conclave audit export --anchors`, which must have at least one record.
    pub fn read(file: impl Read) -> io::Result<Self> {
        let invalid = |problem: String| io::Error::new(io::ErrorKind::InvalidData, problem);
        let mut saved = Self::default();

        for_each_line(file, parse_line, |line, record| {
            let with_line = |error| match error {
                InputError::Line { problem, .. } => InputError::Line { line, problem },
                other => other,
            };
            let record =
                record.transpose().map_err(|error| invalid(with_line(error).to_string()))?;
            record.iter().for_each(|record| saved.add(record));
            Ok::<_, io::Error>(())
        })?;

        if saved.anchors.is_empty() {
            Err(invalid("it is empty, or has no audit record".to_owned()))
        } else {
            Ok(saved)
        }
    }

    /// Fails if the records are of two histories. One of them would confirm a log that was rewritten.
    pub fn check_consistent(&self) -> Result<(), AuditVerifyError> {
        let reason = "the anchors have two different records with this number, so the log was rewritten or restored";
        self.conflict.map_or(Ok(()), |record| {
            Err(super::broken(super::Manifest::CHANGES_FILE, record, reason))
        })
    }

    fn add(&mut self, record: &AuditSearchRecord) {
        let position = (record.chain, record.seq);
        match self.anchors.get(&position) {
            Some(known) if known.hash == record.hash => return,
            Some(_) if record.chain.is_none() => {
                self.conflict.get_or_insert(record.seq);
                return;
            }
            Some(_) => self.superseded += 1,
            None => {}
        }

        self.anchors.insert(position, Anchor { hash: record.hash.to_vec(), at_ms: record.at_ms });
        self.removals.add_change(record);
        if let Some(chain) = record.chain
            && let Some((seq, hash)) = self.replaceable.insert(chain, (record.seq, record.hash))
            && (seq + 1, hash) == (record.seq, record.prev)
            && seq % USES_PER_ANCHOR != 0
        {
            self.anchors.remove(&(record.chain, seq));
        }
    }
}

/// A line without any JSON is text around the records.
fn parse_line(text: &str) -> Option<Result<AuditSearchRecord, InputError>> {
    let parse =
        |json: &str| record::read(json).map_err(|problem| InputError::Line { line: 1, problem });
    text.contains(['{', '}', '"']).then(|| InputText::from(text).parse_structured(parse))
}
