//! Looking for records: in the journals of uses, and in the chain of changes. What several places have found is put
//! together by time, the newest first.

use super::{Details, Frame, LINK_BYTES, Operation, Position, Use, Verdict, append_frame};
use crate::audit::{ANCHOR, AuditRecord, JournalEnd};
use crate::codec::Stored;
use crate::facts::Facts;
use crate::ids::{KeyId, PrincipalId, RequestId};
use minicbor::{Decode, Encode};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Records of one millisecond, which stay together.
const AT_ONCE: usize = 10_000;
/// Threads of a node, former ones included.
const MOST_THREADS: usize = 200;

/// What is looked for: all that is given must hold.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Search {
    /// At this time or later, in milliseconds since the Unix epoch.
    #[n(0)]
    pub from_ms: u64,
    /// Before this time.
    #[n(1)]
    pub before_ms: u64,
    /// On behalf of this principal.
    #[n(2)]
    pub principal: Option<PrincipalId>,
    /// About this key.
    #[n(3)]
    pub key: Option<KeyId>,
    /// Name of the command or operation.
    #[n(4)]
    pub action: Option<String>,
    /// About so many, the newest: what happened in one millisecond stays together.
    #[n(5)]
    pub limit: u32,
    /// Also what the cluster writes down every few seconds to hold the records together.
    #[n(6)]
    pub anchors: Option<bool>,
}

/// A record of any chain.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Record {
    /// Whose chain it is, if it is one of uses; `None`: that of the changes of the cluster.
    #[n(0)]
    pub chain: Option<UseChain>,
    /// Its number in the chain, from 0.
    #[n(1)]
    pub seq: u64,
    /// Hash of the record before.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub prev: [u8; LINK_BYTES],
    /// Its hash.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub hash: [u8; LINK_BYTES],
    /// When, in milliseconds since the Unix epoch: by cluster time, or by the clock of the node.
    #[n(4)]
    pub at_ms: u64,
    /// Log index of the command, or of the view that the use was judged from.
    #[n(5)]
    pub index: u64,
    /// On whose behalf.
    #[n(6)]
    pub principal: PrincipalId,
    /// Name of the command, timer or operation.
    #[n(7)]
    pub action: String,
    /// The key it was about.
    #[n(8)]
    pub key: Option<KeyId>,
    /// Its version.
    #[n(9)]
    pub version: Option<u32>,
    /// What became of it.
    #[n(10)]
    pub verdict: Verdict,
    /// Why not.
    #[n(11)]
    pub reason: Option<String>,
    /// The caller's request id.
    #[n(12)]
    pub request: Option<RequestId>,
    /// Size of what was given or asked for.
    #[n(13)]
    pub bytes: Option<u64>,
    /// How far journals of uses had come.
    #[n(14)]
    pub journals: Option<Vec<JournalEnd>>,
    /// What it was about beside the key.
    #[n(15)]
    pub about: Option<Facts>,
}

/// A chain of uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct UseChain {
    /// The node that has written it.
    #[n(0)]
    pub node: u32,
    /// Number of its thread.
    #[n(1)]
    pub worker: u32,
}

/// How far somebody has read a chain of records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Place {
    /// Number of the file.
    #[n(0)]
    pub file: u64,
    /// Bytes before the next record; 0: it is the first one.
    #[n(1)]
    pub offset: u64,
}

/// Where somebody goes on in the journals of a node, by the number of the thread.
pub type Places = BTreeMap<u32, Place>;

/// What somebody wants who reads records in the order in which they were written.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Reading {
    /// Which records. About as many as it says come at once.
    #[n(0)]
    pub search: Search,
    /// Where to go on; `None`: this is the first time.
    #[n(1)]
    pub places: Option<Places>,
    /// The first time: only what comes from now on.
    #[n(2)]
    pub only_new: bool,
}

/// Some records in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Portion {
    /// Those of each chain are in its order.
    #[n(0)]
    pub records: Vec<Record>,
    /// Where to go on.
    #[n(1)]
    pub places: Places,
    /// There are no more now.
    #[n(2)]
    pub is_end: bool,
    /// Some records are damaged, and left out.
    #[n(3)]
    pub damaged: Option<bool>,
}

/// What was found, and how far back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Found {
    /// The newest first.
    #[n(0)]
    pub records: Vec<Record>,
    /// Everything at this time or later was looked at.
    #[n(1)]
    pub looked_back_to_ms: u64,
    /// Something older had to make room; 0: nothing.
    #[n(2)]
    pub kept_since_ms: u64,
    /// Some records are damaged, and left out.
    #[n(3)]
    pub damaged: Option<bool>,
}

impl Stored for Search {}
impl Stored for Found {}
impl Stored for Reading {}
impl Stored for Portion {}

impl Record {
    /// A record of a chain of uses, which stands after this link.
    pub fn of_use(chain: UseChain, prev: [u8; LINK_BYTES], frame: Frame) -> Record {
        let recorded = frame.recorded;
        let (action, reason) = recorded.names();
        let (action, reason) = (action.to_owned(), reason.map(str::to_owned));
        Record {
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

impl Record {
    /// What its hash must be, by all that it says; `None`: it says what no record says.
    pub fn proper_hash(&self) -> Option<[u8; LINK_BYTES]> {
        if self.chain.is_none() {
            // What became of a change follows from the reason.
            let is_refused = self.verdict == Verdict::Refused;
            return (is_refused == self.reason.is_some()).then(|| self.as_change().hash());
        }
        let reason = self.reason.clone();
        let (operation, reason) = match self.bytes {
            Some(_) => {
                let named = |operation: &Operation| operation.as_str() == self.action;
                (Operation::recorded().find(named)?, reason)
            }
            None => (Operation::Call, Some(Use::reason_of(&self.action, &reason?))),
        };
        let recorded = Use {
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
            details: Details::of_facts(self.about.as_ref())?,
        };
        let mut position = Position { next_seq: self.seq, head: self.prev };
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
        }
    }

    fn can_be_of(&self, node: u32, search: &Search) -> bool {
        self.chain.is_some_and(|chain| chain.node == node)
            && search.wants(self.at_ms, self.principal, self.key, &self.action)
    }
}

impl From<AuditRecord> for Record {
    fn from(record: AuditRecord) -> Record {
        Record {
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
            verdict: if record.refused.is_some() { Verdict::Refused } else { Verdict::Ok },
            reason: record.refused,
            request: Some(record.request).filter(|request| *request != RequestId::NONE),
            bytes: None,
            journals: record.journals,
            about: record.about,
        }
    }
}

impl Found {
    /// Whether another node can have found this in its own journal.
    pub fn can_be_of(&self, node: u32, search: &Search) -> bool {
        let has_looked = |record: &Record| record.at_ms >= self.looked_back_to_ms;
        self.records.iter().all(has_looked)
            && self.records.len() <= search.limit as usize + AT_ONCE
            && self.records.iter().all(|record| record.can_be_of(node, search))
    }

    /// Whether it ends before enough was found. Of another node this must not hide what others have found before that.
    pub fn stops_early(&self, search: &Search) -> bool {
        self.records.len() < search.limit as usize && self.looked_back_to_ms > search.from_ms
    }
}

impl Portion {
    /// Whether another node can have read this in its own journal.
    pub fn can_be_of(&self, node: u32, search: &Search) -> bool {
        // Each thread may give a little more than its share.
        self.places.len() <= MOST_THREADS
            && self.records.len() <= 2 * search.limit as usize + self.places.len()
            && self.records.iter().all(|record| record.can_be_of(node, search))
    }
}

impl Search {
    /// More than anybody is given at once.
    pub const MOST: u32 = 1_000;

    /// Whether a record is looked for.
    pub fn wants(&self, at_ms: u64, who: PrincipalId, key: Option<KeyId>, action: &str) -> bool {
        (self.from_ms..self.before_ms).contains(&at_ms)
            && self.principal.is_none_or(|principal| principal == who)
            && (self.key.is_none() || self.key == key)
            && match &self.action {
                Some(wanted) => wanted.eq_ignore_ascii_case(action),
                None => action != ANCHOR || self.anchors == Some(true),
            }
    }
}

/// Keeps the newest of the records that it is given in any order.
pub struct Newest {
    limit: usize,
    count: usize,
    by_time: BTreeMap<u64, Vec<Record>>,
    /// Nothing older is kept.
    back_to_ms: u64,
    kept_since_ms: u64,
    damaged: bool,
}

impl Newest {
    /// For what a search looks for.
    pub fn of(search: &Search) -> Newest {
        let limit = search.limit.max(1) as usize;
        Newest {
            limit,
            count: 0,
            by_time: BTreeMap::new(),
            back_to_ms: search.from_ms,
            kept_since_ms: 0,
            damaged: false,
        }
    }

    /// A record cannot be read.
    pub fn is_damaged(&mut self) {
        self.damaged = true;
    }

    /// From when on all is kept.
    pub fn back_to_ms(&self) -> u64 {
        self.back_to_ms
    }

    /// What is older had to make room, at least in part.
    pub fn kept_since(&mut self, at_ms: u64) {
        self.kept_since_ms = self.kept_since_ms.max(at_ms);
    }

    /// Nothing before this time was looked at.
    pub fn ends_at(&mut self, at_ms: u64) {
        self.back_to_ms = self.back_to_ms.max(at_ms);
        let kept = self.by_time.split_off(&self.back_to_ms);
        self.by_time = kept;
        self.count = self.by_time.values().map(Vec::len).sum();
    }

    /// Takes one more.
    pub fn add(&mut self, record: Record) {
        if record.at_ms < self.back_to_ms {
            return;
        }
        self.by_time.entry(record.at_ms).or_default().push(record);
        self.count += 1;
        // The oldest millisecond goes if there are enough without it.
        while let Some(oldest) = self.by_time.first_entry()
            && self.count - oldest.get().len() >= self.limit
        {
            self.back_to_ms = oldest.key() + 1;
            self.count -= oldest.remove().len();
        }
    }

    /// All that was kept.
    pub fn found(self) -> Found {
        let mut records: Vec<Record> = self.by_time.into_values().flatten().collect();
        // Within a millisecond each chain says what came first.
        records.sort_by_key(|record| Reverse((record.at_ms, record.chain, record.seq)));
        Found {
            records,
            looked_back_to_ms: self.back_to_ms,
            kept_since_ms: self.kept_since_ms,
            damaged: Some(self.damaged),
        }
    }
}

/// Puts together what several places have found: as far back as all of them have looked.
pub fn merged(search: &Search, all: impl IntoIterator<Item = Found>) -> Found {
    let mut newest = Newest::of(search);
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

    fn search(limit: u32) -> Search {
        let (from_ms, before_ms) = (10, 100);
        Search {
            from_ms,
            before_ms,
            principal: None,
            key: None,
            action: None,
            limit,
            anchors: None,
        }
    }

    fn found(search: &Search, times: &[u64]) -> Found {
        let mut newest = Newest::of(search);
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
            };
            newest.add(record.into());
        }
        newest.found()
    }

    fn times(found: &Found) -> (Vec<u64>, u64) {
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

    /// One place has looked back to 31 only: what another has found before may not be all.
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
        let (search, chain) = (search(5), |node| Some(UseChain { node, worker: 1 }));
        let own = |change: fn(&mut Found)| {
            let mut found = found(&search, &[20, 30]);
            found.records.iter_mut().for_each(|record| record.chain = chain(2));
            change(&mut found);
            found.can_be_of(2, &search)
        };
        assert!(own(|_| ()));
        assert!(!own(|found| found.records[0].chain = None), "a change of the cluster");
        assert!(!own(|found| found.records[1].chain = Some(UseChain { node: 3, worker: 1 })));
        assert!(!own(|found| found.records[0].at_ms = 100), "not asked for");
        assert!(!own(|found| found.looked_back_to_ms = u64::MAX), "before its own records");
        let nothing = Found { looked_back_to_ms: 99, ..Found::default() };
        assert!(nothing.can_be_of(2, &search) && nothing.stops_early(&search));
        assert!(!found(&search, &[20, 30]).stops_early(&search), "it has looked at all");
        assert!(!found(&search, &[20, 30, 40, 50, 60, 70]).stops_early(&search), "it has enough");
        let latest = Search { from_ms: u64::MAX, ..search };
        assert!(Found::default().can_be_of(2, &latest), "no sum overflows");
    }

    #[test]
    fn all_that_is_given_must_hold() {
        let (ann, key) = (PrincipalId(Uuid::from_u128(1)), KeyId(Uuid::from_u128(2)));
        let all = Search {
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
