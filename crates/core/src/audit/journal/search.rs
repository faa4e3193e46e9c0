//! Searching the data-plane and control-plane audit logs. Results from several sources are merged by time, newest first.

use super::call_filter::CallFilter;
use super::{
    AuditOutcome, DataPlaneRecord, DecodedDataAuditRecord, HashChainPosition, LINK_BYTES,
    Operation, OptionalAuditFields, append_frame,
};
use crate::audit::ANCHOR;
use crate::audit::attributes::AuditFacts;
use crate::audit::caller_credential::CallerCredential;
pub use crate::audit::model::JournalId;
use crate::audit::model::{AuditRecord, REMOVED, WorkerAuditLogHead};
use crate::codec::Encodable;
use crate::ids::{KeyId, PrincipalId, RequestId};
use minicbor::{Decode, Encode};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// How far a result may exceed the limit, because records of the same millisecond are returned together.
const MAX_RECORDS_PER_MS: usize = 10_000;
/// The maximum number of worker threads of a node, including those of earlier runs.
const MAX_WORKER_THREADS: usize = 200;

/// An audit log query. A record must match all criteria that are set.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AuditSearchQuery {
    /// The inclusive start of the time range, in milliseconds since the Unix epoch.
    #[n(0)]
    pub from_ms: u64,
    /// The exclusive end of the time range, in milliseconds since the Unix epoch.
    #[n(1)]
    pub before_ms: u64,
    /// Matches only records of this principal.
    #[n(2)]
    pub principal: Option<PrincipalId>,
    /// Matches only records about this key.
    #[n(3)]
    pub key: Option<KeyId>,
    /// Matches only the command or operation with this name, or the requests for this operation of a front end.
    #[n(4)]
    pub action: Option<String>,
    /// The approximate number of records to return. Records of the same millisecond are never split.
    #[n(5)]
    pub limit: u32,
    /// Whether to include the records that only verification needs: anchors, and the placeholders of removed records.
    #[n(6)]
    pub anchors: Option<bool>,
    /// Matches only the records of certain calls.
    #[n(7)]
    pub call: Option<CallFilter>,
}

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

/// A reader's position in an audit log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AuditLogCursor {
    /// Number of the file.
    #[n(0)]
    pub file: u64,
    /// The byte offset of the next record in the file; 0 means the first record.
    #[n(1)]
    pub offset: u64,
}

/// A reader's positions in a node's data-plane audit logs, by worker thread number.
pub type WorkerAuditCursors = BTreeMap<u32, AuditLogCursor>;

/// A request to read audit records in the order in which they were written.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AuditReadRequest {
    /// The filter. Its `limit` is the approximate page size.
    #[n(0)]
    pub search: AuditSearchQuery,
    /// The positions to resume from; `None` for the first request.
    #[n(1)]
    pub places: Option<WorkerAuditCursors>,
    /// For the first request: whether to skip all existing records.
    #[n(2)]
    pub only_new: bool,
}

/// One page of audit records from a sequential read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AuditReadPage {
    /// The records. Those from the same log are in that log's order.
    #[n(0)]
    pub records: Vec<AuditSearchRecord>,
    /// The positions from which to read the next page.
    #[n(1)]
    pub places: WorkerAuditCursors,
    /// Whether the reader has reached the current end of the logs.
    #[n(2)]
    pub is_end: bool,
    /// Whether corrupt records were skipped.
    #[n(3)]
    pub damaged: Option<bool>,
}

/// The result of an audit log search, with the time range that it covers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AuditSearchResult {
    /// The matching records, newest first.
    #[n(0)]
    pub records: Vec<AuditSearchRecord>,
    /// The search covered all records at this time or later.
    #[n(1)]
    pub looked_back_to_ms: u64,
    /// Records older than this time may have been deleted to free space; 0 if none were.
    #[n(2)]
    pub kept_since_ms: u64,
    /// Whether corrupt records were skipped.
    #[n(3)]
    pub damaged: Option<bool>,
}

impl Encodable for AuditSearchQuery {}
impl Encodable for AuditSearchResult {}
impl Encodable for AuditReadRequest {}
impl Encodable for AuditReadPage {}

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
}

impl AuditSearchRecord {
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

    /// Whether this is the placeholder of a removed record.
    pub fn is_removed(&self) -> bool {
        self.action == REMOVED && *self == self.emptied()
    }

    /// Recomputes the record's hash from its fields; `None` if no valid record can have these fields.
    pub fn recompute_hash(&self) -> Option<[u8; LINK_BYTES]> {
        if self.chain.is_none() {
            // The hash of a control-plane record omits the verdict, so the verdict must agree with the reason.
            let is_refused = self.verdict == AuditOutcome::Refused;
            return (is_refused == self.reason.is_some()).then(|| self.as_change().hash());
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

    fn can_be_of(&self, node: u32, search: &AuditSearchQuery) -> bool {
        self.chain.is_some_and(|chain| chain.node == node) && search.wants_record(self)
    }
}

impl From<AuditRecord> for AuditSearchRecord {
    fn from(record: AuditRecord) -> Self {
        Self {
            chain: None,
            seq: record.seq,
            prev: record.prev,
            hash: record.hash(),
            at_ms: record.at_ms,
            index: record.index,
            principal: record.principal,
            action: record.action,
            key: record.key,
            version: None,
            verdict: if record.refused.is_some() {
                AuditOutcome::Refused
            } else {
                AuditOutcome::Ok
            },
            reason: record.refused,
            request: Some(record.request).filter(|request| *request != RequestId::NONE),
            bytes: None,
            journals: record.journals,
            about: record.about,
        }
    }
}

impl AuditSearchResult {
    /// Validates a peer's response: whether `node` could have produced this result from its own audit log.
    pub fn can_be_of(&self, node: u32, search: &AuditSearchQuery) -> bool {
        let has_looked = |record: &AuditSearchRecord| record.at_ms >= self.looked_back_to_ms;
        self.records.iter().all(has_looked)
            && self.records.len() <= search.limit as usize + MAX_RECORDS_PER_MS
            && self.records.iter().all(|record| record.can_be_of(node, search))
    }

    /// Whether the search stopped short of its limit and start time. A peer must not hide others' results that way.
    pub fn stops_early(&self, search: &AuditSearchQuery) -> bool {
        self.records.len() < search.limit as usize && self.looked_back_to_ms > search.from_ms
    }
}

impl AuditReadPage {
    /// Validates a peer's response: whether `node` could have read this page from its own audit log.
    pub fn can_be_of(&self, node: u32, search: &AuditSearchQuery) -> bool {
        // Each worker's log may contribute slightly more than its share of the limit.
        self.places.len() <= MAX_WORKER_THREADS
            && self.records.len() <= 2 * search.limit as usize + self.places.len()
            && self.records.iter().all(|record| record.can_be_of(node, search))
    }
}

impl AuditSearchQuery {
    /// The upper bound on the number of records requested at once.
    pub const MOST: u32 = 1_000;

    /// Whether a change record matches the query.
    pub fn wants_change(&self, record: &AuditRecord) -> bool {
        let action = self.compared_name(&record.action, client_operation(record.about.as_ref()));
        self.wants(record.at_ms, record.principal, record.key, action)
            && self.wants_call(Some(record.request), record.about.as_ref())
    }

    /// Whether a use record matches the query.
    pub fn wants_use(&self, frame: &DecodedDataAuditRecord) -> bool {
        let DataPlaneRecord { at_ms, principal, key, request, ref details, .. } = frame.recorded;
        let action = self.compared_name(frame.action(), details.client_operation.as_deref());
        self.wants(at_ms, principal, key, action)
            && self.call.as_ref().is_none_or(|it| it.wants(request, details.credential.as_ref()))
    }

    /// Whether a record of either kind matches the query.
    pub fn wants_record(&self, record: &AuditSearchRecord) -> bool {
        let action = self.compared_name(&record.action, client_operation(record.about.as_ref()));
        self.wants(record.at_ms, record.principal, record.key, action)
            && self.wants_call(record.request, record.about.as_ref())
    }

    /// Returns the name of a record to compare with the wanted action. Only the operations of front ends have a colon.
    fn compared_name<'a>(&self, action: &'a str, client_operation: Option<&'a str>) -> &'a str {
        let wants_operation = self.action.as_ref().is_some_and(|it| it.contains(':'));
        client_operation.filter(|_| wants_operation).unwrap_or(action)
    }

    fn wants_call(&self, request: Option<RequestId>, about: Option<&AuditFacts>) -> bool {
        let Some(call) = &self.call else { return true };
        call.wants(request, about.and_then(CallerCredential::of_facts).as_ref())
    }

    fn wants(&self, at_ms: u64, who: PrincipalId, key: Option<KeyId>, action: &str) -> bool {
        (self.from_ms..self.before_ms).contains(&at_ms)
            && self.principal.is_none_or(|principal| principal == who)
            && (self.key.is_none() || self.key == key)
            && match &self.action {
                Some(wanted) => wanted.eq_ignore_ascii_case(action),
                None => ![ANCHOR, REMOVED].contains(&action) || self.anchors == Some(true),
            }
    }
}

fn client_operation(about: Option<&AuditFacts>) -> Option<&str> {
    about?.0.get(AuditFacts::CLIENT_OPERATION).map(String::as_str)
}

/// Collects the newest audit records, up to a limit, from input in any order.
pub struct NewestRecordCollector {
    limit: usize,
    count: usize,
    by_time: BTreeMap<u64, Vec<AuditSearchRecord>>,
    /// Records older than this time are discarded.
    back_to_ms: u64,
    kept_since_ms: u64,
    damaged: bool,
}

impl NewestRecordCollector {
    /// Creates a collector with the limit and start time of `search`.
    pub fn of(search: &AuditSearchQuery) -> Self {
        let limit = search.limit.max(1) as usize;
        Self {
            limit,
            count: 0,
            by_time: BTreeMap::new(),
            back_to_ms: search.from_ms,
            kept_since_ms: 0,
            damaged: false,
        }
    }

    /// Notes that a corrupt record was skipped.
    pub fn is_damaged(&mut self) {
        self.damaged = true;
    }

    /// The time from which the collected records are complete.
    pub fn back_to_ms(&self) -> u64 {
        self.back_to_ms
    }

    /// Notes that records older than `at_ms` may have been deleted to free space.
    pub fn kept_since(&mut self, at_ms: u64) {
        self.kept_since_ms = self.kept_since_ms.max(at_ms);
    }

    /// Notes that a source was not searched before `at_ms`, and discards older records.
    pub fn ends_at(&mut self, at_ms: u64) {
        self.back_to_ms = self.back_to_ms.max(at_ms);
        let kept = self.by_time.split_off(&self.back_to_ms);
        self.by_time = kept;
        self.count = self.by_time.values().map(Vec::len).sum();
    }

    /// Adds a record, and evicts the oldest ones beyond the limit.
    pub fn add(&mut self, record: AuditSearchRecord) {
        if record.at_ms < self.back_to_ms {
            return;
        }
        self.by_time.entry(record.at_ms).or_default().push(record);
        self.count += 1;
        // Drop the oldest millisecond if the remaining records still reach the limit.
        while let Some(oldest) = self.by_time.first_entry()
            && self.count - oldest.get().len() >= self.limit
        {
            self.back_to_ms = oldest.key() + 1;
            self.count -= oldest.remove().len();
        }
    }

    /// Returns the collected records as a search result.
    pub fn found(self) -> AuditSearchResult {
        let mut records: Vec<AuditSearchRecord> = self.by_time.into_values().flatten().collect();
        // Within one millisecond, order the records of each log by sequence number.
        records.sort_by_key(|record| Reverse((record.at_ms, record.chain, record.seq)));
        AuditSearchResult {
            records,
            looked_back_to_ms: self.back_to_ms,
            kept_since_ms: self.kept_since_ms,
            damaged: Some(self.damaged),
        }
    }
}

/// Merges search results from several sources, limited to the time range that all of them cover.
pub fn merged(
    search: &AuditSearchQuery,
    all: impl IntoIterator<Item = AuditSearchResult>,
) -> AuditSearchResult {
    let mut newest = NewestRecordCollector::of(search);
    for found in all {
        newest.ends_at(found.looked_back_to_ms);
        newest.kept_since(found.kept_since_ms);
        found.records.into_iter().rev().for_each(|record| newest.add(record));
    }
    newest.found()
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    fn search(limit: u32) -> AuditSearchQuery {
        let (from_ms, before_ms) = (10, 100);
        AuditSearchQuery {
            from_ms,
            before_ms,
            principal: None,
            key: None,
            action: None,
            limit,
            anchors: None,
            call: None,
        }
    }

    fn found(search: &AuditSearchQuery, times: &[u64]) -> AuditSearchResult {
        let mut newest = NewestRecordCollector::of(search);
        for at_ms in times {
            let record = AuditRecord {
                seq: 0,
                prev: [0; 32],
                at_ms: *at_ms,
                index: 0,
                principal: PrincipalId::NOBODY,
                action: "Tick".to_owned(),
                key: None,
                refused: None,
                request: RequestId::NONE,
                journals: None,
                about: None,
                removed: None,
            };
            newest.add(record.into());
        }
        newest.found()
    }

    fn times(found: &AuditSearchResult) -> (Vec<u64>, u64) {
        (found.records.iter().map(|record| record.at_ms).collect(), found.looked_back_to_ms)
    }

    #[test]
    fn the_newest_are_kept_and_a_millisecond_stays_whole() {
        let cases: [(u32, &[u64], &[u64], u64); 5] = [
            (3, &[20, 30], &[30, 20], 10),
            (3, &[20, 30, 40, 50], &[50, 40, 30], 21),
            (2, &[50, 20, 40, 30], &[50, 40], 31),
            (1, &[20, 20, 20], &[20, 20, 20], 10),
            (1, &[20, 20, 30], &[30], 21),
        ];
        for (limit, given, kept, back_to_ms) in cases {
            let found = found(&search(limit), given);
            assert_eq!(times(&found), (kept.to_vec(), back_to_ms), "{limit} of {given:?}");
        }
    }

    /// One source has searched back only to time 31, so older results from the others may be incomplete.
    #[test]
    fn pages_of_several_places_leave_nothing_out() {
        let places: [&[u64]; 3] = [&[20, 30, 40, 50], &[15, 45], &[]];
        let (mut search, mut all) = (search(2), Vec::new());
        while search.before_ms > search.from_ms {
            let of_place = |times: &&[u64]| {
                let wanted = times.iter().copied().filter(|at_ms| *at_ms < search.before_ms);
                found(&search, &wanted.collect::<Vec<_>>())
            };
            let (page, back_to_ms) = times(&merged(&search, places.iter().map(of_place)));
            assert!(page.len() <= 2 && back_to_ms < search.before_ms);
            all.extend(page);
            search.before_ms = back_to_ms;
        }
        assert_eq!(all, [50, 45, 40, 30, 20, 15]);
    }

    #[test]
    fn another_node_is_believed_only_what_its_own_journal_can_have() {
        let (search, chain) = (search(5), |node| Some(JournalId { node, worker: 1 }));
        let own = |change: fn(&mut AuditSearchResult)| {
            let mut found = found(&search, &[20, 30]);
            found.records.iter_mut().for_each(|record| record.chain = chain(2));
            change(&mut found);
            found.can_be_of(2, &search)
        };
        assert!(own(|_| ()));
        assert!(!own(|found| found.records[0].chain = None), "a change of the cluster");
        assert!(!own(|found| found.records[1].chain = Some(JournalId { node: 3, worker: 1 })));
        assert!(!own(|found| found.records[0].at_ms = 100), "not asked for");
        assert!(!own(|found| found.looked_back_to_ms = u64::MAX), "before its own records");
        let nothing = AuditSearchResult { looked_back_to_ms: 99, ..AuditSearchResult::default() };
        assert!(nothing.can_be_of(2, &search) && nothing.stops_early(&search));
        assert!(!found(&search, &[20, 30]).stops_early(&search), "it has looked at all");
        assert!(!found(&search, &[20, 30, 40, 50, 60, 70]).stops_early(&search), "it has enough");
        let latest = AuditSearchQuery { from_ms: u64::MAX, ..search };
        assert!(AuditSearchResult::default().can_be_of(2, &latest), "no sum overflows");
    }

    #[test]
    fn all_that_is_given_must_hold() {
        let (ann, key) = (PrincipalId(Uuid::from_u128(1)), KeyId(Uuid::from_u128(2)));
        let all = AuditSearchQuery {
            principal: Some(ann),
            key: Some(key),
            action: Some("Encrypt".to_owned()),
            ..search(1)
        };
        assert!(all.wants(10, ann, Some(key), "Encrypt"));
        assert!(!all.wants(9, ann, Some(key), "Encrypt"));
        assert!(!all.wants(100, ann, Some(key), "Encrypt"));
        assert!(!all.wants(10, PrincipalId::NOBODY, Some(key), "Encrypt"));
        assert!(!all.wants(10, ann, None, "Encrypt"));
        assert!(!all.wants(10, ann, Some(key), "Decrypt"));
        assert!(search(1).wants(10, ann, None, "Decrypt"));
    }
}
