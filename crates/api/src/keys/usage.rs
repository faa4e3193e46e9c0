//! The `GetUsage` RPC: reports how often a key was used, and by which principals.

use super::KeysService;
use super::read::AuthorizedKeyRead;
use conclave_core::access::roles::Action;
use conclave_core::keys::usage_counts::UsageRecord;
use conclave_core::limits::USAGE_DAYS;
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::State;
use conclave_core::state::view::StateView;
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::keys::holders::{self, ObjectName};
use conclave_service::keys::impact_report::{usage_of, user_name};
use conclave_service::keys::usage_gaps::usage_gaps;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::validate;
use conclave_service::time;
use jiff::civil::Date;

impl KeysService {
    pub(super) async fn get_usage(
        &self,
        call: &CallContext,
        request: v1::GetKeyRequest,
    ) -> Result<v1::UsageAnswer, ApiError> {
        let selector = validate::key(&request.key)?;
        let AuthorizedKeyRead { point, snapshot, key } =
            self.see(call, Action::GetHistory, &selector).await?;
        let (state, now_ms) = (State(&*snapshot), point.now.at_ms);
        let last = state.last_use(key.id);
        let days = usage_of(&state, key.id, now_ms, USAGE_DAYS);
        // Without a counted use, the answer is a statement about the key's whole life.
        let period = last.is_some().then_some(USAGE_DAYS);
        Ok(v1::UsageAnswer {
            usage_gaps: usage_gaps(&state, &key, point.now, period),
            holders: Some(holders::of_key(&state, &key, &point, ObjectName::Withheld)),
            last_used_at: last.as_ref().map(|last| time::timestamp(last.at_ms)),
            days: days.iter().flat_map(|record| day(&point.view, record)).collect(),
            data_keys: last.map_or(0, |last| last.data_keys_since_yesterday(now_ms)),
            log_index: AppliedStateRecords::applied_index(&*snapshot),
        })
    }
}

fn day(view: &StateView, record: &UsageRecord) -> impl Iterator<Item = v1::DayUsage> {
    let epoch = Date::constant(1970, 1, 1);
    let date = epoch.checked_add(jiff::Span::new().days(record.day)).unwrap_or(Date::MAX);
    record.uses.iter().map(move |used| v1::DayUsage {
        date: date.to_string(),
        operation: used.operation.as_str().to_owned(),
        version: record.version,
        principal: user_name(view, used.principal),
        count: used.count,
    })
}
