//! The overview page: cluster health, requests awaiting the user's approval, and upcoming events.

use super::approvals::list::RequestList;
use super::upcoming_key_events;
use crate::display::{HtmlTime, KeyStateLabel, name_of, some_names, time};
use crate::error::{ConsoleError, PageResult};
use crate::layout::PageLayout;
use crate::pages::cluster::{AlarmRow, HealthSummary};
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::{Place, Viewer};
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_proto::{rpc, v1};
use futures::try_join;

/// Maximum number of upcoming events shown; the rest are on the pages of the individual keys.
const MAX_UPCOMING_EVENTS: usize = 8;
/// Maximum number of approval requests shown.
const MAX_REQUESTS: usize = 5;
/// Maximum number of deadlines shown; `conclave operator upcoming` lists the rest.
const MAX_DEADLINES: u32 = 20;

#[derive(Template)]
#[template(path = "overview.html")]
struct OverviewPage {
    frame: PageLayout,
    health: HealthSummary,
    alarms: Vec<AlarmRow>,
    waiting: RequestList,
    soon: Vec<UpcomingEventRow>,
    has_more_soon: bool,
    /// Whether the user can list every key of the cluster, so that an empty `soon` means that nothing is scheduled.
    lists_all_keys: bool,
    deadlines: Vec<DeadlineRow>,
    /// The number of deadlines that are not shown.
    omitted: u32,
    are_deadlines_incomplete: bool,
    counts: Vec<KeyCounts>,
    /// The instances in which the user can list keys that no count includes.
    uncounted: String,
}

/// The number of keys in each state, in some instances together.
struct KeyCounts {
    /// Says which instances are counted.
    caption: String,
    /// Each state and its count, with the URL of the list of exactly those keys if the user can list them.
    tiles: Vec<(KeyStateLabel, u64, Option<String>)>,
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
    /// The URL of the key's page, if the user can open it.
    href: Option<String>,
    name: String,
    what: &'static str,
}

pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    let viewer = Viewer::of(visit).await?;
    // One more key than is shown tells whether there are more.
    let upcoming = v1::ListUpcomingRequest { limit: MAX_UPCOMING_EVENTS as u32 + 1 };
    let ((status, deadlines), waiting, upcoming, instances) = try_join!(
        health(visit, &viewer),
        RequestList::waiting_for_user(visit, MAX_REQUESTS),
        visit.call::<rpc::ListUpcoming>(upcoming),
        visit.call::<rpc::ListInstances>(v1::ListInstancesRequest::default()),
    )?;
    let now_ms = visit.clock.wall_ms();
    let mut soon: Vec<UpcomingEventRow> =
        upcoming.keys.iter().flat_map(|key| of_key(&viewer, key, now_ms)).collect();
    soon.sort_by_key(|it| it.at);
    soon.truncate(MAX_UPCOMING_EVENTS);
    let counted: Vec<_> = instances.instances.iter().filter(|it| !it.counts.is_empty()).collect();
    let mut uncounted = viewer.instances_with(Action::ListKeys);
    uncounted.retain(|name| counted.iter().all(|it| it.name != *name));
    Ok(ConsoleResponse::page(&OverviewPage {
        frame: PageLayout::new(visit, &viewer, ""),
        health: HealthSummary::of(&status),
        alarms: AlarmRow::all(&status),
        waiting,
        soon,
        has_more_soon: upcoming.keys.len() > MAX_UPCOMING_EVENTS,
        lists_all_keys: viewer.may(Action::ListKeys, Place::Cluster),
        omitted: deadlines.omitted,
        are_deadlines_incomplete: deadlines.incomplete,
        deadlines: deadlines.items.into_iter().filter_map(|it| of_deadline(it, now_ms)).collect(),
        counts: counts(&viewer, counted),
        uncounted: some_names(&uncounted),
    }))
}

/// Reads the status and the deadlines. Both are empty for a user without any role.
async fn health(
    visit: &ConsoleRequest,
    viewer: &Viewer,
) -> Result<(v1::StatusAnswer, v1::ListDeadlinesAnswer), ConsoleError> {
    if !viewer.may(Action::Status, Place::Cluster) {
        return Ok(Default::default());
    }
    let deadlines = v1::ListDeadlinesRequest { within_s: 0, limit: MAX_DEADLINES };
    try_join!(
        visit.call::<rpc::Status>(v1::StatusRequest::default()),
        visit.call::<rpc::ListDeadlines>(deadlines),
    )
}

/// Adds up the instances whose keys the user can list, and apart from them the others.
fn counts(viewer: &Viewer, counted: Vec<&v1::Instance>) -> Vec<KeyCounts> {
    let (listed, unlisted): (Vec<_>, Vec<_>) =
        counted.into_iter().partition(|it| viewer.counts_and_lists(&it.name));
    let lists_more = viewer.instances_with(Action::ListKeys).len() > listed.len();
    let only_counted = if lists_more { "&counted=yes" } else { "" };
    let is_everything = viewer.may(Action::GetInstance, Place::Cluster)
        && (listed.is_empty() || unlisted.is_empty());
    let group = |(instances, has_list): (Vec<&v1::Instance>, bool)| {
        let names: Vec<_> = instances.iter().map(|it| it.name.as_str()).collect();
        let mut caption = match names.len() {
            _ if is_everything => "In all instances.".to_owned(),
            1 => format!("Only in the instance {}.", some_names(&names)),
            _ => format!("Only in the instances {}.", some_names(&names)),
        };
        if !has_list {
            caption += " You can count these keys, but not list them all.";
        }
        let tile = |state: KeyStateLabel| {
            let counts = instances.iter().flat_map(|instance| &instance.counts);
            let keys: u64 = counts.filter(|it| it.state() == state.0).map(|it| it.keys).sum();
            let url = format!("{ROOT}/keys?state={}{only_counted}", state.code());
            (state, keys, has_list.then_some(url))
        };
        KeyCounts { caption, tiles: KeyStateLabel::ALL.map(tile).into() }
    };
    [(listed, true), (unlisted, false)]
        .into_iter()
        .filter(|it| !it.0.is_empty())
        .map(group)
        .collect()
}

fn of_key(viewer: &Viewer, key: &v1::Key, now_ms: u64) -> Option<UpcomingEventRow> {
    let (at, what) = upcoming_key_events::of(key, now_ms).into_iter().next()?;
    Some(UpcomingEventRow {
        at,
        from_now: at.from(now_ms),
        href: viewer.opens_key(Place::of_key(key)).then(|| format!("{ROOT}/keys/{}", key.id)),
        name: format!("{}/{}", key.instance, name_of(key)),
        what,
    })
}

fn of_deadline(item: v1::Deadline, now_ms: u64) -> Option<DeadlineRow> {
    let at = time(item.at.as_ref())?;
    Some(DeadlineRow { at, from_now: at.from(now_ms), kind: item.kind.replace('_', " "), item })
}
