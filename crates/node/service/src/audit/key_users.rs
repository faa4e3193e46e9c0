//! Completes a page of an audit search with the daily counts, where use records may be gone, and says what it cannot know.

use super::cluster_search::ClusterSearchResult;
use super::search::{AUDIT_READ_BATCH, blocking};
use crate::error::ApiError;
use crate::keys::usage_gaps::{second, usage_gaps_of_all_keys};
use crate::request::node_context::NodeContext;
use crate::request::read_point::ViewAndTime;
use conclave_core::audit::journal::search::AuditSearchQuery;
use conclave_core::keys::key_users::{KeyUser, day_of, latest_use_ms};
use conclave_core::keys::usage_coverage::{UsageGap, UsageGapCause};
use conclave_core::keys::usage_gaps::gaps_of_key;
use conclave_core::limits::DAY_MS;
use conclave_core::state::State;
use conclave_formats::values::duration;
use std::cmp::Reverse;

/// A page ends after about this many counts.
const PAGE_COUNTS: usize = AuditSearchQuery::MOST as usize;
/// Counts that begin in the same millisecond cannot be split across pages. Those beyond this number are left out.
const MAX_PAGE_COUNTS: usize = 3 * PAGE_COUNTS;

/// Cluster time lags further only after a restore or a jump of the clocks.
const NOTABLE_LAG_MS: u64 = 10_000;

/// What a page has beside its records.
#[derive(Default)]
pub struct Supplement {
    /// The counts, newest first.
    pub counts: Vec<KeyUser>,
    /// What the page cannot show, in whole sentences.
    pub gaps: Vec<String>,
}

/// Returns the supplement of `page`, which is shortened if there are too many counts.
pub async fn supplement(
    ctx: &NodeContext,
    point: &ViewAndTime,
    search: &AuditSearchQuery,
    page: &mut ClusterSearchResult,
) -> Result<Supplement, ApiError> {
    let (losses, first_day, mut gaps) = {
        let snapshot = ctx.replica().state();
        let state = State(&*snapshot);
        let losses = losses(&state, point, search, page);
        (losses, state.first_day_of_key_users(0), abrupt_stops(&state, point, search))
    };
    gaps.extend(dropped_history(&State(&*ctx.replica().state()), search));
    if let Some(lag_ms) = point.now.ahead_ms.filter(|lag_ms| *lag_ms > NOTABLE_LAG_MS) {
        let lag = duration::format(lag_ms / 1_000);
        gaps.push(format!(
            "Cluster time is {lag} behind the clocks, so recent changes have earlier times."
        ));
    }
    let Some(lost_until_ms) = losses.iter().map(|(until_ms, _)| *until_ms).max() else {
        return Ok(Supplement { counts: Vec::new(), gaps });
    };
    gaps.extend(losses.into_iter().map(|(_, text)| text));

    let is_countable =
        search.call.as_ref().is_none_or(|it| it.request.is_none() && it.subject.is_none())
            && search.action.as_ref().is_none_or(|action| !action.contains(':'));
    let Some(first_day) = first_day.filter(|_| is_countable) else {
        gaps.push("No daily counts can answer this search instead.".to_owned());
        return Ok(Supplement { counts: Vec::new(), gaps });
    };

    let first_ms = second(u64::from(first_day) * DAY_MS);
    gaps.push(format!(
        "Daily counts, which begin on {first_ms:.10}, show the successful uses of keys. They cover whole days, and include any records above."
    ));
    let of_counts =
        usage_gaps_of_all_keys(&State(&*ctx.replica().state()), search.from_ms, point.now);
    gaps.extend(of_counts.into_iter().map(|gap| gap.description));

    // A count is on the page that has the time of its first use within the search.
    let search =
        AuditSearchQuery { before_ms: search.before_ms.min(lost_until_ms), ..search.clone() };
    let days = day_of(page.found.looked_back_to_ms).max(first_day)
        ..=day_of(search.before_ms.min(latest_use_ms(point.now)));
    let mut newest = NewestCounts {
        from_ms: search.from_ms,
        back_to_ms: page.found.looked_back_to_ms,
        ..Default::default()
    };
    for day in days.rev() {
        if day < day_of(newest.back_to_ms) {
            break;
        }
        read_day(ctx, &search, day, &mut newest).await?;
    }

    page.found.looked_back_to_ms = newest.back_to_ms;
    page.found.records.retain(|record| record.at_ms >= newest.back_to_ms);
    gaps.extend(
        newest.is_cut.then(|| "Some counts were too many to show; narrow the search.".to_owned()),
    );
    Ok(Supplement { counts: newest.counts, gaps })
}

/// Returns each reason why use records of the search may be gone, with the time up to which they may.
fn losses(
    state: &State<'_>,
    point: &ViewAndTime,
    search: &AuditSearchQuery,
    page: &ClusterSearchResult,
) -> Vec<(u64, String)> {
    let kept_ms = page.found.kept_since_ms;
    let mut losses = vec![(
        kept_ms,
        format!("Some records before {} were deleted to free space.", second(kept_ms)),
    )];

    losses.extend(state.origin().map(|origin| {
        let at = second(origin.at_ms);
        (origin.at_ms, format!("The cluster was recovered at {at}. It lacks the use records of the former disks, and any records that its source lacked."))
    }));
    let departure = state.erasure_log().and_then(|log| log.last_departure(point.now.at_ms));
    losses.extend(departure.map(|(node, at_ms)| {
        (at_ms, format!("Node {node} was removed or replaced, and its use records from before then are on its former disk."))
    }));

    let missing = page
        .missing_nodes
        .iter()
        .map(|node| format!("Node {node} did not return its use records."));
    let damaged = page
        .damaged_nodes
        .iter()
        .map(|node| format!("Node {node} has damaged use records, which are left out."));
    losses.extend(missing.chain(damaged).map(|text| (u64::MAX, text)));

    losses.retain(|(until_ms, _)| *until_ms > search.from_ms);
    losses
}

fn dropped_history(state: &State<'_>, search: &AuditSearchQuery) -> Option<String> {
    let purge = state.tombstone(search.key?.0).filter(|it| it.drops_history())?;
    let is_searched = search.instance().is_none_or(|instance| instance == purge.instance);

    is_searched.then(|| {
        let at = second(purge.purged_at_ms);
        format!("The purge of this key at {at} dropped its earlier records, as its deletion policy required.")
    })
}

/// A node that was counting when it stopped may also have lost power.
fn abrupt_stops(state: &State<'_>, point: &ViewAndTime, search: &AuditSearchQuery) -> Vec<String> {
    let mut gaps = gaps_of_key(state, 0, search.from_ms, point.now);
    gaps.retain(|gap| gap.cause == UsageGapCause::NodeLost && gap.since_ms < search.before_ms);

    let describe = |UsageGap { since_ms, .. }| {
        let since = second(since_ms);
        format!(
            "A node has stopped abruptly since {since}. If it lost power, its last repeated uses of keys are missing; see its AuditGap record."
        )
    };
    gaps.into_iter().map(describe).collect()
}

async fn read_day(
    ctx: &NodeContext,
    search: &AuditSearchQuery,
    day: u32,
    newest: &mut NewestCounts,
) -> Result<(), ApiError> {
    let mut cursor = Vec::new();
    loop {
        let (replica, search) = (ctx.replica().clone(), search.clone());
        let read = move || {
            Ok(State(&*replica.state()).key_users(day, &search, &cursor, AUDIT_READ_BATCH as usize))
        };
        let (counts, next) = blocking(ctx, read).await?;

        newest.add(counts);
        if next.is_empty() {
            return Ok(());
        }
        cursor = next;
    }
}

/// Keeps the newest counts, by the time of their first use from `from_ms` on.
#[derive(Default)]
struct NewestCounts {
    from_ms: u64,
    /// The counts are complete from this time on.
    back_to_ms: u64,
    counts: Vec<KeyUser>,
    is_cut: bool,
}

impl NewestCounts {
    fn add(&mut self, counts: Vec<KeyUser>) {
        let from_ms = self.from_ms;
        let time_of = |count: &KeyUser| count.uses.first_ms.max(from_ms);
        self.counts.extend(counts.into_iter().filter(|count| time_of(count) >= self.back_to_ms));
        self.counts.sort_by_key(|count| Reverse(time_of(count)));

        if let Some(last_ms) = self.counts.get(PAGE_COUNTS).map(time_of) {
            self.back_to_ms = last_ms;
            self.counts.retain(|count| time_of(count) >= last_ms);
        }
        self.is_cut = self.counts.len() >= MAX_PAGE_COUNTS;
        self.counts.truncate(MAX_PAGE_COUNTS);
    }
}
