//! Looking for records in the segments of all workers, the newest first.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;

use conclave_core::journal::search::{Found, Newest, Record, Search, UseChain};
use conclave_core::journal::{LINK_BYTES, parse_frame, read_frame};

use super::Journals;
use super::directory::{SegmentId, name};
use super::segment::{HEADER_BYTES, next_good};
use crate::limits::AUDIT_SEARCHED_BYTES;

/// What a header says of the times of records is off by so much at least: a segment is begun after its first record was made,
/// and clocks are set.
pub(super) const SLACK_MS: u64 = 10 * 60 * 1_000;

/// Between which times the records of a segment were written: as read, once it was and nobody writes it any more.
pub(super) type Spans = BTreeMap<SegmentId, RangeInclusive<u64>>;

impl Journals {
    /// Finds the newest records that are looked for. Reads up to a gigabyte from the disk: that may take seconds.
    ///
    /// # Errors
    /// Whatever the disk answers.
    pub fn search(&self, search: &Search) -> io::Result<Found> {
        // A segment is opened by one at a time.
        let mut spans = self.spans.lock();
        // Those that are written come first: one that is closed meanwhile is among the others.
        let open: BTreeMap<_, _> = self.journals.iter().map(|journal| journal.segment()).collect();
        let begun = self.begun();
        spans.retain(|id, _| begun.contains_key(id));
        let mut newest = Newest::of(search);
        for (id, begun_ms) in &begun {
            let is_first = begun.range((id.0, 0)..*id).next().is_none();
            if is_first && id.1 > 1 {
                newest.kept_since(*begun_ms);
            }
        }
        let mut all = likely_spans(&begun);
        all.extend(spans.iter().map(|(id, span)| (*id, span.clone())));
        let mut all: Vec<_> = all.into_iter().collect();
        all.retain(|(_, at)| *at.end() >= search.from_ms && *at.start() < search.before_ms);
        all.sort_by_key(|(_, at)| Reverse(*at.end()));

        let mut bytes = 0;
        for (id, at) in all {
            if *at.end() < newest.back_to_ms() {
                break;
            }
            if bytes > AUDIT_SEARCHED_BYTES && *at.end() < search.before_ms - 1 {
                newest.ends_at(at.end() + 1);
                break;
            }
            let segment = match open.get(&id) {
                Some((_, file)) => {
                    let mut segment = vec![0; usize::try_from(file.len()?).unwrap_or_default()];
                    file.read(0, &mut segment)?;
                    segment
                }
                None => match self.directory.read(id) {
                    Ok((_, segment)) => segment,
                    // It had to make room meanwhile.
                    Err(_) if !self.directory.disk.exists(&name(id))? => continue,
                    Err(error) => return Err(io::Error::other(error)),
                },
            };
            bytes += segment.len();
            let span = self.look(id, &segment, search, &mut newest);
            if !open.contains_key(&id) {
                spans.insert(id, span);
            }
        }
        Ok(newest.found())
    }

    /// Gives the times between which the records were written.
    fn look(
        &self,
        id: SegmentId,
        segment: &[u8],
        search: &Search,
        newest: &mut Newest,
    ) -> RangeInclusive<u64> {
        let chain = UseChain { node: self.directory.config.node, worker: id.0 };
        let (mut first_ms, mut last_ms) = (u64::MAX, 0);
        let mut at = HEADER_BYTES;
        while at < segment.len() {
            let Ok(frame) = parse_frame(&segment[at..]) else {
                // The last record may be half written at this moment.
                let Some(next) = next_good(segment, at) else { break };
                newest.is_damaged();
                at = next;
                continue;
            };
            let (one, bytes) = (&frame.recorded, frame.bytes);
            (first_ms, last_ms) = (first_ms.min(one.at_ms), last_ms.max(one.at_ms));
            if search.wants(one.at_ms, one.principal, one.key, one.names().0) {
                // To check each link would take as long as all else.
                match (read_frame(&segment[at - LINK_BYTES..]), segment[..at].last_chunk()) {
                    (Ok(_), Some(prev)) => newest.add(Record::of_use(chain, *prev, frame)),
                    _ => newest.is_damaged(),
                }
            }
            at += bytes;
        }
        first_ms..=last_ms
    }
}

/// What the headers say, with some slack.
fn likely_spans(begun: &BTreeMap<SegmentId, u64>) -> Spans {
    let span = |(id, begun_ms): (&SegmentId, &u64)| {
        // The next one of the same worker was begun when this one was full, if the clock was not set back.
        let next = begun.range((id.0, id.1 + 1)..(id.0 + 1, 0)).next().map(|(_, next)| *next);
        let end_ms = next.filter(|next| next >= begun_ms).map_or(u64::MAX, |next| next + SLACK_MS);
        let start_ms = next.map_or(*begun_ms, |next| next.min(*begun_ms)).saturating_sub(SLACK_MS);
        (*id, start_ms..=end_ms)
    };
    begun.iter().map(span).collect()
}
