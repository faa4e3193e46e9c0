//! The overview page: cluster health, requests awaiting the user's approval, and upcoming events.

use super::{if_permitted, upcoming};
use crate::answer::Answer;
use crate::frame::Frame;
use crate::pages::cluster::{Alarm, Health};
use crate::show::{State, Time, name_of, time};
use crate::trouble::Trouble;
use crate::visit::Visit;
use askama::Template;
use conclave_proto::{rpc, v1};
use futures::try_join;

/// Maximum number of upcoming events shown; the rest are on the pages of the individual keys.
const SOON: usize = 8;
/// Node certificates that expire within this time are listed as upcoming events.
const CERTIFICATE_SOON_MS: u64 = 30 * 24 * 3_600 * 1_000;
/// Maximum number of open approval requests fetched for the overview.
const REQUESTS: u32 = 200;

#[derive(Template)]
#[template(path = "overview.html")]
struct Overview {
    frame: Frame,
    health: Health,
    alarms: Vec<Alarm>,
    waiting: Vec<v1::Approval>,
    soon: Vec<Soon>,
    counts: Vec<(State, u64)>,
}

struct Soon {
    at: Time,
    from_now: String,
    href: String,
    name: String,
    what: &'static str,
}

pub(super) async fn show(visit: &Visit) -> Result<Answer, Trouble> {
    let open = v1::ListApprovalsRequest {
        state: "open".to_owned(),
        limit: REQUESTS,
        ..Default::default()
    };
    let upcoming = v1::ListUpcomingRequest { limit: SOON as u32 };
    let (frame, status, approvals, upcoming, instances) = try_join!(
        Frame::of(visit, "overview"),
        async { if_permitted(visit.call::<rpc::Status>(v1::StatusRequest::default()).await) },
        async { if_permitted(visit.call::<rpc::ListApprovals>(open).await) },
        async { if_permitted(visit.call::<rpc::ListUpcoming>(upcoming).await) },
        async {
            if_permitted(
                visit.call::<rpc::ListInstances>(v1::ListInstancesRequest::default()).await,
            )
        },
    )?;
    let now_ms = visit.clock.wall_ms();
    let mut soon: Vec<Soon> = upcoming.keys.iter().flat_map(|key| of_key(key, now_ms)).collect();
    soon.extend(status.nodes.iter().filter_map(|node| of_node(node, now_ms)));
    soon.sort_by_key(|it| it.at);
    soon.truncate(SOON);
    let waiting = approvals.approvals.into_iter().filter(|approval| approval.waits_for_caller);
    let in_state = |state: State| {
        let counts = instances.instances.iter().flat_map(|instance| &instance.counts);
        let keys = counts.filter(|count| count.state() == state.0).map(|count| count.keys).sum();
        (state, keys)
    };
    Ok(Answer::page(&Overview {
        health: Health::of(&status),
        alarms: Alarm::all(&status),
        waiting: waiting.collect(),
        soon,
        counts: match instances.instances.is_empty() {
            true => Vec::new(),
            false => State::ALL.map(in_state).into(),
        },
        frame,
    }))
}

fn of_key(key: &v1::Key, now_ms: u64) -> Option<Soon> {
    let (at, what) = upcoming::of(key, now_ms).into_iter().next()?;
    let href = format!("/console/keys/{}", key.id);
    Some(Soon { at, from_now: at.from(now_ms), href, name: name_of(key).to_owned(), what })
}

fn of_node(node: &v1::NodeStatus, now_ms: u64) -> Option<Soon> {
    let at = time(node.certificate_expires_at.as_ref())?;
    let is_soon = Time::ms(now_ms + CERTIFICATE_SOON_MS).is_none_or(|soon| at < soon);
    is_soon.then(|| Soon {
        at,
        from_now: at.from(now_ms),
        href: "/console/cluster".to_owned(),
        name: format!("node {}", node.id),
        what: "Its certificate expires.",
    })
}
