//! Searching the data-plane and control-plane audit logs. Results from several sources are merged by time, newest first.

// Layer: records
mod newest;
mod read_page;
mod record;

// Layer: state
mod instance_matcher;

// Layer of this file: records

use super::AuditOutcome;
use super::call_filter::CallFilter;
use super::{DataPlaneRecord, DecodedDataAuditRecord};
use crate::approvals::evidence::facts::APPROVAL;
use crate::audit::attributes::AuditFacts;
use crate::audit::caller_credential::CallerCredential;
use crate::audit::model::ANCHOR;
pub use crate::audit::model::JournalId;
use crate::audit::model::{AuditRecord, REMOVED};
use crate::codec::Encodable;
use crate::ids::{InstanceId, KeyId, PrincipalId, RequestId};
use minicbor::{Decode, Encode};

pub use instance_matcher::InstanceMatcher;
pub use newest::{NewestRecordCollector, merged};
pub use read_page::{AuditLogCursor, AuditReadPage, AuditReadRequest, WorkerAuditCursors};
pub use record::AuditSearchRecord;

/// How far a result may exceed the limit, because records of the same millisecond are returned together.
const MAX_RECORDS_PER_MS: usize = 10_000;
/// The least time that a peer's search must cover if it stops early. No node writes what one search reads in that time.
const MIN_PROGRESS_MS: u64 = 10_000;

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

impl AuditSearchResult {
    /// Validates a peer's response: whether `node` could have produced this result from its own audit log.
    pub fn can_be_of(&self, node: u32, search: &AuditSearchQuery) -> bool {
        let has_looked = |record: &AuditSearchRecord| record.at_ms >= self.looked_back_to_ms;
        self.records.iter().all(has_looked)
            && self.records.len() <= search.limit as usize + MAX_RECORDS_PER_MS
            && self.records.iter().all(|record| record.can_be_of(node, search))
    }

    /// Whether the search stopped short of its limit, and hardly went back in time. A peer must not hide others' results that way.
    pub fn stops_early(&self, search: &AuditSearchQuery, now_ms: u64) -> bool {
        let expected_ms = search.before_ms.min(now_ms).saturating_sub(MIN_PROGRESS_MS);
        self.records.len() < search.limit as usize
            && self.looked_back_to_ms > search.from_ms.max(expected_ms)
    }
}

impl AuditSearchQuery {
    /// The upper bound on the number of records requested at once.
    pub const MOST: u32 = 1_000;
    /// A page ends once its change records have this many bytes of facts. A response repeats the facts as text, and gRPC
    /// clients accept 4 MiB by default.
    pub const PAGE_FACT_BYTES: usize = 512 * 1_024;

    /// Returns a query that every record matches, including those that only verification needs.
    pub fn everything(limit: u32) -> Self {
        Self {
            from_ms: 0,
            before_ms: u64::MAX,
            principal: None,
            key: None,
            action: None,
            limit,
            anchors: Some(true),
            call: None,
        }
    }

    /// The instance whose records are wanted. Only an [`InstanceMatcher`] compares it.
    pub fn instance(&self) -> Option<InstanceId> {
        self.call.as_ref()?.instance
    }

    /// Whether a change record matches the query.
    pub fn wants_change(&self, record: &AuditRecord) -> bool {
        let action = self.compared_name(&record.action, client_operation(record.about.as_ref()));
        self.wants(record.at_ms, record.principal, record.key, action)
            && self.wants_outcome(record::outcome_of_change(record))
            && self.wants_call(Some(record.request), record.about.as_ref())
    }

    /// Whether a use record matches the query.
    pub fn wants_use(&self, frame: &DecodedDataAuditRecord) -> bool {
        let DataPlaneRecord { at_ms, principal, key, request, ref details, .. } = frame.recorded;
        let action = self.compared_name(frame.action(), details.client_operation.as_deref());
        self.wants(at_ms, principal, key, action)
            && self.wants_outcome(frame.recorded.verdict)
            && self.call.as_ref().is_none_or(|it| {
                it.wants(request, details.credential.as_ref()) && it.wants_source(details.source)
            })
    }

    /// Whether a record of either kind matches the query.
    pub fn wants_record(&self, record: &AuditSearchRecord) -> bool {
        let action = self.compared_name(&record.action, client_operation(record.about.as_ref()));
        self.wants(record.at_ms, record.principal, record.key, action)
            && self.wants_outcome(record.verdict)
            && self.wants_call(record.request, record.about.as_ref())
    }

    /// Returns the name of a record to compare with the wanted action. Only the operations of front ends have a colon.
    fn compared_name<'a>(&self, action: &'a str, client_operation: Option<&'a str>) -> &'a str {
        let wants_operation = self.action.as_ref().is_some_and(|it| it.contains(':'));
        client_operation.filter(|_| wants_operation).unwrap_or(action)
    }

    fn wants_outcome(&self, outcome: AuditOutcome) -> bool {
        self.call.as_ref().and_then(|call| call.outcome).is_none_or(|wanted| wanted == outcome)
    }

    fn wants_call(&self, request: Option<RequestId>, about: Option<&AuditFacts>) -> bool {
        let Some(call) = &self.call else { return true };
        let source = about.and_then(|facts| facts.0.get(AuditFacts::SOURCE)?.parse().ok());
        // Reports name a change by its approval request.
        let approval = about.and_then(|facts| facts.0.get(APPROVAL)?.parse().ok().map(RequestId));
        let request = approval.filter(|id| call.request == Some(*id)).or(request);
        call.wants(request, about.and_then(CallerCredential::of_facts).as_ref())
            && call.wants_source(source)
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
    fn search_results_from_another_node_are_limited_to_its_own_journal() {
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
        assert!(nothing.can_be_of(2, &search) && nothing.stops_early(&search, 100));
        let long = AuditSearchQuery { before_ms: u64::MAX, ..search.clone() };
        assert!(!nothing.stops_early(&long, 60_000), "it has searched a minute");
        assert!(!found(&search, &[20, 30]).stops_early(&search, 100), "it has looked at all");
        assert!(
            !found(&search, &[20, 30, 40, 50, 60, 70]).stops_early(&search, 100),
            "it has enough"
        );
        let latest = AuditSearchQuery { from_ms: u64::MAX, ..search };
        assert!(AuditSearchResult::default().can_be_of(2, &latest), "no sum overflows");
    }

    #[test]
    fn a_record_must_match_every_filter() {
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
