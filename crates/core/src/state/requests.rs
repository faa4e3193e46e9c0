//! The storage of idempotency records.
//!
//! A record is found by its request id, but evicted in log order. In general that takes a second record, in
//! `RequestOrder`. Most clients use time-ordered ids (UUIDv7), for which both orders agree. From
//! [`crate::feature_levels::SEGMENTS`] on, their records form a queue that is dropped by the segment.

use super::digest::StateDigest;
use super::record_store::Table;
use super::table_keys::{numbered_key, pair_key};
use super::{State, StateMut};
use crate::codec::{self, Encodable};
use crate::ids::{PrincipalId, RequestId};
use crate::limits::{REQUEST_ID_LEAD_MS, REQUEST_SEGMENT_MS, REQUESTS_PER_SEGMENT};
use crate::machine::model::{IdempotencySummary, RequestQueue, RequestSegment};
use crate::machine::outcome::Outcome;
use minicbor::{Decode, Encode};
use std::ops::Bound;
use uuid::{Uuid, Version};

/// The stored outcome of a request, which is returned to retries.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct IdempotencyRecord {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub(crate) digest: [u8; 32],
    #[n(1)]
    pub(crate) index: u64,
    #[n(2)]
    pub(crate) at_ms: u64,
    #[n(3)]
    pub(crate) outcome: Outcome,
}

impl Encodable for IdempotencyRecord {}

/// What a principal's next eviction removes.
pub(crate) enum OldestRequests {
    Single { request: RequestId, index: u64, at_ms: u64 },
    Segment(RequestSegment),
}

impl OldestRequests {
    /// The time of the newest of these records.
    pub(crate) fn at_ms(&self) -> u64 {
        let (Self::Single { at_ms, .. } | Self::Segment(RequestSegment { at_ms, .. })) = self;
        *at_ms
    }
}

impl State<'_> {
    /// Returns the summary of a principal's entries in the idempotency table.
    pub fn memory(&self, principal: PrincipalId) -> IdempotencySummary {
        self.read(Table::Memories, principal.bytes()).unwrap_or_default()
    }

    pub(crate) fn request(
        &self,
        principal: PrincipalId,
        request: RequestId,
    ) -> Option<IdempotencyRecord> {
        let key = pair_key(principal.bytes(), request.bytes());
        self.read(Table::OrderedRequests, &key).or_else(|| self.read(Table::Requests, &key))
    }

    /// Returns the principal's record or segment that ends at the lowest log index.
    pub(crate) fn oldest_requests(
        &self,
        principal: PrincipalId,
        memory: &IdempotencySummary,
    ) -> Option<OldestRequests> {
        let segment = memory.queue.and_then(|queue| self.first_segment(principal).or(queue.open));
        // Start at the eviction floor, so that the scan does not pass over already deleted records.
        let single = self.request_after(principal, memory.floor);
        match single.filter(|(index, _)| segment.is_none_or(|segment| *index < segment.index)) {
            Some((index, request)) => {
                let key = pair_key(principal.bytes(), request.bytes());
                let found: Option<IdempotencyRecord> = self.read(Table::Requests, &key);
                let at_ms = found.map_or(0, |found| found.at_ms);
                Some(OldestRequests::Single { request, index, at_ms })
            }
            None => segment.map(OldestRequests::Segment),
        }
    }

    fn first_segment(&self, principal: PrincipalId) -> Option<RequestSegment> {
        let (from, to) = (principal.bytes(), pair_key(principal.bytes(), &[0xff; 16]));
        self.page(Table::RequestSegments, Bound::Included(from), Bound::Included(&to), 1).pop()
    }

    /// Returns the log index and request id of a principal's first single record after log index `index`.
    fn request_after(&self, principal: PrincipalId, index: u64) -> Option<(u64, RequestId)> {
        let from = numbered_key(principal.bytes(), index);
        let to = numbered_key(principal.bytes(), u64::MAX);
        let (from, to) = (Bound::Excluded(&from[..]), Bound::Included(&to[..]));
        let (key, request) = self.0.range(Table::RequestOrder, from, to, 1).pop()?;
        let index = u64::from_be_bytes(key.get(16..)?.try_into().ok()?);
        Some((index, RequestId(Uuid::from_slice(&request).ok()?)))
    }
}

impl StateMut<'_> {
    /// Replaces a principal's idempotency table summary, `before`, with `memory`, and updates the expiry index.
    pub(crate) fn put_idempotency_summary(
        &mut self,
        principal: PrincipalId,
        before: &IdempotencySummary,
        memory: &IdempotencySummary,
    ) {
        self.move_instant(Table::MemoryEnds, principal.0, before.next_ms(), memory.next_ms());
        self.put(Table::Memories, principal.bytes(), memory);
    }

    /// Stores the record of a new request, to be evicted on its own.
    pub(crate) fn add_single_request(
        &mut self,
        principal: PrincipalId,
        request: RequestId,
        record: &IdempotencyRecord,
    ) {
        self.insert(Table::Requests, &pair_key(principal.bytes(), request.bytes()), record);
        let place = numbered_key(principal.bytes(), record.index);
        self.0.insert(Table::RequestOrder, &place, request.bytes().to_vec());
    }

    /// Stores the record of a new request in the principal's queue if its id fits there, and otherwise on its own.
    pub(crate) fn add_request(
        &mut self,
        principal: PrincipalId,
        queue: &mut Option<RequestQueue>,
        request: RequestId,
        record: &IdempotencyRecord,
    ) {
        let IdempotencyRecord { index, at_ms, .. } = *record;
        if let Some(queue) = queue {
            self.close_segment_if_due(principal, queue, at_ms);
        }
        if !has_past_time(request, at_ms) || queue.is_some_and(|queue| request <= queue.closed) {
            return self.add_single_request(principal, request, record);
        }
        let queue =
            queue.get_or_insert(RequestQueue { closed: RequestId::NONE, open: None, opened_ms: 0 });
        let (last, requests, mut digest) = match queue.open {
            Some(open) => (open.last.max(request), open.requests + 1, open.digest),
            None => {
                queue.opened_ms = at_ms;
                (request, 1, StateDigest::default())
            }
        };
        let key = pair_key(principal.bytes(), request.bytes());
        self.0.append(Table::OrderedRequests, &key, codec::encode(record), &mut digest);
        queue.open = Some(RequestSegment { last, requests, index, at_ms, digest });
    }

    fn close_segment_if_due(
        &mut self,
        principal: PrincipalId,
        queue: &mut RequestQueue,
        now_ms: u64,
    ) {
        let is_old = now_ms.saturating_sub(queue.opened_ms) >= REQUEST_SEGMENT_MS;
        if let Some(open) = queue.open.take_if(|it| is_old || it.requests >= REQUESTS_PER_SEGMENT) {
            queue.closed = open.last;
            let key = pair_key(principal.bytes(), open.last.bytes());
            self.insert(Table::RequestSegments, &key, &open);
        }
    }

    /// Removes what [`State::oldest_requests`] has returned, and returns the number of records.
    pub(crate) fn evict_requests(
        &mut self,
        principal: PrincipalId,
        memory: &mut IdempotencySummary,
        oldest: &OldestRequests,
    ) -> u64 {
        let (count, index) = match *oldest {
            OldestRequests::Single { request, index, .. } => {
                self.0.delete(Table::Requests, &pair_key(principal.bytes(), request.bytes()));
                self.0.delete(Table::RequestOrder, &numbered_key(principal.bytes(), index));
                (1, index)
            }
            OldestRequests::Segment(segment) => {
                let last = pair_key(principal.bytes(), segment.last.bytes());
                self.0.drop_segment(Table::OrderedRequests, &last, segment.digest);
                match memory.queue.as_mut().filter(|queue| queue.closed < segment.last) {
                    Some(queue) => (queue.closed, queue.open) = (segment.last, None),
                    None => self.0.delete(Table::RequestSegments, &last),
                }
                (segment.requests, segment.index)
            }
        };
        memory.requests -= count;
        memory.floor = index;
        count
    }
}

/// Whether the id starts with a time that is not far ahead of `now_ms`.
fn has_past_time(request: RequestId, now_ms: u64) -> bool {
    let made_ms = request.0.as_u64_pair().0 >> 16;
    request.0.get_version() == Some(Version::SortRand)
        && made_ms <= now_ms.saturating_add(REQUEST_ID_LEAD_MS)
}
