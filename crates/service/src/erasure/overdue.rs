//! How long the members' erasure passes have been due, for the metric and the alarm.

use crate::request::node_context::NodeContext;
use conclave_core::health::alarms::AlarmKind;
use conclave_core::state::State;
use std::time::Duration;

/// The time that a pass may take once its interval has elapsed. With the default interval, a receipt is due in 15 minutes.
const PASS_ALLOWANCE: Duration = Duration::from_secs(300);

/// Returns the age of the oldest erasure that `member` has not attested; zero if there is none.
pub(crate) fn pending_for(ctx: &NodeContext, member: u64) -> Duration {
    let records = ctx.replica().state();
    let state = State(&*records);
    let since_ms = state.erasure_log().and_then(|log| log.pending_since_ms(&state, member));
    let now_ms = ctx.local().now.unscaled_ms;
    Duration::from_millis(since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms)))
}

/// Returns the alarm with its message and next step if a member's receipt is late.
pub(crate) fn alarm(ctx: &NodeContext) -> Option<(AlarmKind, String, String)> {
    let limit = ctx.config.erasure_interval + PASS_ALLOWANCE;
    let late = ctx.replica().members().into_iter().filter(|it| pending_for(ctx, it.member) > limit);
    let late: Vec<String> = late.map(|member| member.node_id.to_string()).collect();
    let (nodes, has) = match &late[..] {
        [] => return None,
        [one] => (format!("node {one}"), "has"),
        all => (format!("nodes {}", all.join(", ")), "have"),
    };
    let minutes = limit.as_secs() / 60;
    let text = format!("{nodes} {has} not attested an erasure within {minutes} minutes");
    let next = "start the node if it is down, and check its erasure_fails alarm; remove a node that will not return, \
         and wipe its disk";
    Some((AlarmKind::ErasureOverdue, text, next.to_owned()))
}
