//! The overview page: cluster health, requests awaiting the user's approval, and upcoming events.

use super::upcoming_key_events;
use crate::display::{HtmlTime, KeyStateLabel, name_of, time};
use crate::error::PageResult;
use crate::layout::PageLayout;
use crate::pages::cluster::{AlarmRow, HealthSummary};
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use askama::Template;
use conclave_proto::{rpc, v1};
use futures::try_join;

/// Maximum number of upcoming events shown; the rest are on the pages of the individual keys.
const MAX_UPCOMING_EVENTS: usize = 8;
/// Maximum number of deadlines shown; `conclave operator upcoming` lists the rest.
const MAX_DEADLINES: u32 = 20;
/// Maximum number of open approval requests fetched for the overview.
const REQUESTS: u32 = 200;

#[derive(Template)]
#[template(path = "overview.html")]
struct OverviewPage {
    frame: PageLayout,
    health: HealthSummary,
    alarms: Vec<AlarmRow>,
    waiting: Vec<v1::Approval>,
    soon: Vec<UpcomingEventRow>,
    deadlines: Vec<DeadlineRow>,
    /// The number of deadlines that are not shown.
    omitted: u32,
    counts: Vec<(KeyStateLabel, u64)>,
}

struct DeadlineRow {
    at: HtmlTime,
    from_now: String,
    kind: String,
    item: v1::Deadline,
}

struct UpcomingEventRow {
    at: HtmlTime,
    from_now: String,
    href: String,
    name: String,
    what: &'static str,
}

pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    let open = v1::ListApprovalsRequest {
        state: "open".to_owned(),
        limit: REQUESTS,
        ..Default::default()
    };
    let upcoming = v1::ListUpcomingRequest { limit: MAX_UPCOMING_EVENTS as u32 };
    let deadlines = v1::ListDeadlinesRequest { within_s: 0, limit: MAX_DEADLINES };
    let (frame, status, approvals, upcoming, deadlines, instances) = try_join!(
        PageLayout::of(visit, "overview"),
        visit.peek::<rpc::Status>(v1::StatusRequest::default()),
        visit.peek::<rpc::ListApprovals>(open),
        visit.peek::<rpc::ListUpcoming>(upcoming),
        visit.peek::<rpc::ListDeadlines>(deadlines),
        visit.peek::<rpc::ListInstances>(v1::ListInstancesRequest::default()),
    )?;
    let now_ms = visit.clock.wall_ms();
    let mut soon: Vec<UpcomingEventRow> =
        upcoming.keys.iter().flat_map(|key| of_key(key, now_ms)).collect();
    soon.sort_by_key(|it| it.at);
    soon.truncate(MAX_UPCOMING_EVENTS);
    let waiting = approvals.approvals.into_iter().filter(|approval| approval.waits_for_caller);
    let in_state = |state: KeyStateLabel| {
        let counts = instances.instances.iter().flat_map(|instance| &instance.counts);
        let keys = counts.filter(|count| count.state() == state.0).map(|count| count.keys).sum();
        (state, keys)
    };
    Ok(ConsoleResponse::page(&OverviewPage {
        health: HealthSummary::of(&status),
        alarms: AlarmRow::all(&status),
        waiting: waiting.collect(),
        soon,
        omitted: deadlines.omitted,
        deadlines: deadlines.items.into_iter().filter_map(|it| of_deadline(it, now_ms)).collect(),
        counts: match instances.instances.is_empty() {
            true => Vec::new(),
            false => KeyStateLabel::ALL.map(in_state).into(),
        },
        frame,
    }))
}

fn of_key(key: &v1::Key, now_ms: u64) -> Option<UpcomingEventRow> {
    let (at, what) = upcoming_key_events::of(key, now_ms).into_iter().next()?;
    let href = format!("/console/keys/{}", key.id);
    Some(UpcomingEventRow {
        at,
        from_now: at.from(now_ms),
        href,
        name: name_of(key).to_owned(),
        what,
    })
}

fn of_deadline(item: v1::Deadline, now_ms: u64) -> Option<DeadlineRow> {
    let at = time(item.at.as_ref())?;
    Some(DeadlineRow { at, from_now: at.from(now_ms), kind: item.kind.replace('_', " "), item })
}
