//! Reading keys: a barrier, then the state at or above it, as time has left it by then.

use super::KeysService;
use super::usage::recent;
use crate::call::Call;
use crate::error::ApiError;
use crate::read_point::{ReadPoint, Target};
use crate::render;
use crate::validate::{self, KeySelector};
use conclave_core::lifecycle::{self, KeyAction};
use conclave_core::model::KeyRecord;
use conclave_core::replica::StateRead;
use conclave_core::roles::Action;
use conclave_core::state::State;
use conclave_core::timers;
use conclave_proto::v1;

/// A key that a caller may look at, and where it was found.
pub(super) struct VisibleKey {
    pub(super) point: ReadPoint,
    pub(super) snapshot: Box<dyn StateRead>,
    pub(super) key: KeyRecord,
}

impl KeysService {
    pub(super) async fn see(
        &self,
        call: &Call,
        action: Action,
        selector: &KeySelector,
    ) -> Result<VisibleKey, ApiError> {
        let point = self.gate.fresh(call).await?;
        let snapshot = self.gate.replica().state();
        point.judge_on(call, action, &State(&*snapshot), Target::Key(selector))?;
        let found = point.key(call, &State(&*snapshot), selector);
        let key = found.and_then(|key| timers::as_of(&key, point.now.at_ms));
        let key = key.ok_or_else(|| Target::Key(selector).missing(call))?;
        Ok(VisibleKey { point, snapshot, key })
    }

    pub(super) fn shown(&self, state: &State<'_>, point: &ReadPoint, key: KeyRecord) -> v1::Key {
        let backup = self.backups.with_key(&key);
        v1::Key { backup, ..render::keys::key(state, &point.view, key) }
    }

    pub(super) async fn get_key(
        &self,
        call: &Call,
        request: v1::GetKeyRequest,
    ) -> Result<v1::KeyAnswer, ApiError> {
        let selector = validate::key(&request.key)?;
        let VisibleKey { point, snapshot, key } = self.see(call, Action::GetKey, &selector).await?;
        Ok(v1::KeyAnswer {
            key_id: key.id.to_string(),
            key: Some(self.shown(&State(&*snapshot), &point, key)),
            log_index: StateRead::applied_index(&*snapshot),
            replayed: false,
        })
    }

    pub(super) async fn get_history(
        &self,
        call: &Call,
        request: v1::GetKeyRequest,
    ) -> Result<v1::HistoryAnswer, ApiError> {
        let selector = validate::key(&request.key)?;
        let VisibleKey { point, snapshot, key } =
            self.see(call, Action::GetHistory, &selector).await?;
        let entries = State(&*snapshot).history(key.id);
        let entries = entries.into_iter().map(|entry| render::keys::history(&point.view, entry));
        Ok(v1::HistoryAnswer {
            entries: entries.collect(),
            key_id: key.id.to_string(),
            aliases: key.aliases,
            log_index: StateRead::applied_index(&*snapshot),
        })
    }

    pub(super) async fn get_impact(
        &self,
        call: &Call,
        request: v1::GetKeyRequest,
    ) -> Result<v1::ImpactAnswer, ApiError> {
        let selector = validate::key(&request.key)?;
        let VisibleKey { point, snapshot, key } = self.see(call, Action::GetKey, &selector).await?;
        let (state, now_ms) = (State(&*snapshot), point.now.at_ms);
        let last = state.last_use(key.id);
        let (destroys_at_ms, purge_at_ms) = planned(&key, now_ms);
        Ok(v1::ImpactAnswer {
            key_id: key.id.to_string(),
            registrations: render::keys::registrations(&state, &point.view, &key),
            recent: recent(&state, &point.view, key.id, now_ms),
            data_keys: last.map_or(0, |last| last.data_keys_since_yesterday(now_ms)),
            blocked_by: blocked_by(&key, now_ms),
            destroys_at: destroys_at_ms.map(render::timestamp),
            purge_at: purge_at_ms.map(render::timestamp),
            log_index: StateRead::applied_index(&*snapshot),
        })
    }
}

/// What stands in the way of a deletion, in the order in which it is refused.
fn blocked_by(key: &KeyRecord, now_ms: u64) -> Vec<String> {
    let at = key.situation(now_ms);
    let by_state = lifecycle::transition(&key.policy, at, KeyAction::Delete).is_err();
    let reasons = [
        ("state", by_state),
        ("retention", key.protecting > 0),
        ("registrations", key.registrations > 0),
    ];
    reasons.into_iter().filter(|(_, blocks)| *blocks).map(|(name, _)| name.to_owned()).collect()
}

/// When a deletion destroys and when it purges: the one under way, or one that is requested now. What
/// would happen at once has no time.
fn planned(key: &KeyRecord, now_ms: u64) -> (Option<u64>, Option<u64>) {
    let requested_ms = key.deletion.as_ref().map(|deletion| deletion.requested_at_ms);
    let destroyed_ms = key.deletion.as_ref().and_then(|deletion| deletion.destroyed_at_ms);
    let grace_over_ms = requested_ms.unwrap_or(now_ms).saturating_add(key.policy.grace_ms);
    let destroys_at_ms = destroyed_ms.unwrap_or(grace_over_ms);
    let purge_at_ms = destroys_at_ms.saturating_add(key.policy.auto_purge_ms);
    let later = |ms: u64| (requested_ms.is_some() || ms > now_ms).then_some(ms);
    (later(destroys_at_ms), later(purge_at_ms))
}
