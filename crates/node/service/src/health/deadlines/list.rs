//! The `ListDeadlines` RPC.

use super::CalendarEntry;
use super::advice::Advisor;
use crate::access::render::name_of;
use crate::error::ApiError;
use crate::health::{ClusterHealth, custodian_names};
use crate::limits::{
    DEFAULT_CALENDAR_ITEMS, DEFAULT_CALENDAR_PERIOD, MAX_CALENDAR_ITEMS, MAX_CALENDAR_PERIOD,
    REPORT_TIMEOUT, STATUS_BARRIER_TIMEOUT,
};
use crate::request::call_context::CallContext;
use crate::time::timestamp;
use conclave_core::access::roles::Action;
use conclave_core::access::{HeldRoles, Resource};
use conclave_core::health::deadlines::DeadlineSubject;
use conclave_core::keys::model::KeyRecord;
use conclave_core::state::State;
use conclave_formats::Reason;
use conclave_proto::v1;

impl ClusterHealth {
    /// Returns the deadlines that the caller may see, soonest first.
    pub async fn list_deadlines(
        &self,
        call: &CallContext,
        request: &v1::ListDeadlinesRequest,
    ) -> Result<v1::ListDeadlinesAnswer, ApiError> {
        call.credential()?;
        let (within_ms, limit) = bounds(request)?;
        // Like the status, the calendar must also be readable when something has already stopped the cluster.
        let barrier = self.ctx.barrier(call.deadline.at_most(STATUS_BARRIER_TIMEOUT)).await;
        let (point, unconfirmed) = self.point_after(barrier);
        self.ctx.prepare(call, &point).await;
        let who = point.judge(call, Action::Status).map_err(unconfirmed)?;
        let reports = self.reports(call.deadline.at_most(REPORT_TIMEOUT)).await;
        call.turn(&point).await;
        let (calendar, now) = (self.calendar(&reports), point.now);
        let held = HeldRoles::of(&*point.view, &who, now.rights_ms());
        let snapshot = self.ctx.replica().state();
        let (state, me) = (State(&*snapshot), who.caller().principal());
        let is_near =
            |it: &&CalendarEntry| it.deadline.at_ms <= it.now_ms(now).saturating_add(within_ms);
        let shown = calendar.entries().filter(is_near);
        let mut shown: Vec<_> =
            shown.filter(|it| it.deadline.is_shown_to(&state, me, &held)).collect();
        shown.sort_by_key(|entry| {
            (entry.is_undated(), entry.deadline.at_ms, entry.deadline.kind, &entry.deadline.subject)
        });
        let may_read_key = |key: &KeyRecord| {
            let rules = point.view.instance(key.instance).and_then(|it| it.rules.clone());
            held.permit(Action::GetKey, Resource::of_key(key)).is_ok()
                && rules.is_none_or(|rules| rules.refusing(call.peer.address()).is_none())
        };
        let seal = point.view.seal().filter(|_| custodian_names::are_shown_to(&point, &who));
        let advisor = Advisor::new(&state, &point);
        let item = |entry: &&CalendarEntry| {
            let deadline = &entry.deadline;
            let detail = match (&deadline.subject, seal) {
                (DeadlineSubject::Share(index), Some(seal)) => &seal.holders().label(*index),
                _ => &entry.detail,
            };

            let advice = advisor.advise(deadline, detail, &may_read_key);
            v1::Deadline {
                at: Some(timestamp(deadline.at_ms)),
                kind: deadline.kind.as_str().to_owned(),
                subject: advice.subject,
                next: advice.next,
                subject_id: advice.subject_id,
                principal: deadline.owner().map(|id| name_of(&state, id)).unwrap_or_default(),
                expired: entry.has_expired(now),
                warning: entry.is_warning(now),
                warns_at: entry.warns_at_ms.map(timestamp),
                estimated: deadline.kind.rules().is_estimate && deadline.at_ms > entry.now_ms(now),
            }
        };
        Ok(v1::ListDeadlinesAnswer {
            items: shown.iter().take(limit).map(item).collect(),
            omitted: u32::try_from(shown.len().saturating_sub(limit)).unwrap_or(u32::MAX),
            incomplete: !calendar.is_complete,
        })
    }
}

/// Returns the requested period in milliseconds, and the maximum number of items.
fn bounds(request: &v1::ListDeadlinesRequest) -> Result<(u64, usize), ApiError> {
    let invalid = |message: String, next| ApiError::new(Reason::InvalidArgument, message, next);
    let most_days = MAX_CALENDAR_PERIOD.as_secs() / 86_400;
    let within_s = match request.within_s {
        0 => DEFAULT_CALENDAR_PERIOD.as_secs(),
        within_s if within_s <= MAX_CALENDAR_PERIOD.as_secs() => within_s,
        _ => {
            let message = format!("the calendar looks at most {most_days} days ahead");
            return Err(invalid(message, "ask for a shorter period"));
        }
    };
    let limit = match request.limit as usize {
        0 => DEFAULT_CALENDAR_ITEMS,
        limit if limit <= MAX_CALENDAR_ITEMS => limit,
        _ => {
            let message = format!("limit must be at most {MAX_CALENDAR_ITEMS}");
            return Err(invalid(message, "ask for fewer items"));
        }
    };
    Ok((within_s * 1_000, limit))
}
