//! The common form of change records and use records, as queries return them.

use super::AuditSearchQuery;
use crate::audit::attributes::AuditFacts;
use crate::audit::journal::{
    AuditOutcome, DataPlaneRecord, DecodedDataAuditRecord, HashChainPosition, LINK_BYTES,
    Operation, OptionalAuditFields, append_frame,
};
use crate::audit::model::JournalId;
use crate::audit::model::{AuditRecord, REMOVED, WorkerAuditLogHead};
use crate::ids::{KeyId, PrincipalId, RequestId};
use minicbor::{Decode, Encode};

/// A record from either the control-plane or a data-plane audit log, as queries return it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AuditSearchRecord {
    /// The data-plane log that contains the record; `None` for the control-plane log.
    #[n(0)]
    pub chain: Option<JournalId>,
    /// The record's sequence number in its log, from 0.
    #[n(1)]
    pub seq: u64,
    /// The hash of the previous record.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub prev: [u8; LINK_BYTES],
    /// The hash of this record.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub hash: [u8; LINK_BYTES],
    /// The time in milliseconds since the Unix epoch: cluster time for commands, the node's clock for operations.
    #[n(4)]
    pub at_ms: u64,
    /// The log index of the command, or of the state against which the operation was authorized.
    #[n(5)]
    pub index: u64,
    /// The acting principal.
    #[n(6)]
    pub principal: PrincipalId,
    /// Name of the command, timer or operation.
    #[n(7)]
    pub action: String,
    /// The key that was used or changed.
    #[n(8)]
    pub key: Option<KeyId>,
    /// The key version.
    #[n(9)]
    pub version: Option<u32>,
    /// The outcome.
    #[n(10)]
    pub verdict: AuditOutcome,
    /// The reason for a refusal or failure.
    #[n(11)]
    pub reason: Option<String>,
    /// The caller's request id.
    #[n(12)]
    pub request: Option<RequestId>,
    /// The size of the input or the requested output, in bytes.
    #[n(13)]
    pub bytes: Option<u64>,
    /// In an anchor record: the chain heads of data-plane audit logs.
    #[n(14)]
    pub journals: Option<Vec<WorkerAuditLogHead>>,
    /// Further attributes of the command or operation.
    #[n(15)]
    pub about: Option<AuditFacts>,
}

impl AuditSearchRecord {
    /// Converts a data-plane record whose predecessor has the hash `prev`.
    pub fn of_use(chain: JournalId, prev: [u8; LINK_BYTES], frame: DecodedDataAuditRecord) -> Self {
        let recorded = frame.recorded;
        if frame.is_removed {
            return Self::placeholder(Some(chain), frame.seq, prev, recorded.at_ms, frame.link);
        }
        let (action, reason) = recorded.names();
        let (action, reason) = (action.to_owned(), reason.map(str::to_owned));
        Self {
            chain: Some(chain),
            seq: frame.seq,
            prev,
            hash: frame.link,
            at_ms: recorded.at_ms,
            index: recorded.index,
            principal: recorded.principal,
            action,
            key: recorded.key,
            version: recorded.version,
            verdict: recorded.verdict,
            reason,
            request: recorded.request,
            bytes: (recorded.operation != Operation::Call).then_some(recorded.bytes),
            journals: None,
            about: recorded.details.facts(),
        }
    }

    fn placeholder(
        chain: Option<JournalId>,
        seq: u64,
        prev: [u8; LINK_BYTES],
        at_ms: u64,
        hash: [u8; LINK_BYTES],
    ) -> Self {
        Self { chain, ..AuditRecord::placeholder(seq, prev, at_ms, hash).into() }
    }

    /// Returns the placeholder of this record; see [`crate::audit::removal`].
    #[must_use]
    pub fn emptied(&self) -> Self {
        Self::placeholder(self.chain, self.seq, self.prev, self.at_ms, self.hash)
    }

    /// What the record counts towards [`AuditSearchQuery::PAGE_FACT_BYTES`]. Use records are small and count nothing, because
    /// a peer that returns fewer than the limit is taken to withhold some.
    pub fn page_bytes(&self) -> usize {
        self.about.as_ref().filter(|_| self.chain.is_none()).map_or(0, AuditFacts::text_bytes)
    }

    /// Whether this is the placeholder of a removed record.
    pub fn is_removed(&self) -> bool {
        self.action == REMOVED && *self == self.emptied()
    }

    /// Recomputes the record's hash from its fields; `None` if no valid record can have these fields.
    pub fn recompute_hash(&self) -> Option<[u8; LINK_BYTES]> {
        if self.chain.is_none() {
            // The hash of a control-plane record omits these fields, so they must follow from the others.
            let rebuilt = Self::from(self.as_change());
            let unhashed = |record: &Self| (record.verdict, record.version, record.bytes);
            return (unhashed(&rebuilt) == unhashed(self)).then_some(rebuilt.hash);
        }
        let reason = self.reason.clone();
        let (operation, reason) = match self.bytes {
            Some(_) => {
                let named = |operation: &Operation| operation.as_str() == self.action;
                (Operation::ALL.into_iter().find(named)?, reason)
            }
            None => (Operation::Call, Some(DataPlaneRecord::reason_of(&self.action, &reason?))),
        };
        let recorded = DataPlaneRecord {
            at_ms: self.at_ms,
            index: self.index,
            principal: self.principal,
            operation,
            key: self.key,
            version: self.version,
            verdict: self.verdict,
            reason: reason.map(Into::into),
            request: self.request,
            bytes: self.bytes.unwrap_or_default(),
            details: OptionalAuditFields::of_facts(self.about.as_ref())?,
        };
        let mut position = HashChainPosition { next_seq: self.seq, head: self.prev };
        append_frame(&mut self.prev.to_vec(), &mut position, &recorded);
        Some(position.head)
    }

    /// Converts a record of the control-plane log back to its stored form.
    pub fn to_change(&self) -> AuditRecord {
        AuditRecord { removed: self.is_removed().then_some(self.hash), ..self.as_change() }
    }

    fn as_change(&self) -> AuditRecord {
        AuditRecord {
            seq: self.seq,
            prev: self.prev,
            at_ms: self.at_ms,
            index: self.index,
            principal: self.principal,
            action: self.action.clone(),
            key: self.key,
            refused: self.reason.clone(),
            request: self.request.unwrap_or(RequestId::NONE),
            journals: self.journals.clone(),
            about: self.about.clone(),
            removed: None,
        }
    }

    pub(super) fn can_be_of(&self, node: u32, search: &AuditSearchQuery) -> bool {
        self.chain.is_some_and(|chain| chain.node == node) && search.wants_record(self)
    }
}

pub(super) fn outcome_of_change(record: &AuditRecord) -> AuditOutcome {
    if record.refused.is_some() { AuditOutcome::Refused } else { AuditOutcome::Ok }
}

impl From<AuditRecord> for AuditSearchRecord {
    fn from(record: AuditRecord) -> Self {
        Self {
            chain: None,
            seq: record.seq,
            prev: record.prev,
            hash: record.hash(),
            verdict: outcome_of_change(&record),
            at_ms: record.at_ms,
            index: record.index,
            principal: record.principal,
            action: record.action,
            key: record.key,
            version: None,
            reason: record.refused,
            request: Some(record.request).filter(|request| *request != RequestId::NONE),
            bytes: None,
            journals: record.journals,
            about: record.about,
        }
    }
}
