//! RPCs that list and search keys. Keys are shown with all due lifecycle timers applied.

use super::KeysService;
use super::scan::{KeyListFilter, Scan, by_alias, by_id, count};
use conclave_core::access::Resource;
use conclave_core::access::roles::Action;
use conclave_core::ids::KeyId;
use conclave_core::instances::model::InstanceRecord;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::model::KeyRecord;
use conclave_core::keys::timers;
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::State;
use conclave_proto::v1::{self, KeyOrder};
use conclave_service::error::ApiError;
use conclave_service::keys::render;
use conclave_service::limits::{LIST_BYTES_SCANNED, LIST_SCANNED};
use conclave_service::request::call_context::CallContext;
use conclave_service::request::visibility::Visibility;
use conclave_service::request::{selector, validate};
use futures::FutureExt;
use std::collections::BTreeSet;

const KEYS_SHOWN_PER_TURN: usize = 64;

impl KeysService {
    pub(super) async fn list_keys(
        &self,
        call: &CallContext,
        request: v1::ListKeysRequest,
    ) -> Result<v1::ListKeysAnswer, ApiError> {
        let limit = validate::limit(request.limit)?;
        let states = states(&request)?;
        let ring = match request.ring.as_str() {
            "" => None,
            ring => Some(selector::ring(ring)?),
        };
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let state = || State(&*snapshot);
        let held = point.held(&point.authenticate(call)?);
        let sight = Visibility::of(&held, Action::ListKeys, &state());
        let (instance, ring) = match &ring {
            None => (point.listed(call, Action::ListKeys, &state(), &sight)?, None),
            Some(name) => {
                let (instance, ring) =
                    point.listed_ring(call, Action::ListKeys, &state(), &sight, name)?;
                (instance, Some(ring))
            }
        };

        let is_whole = sight.has_whole(instance);
        let listed = KeyListFilter {
            instance,
            ring,
            states,
            wanted: request.search.clone(),
            text: request.text.to_lowercase(),
            labels: request.labels.clone(),
            only_duplicates: request.duplicate_names,
            held,
            now_ms: point.now.at_ms,
            scan_limit: scan_limit(&request, is_whole),
        };
        let turn = || call.charged_turn(&point, instance).boxed();
        let scan = Scan { records: &*snapshot, turn: &turn };
        let cursor = request.cursor.as_str();
        let (records, next_cursor) = match order(&request, is_whole)? {
            KeyOrder::Alias => by_alias(scan, cursor, limit, &listed).await?,
            order => {
                let after = validate::cursor(cursor)?.map(KeyId);
                let (records, next) = by_id(scan, order, after, limit, &listed).await;
                (records, next.map(|id| id.to_string()))
            }
        };

        let (total, total_is_lower_bound) = if !request.count {
            (0, false)
        } else if cursor.is_empty() && next_cursor.is_none() {
            (records.len() as u64, false)
        } else {
            count(scan, &listed).await
        };

        let mut keys = Vec::with_capacity(records.len());
        for record in records {
            keys.push(match call.options().lists_only_names {
                true => render::key_names(&point.view, record),
                false => self.shown(&state(), &point, record),
            });
            if keys.len() % KEYS_SHOWN_PER_TURN == 0 {
                call.turn(&point).await;
            }
        }
        Ok(v1::ListKeysAnswer {
            total,
            total_is_lower_bound,
            keys,
            next_cursor: next_cursor.unwrap_or_default(),
            log_index: AppliedStateRecords::applied_index(&*snapshot),
        })
    }

    pub(super) async fn list_upcoming(
        &self,
        call: &CallContext,
        request: v1::ListUpcomingRequest,
    ) -> Result<v1::ListUpcomingAnswer, ApiError> {
        let limit = validate::limit(request.limit)?;
        let point = self.ctx.fresh(call).await?;
        let held = point.held(&point.authenticate(call)?);
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let mut instants = next_instants(&state, &Visibility::of(&held, Action::ListKeys, &state));
        instants.sort_unstable();
        let mut seen = BTreeSet::new();
        let keys = instants.into_iter().take(LIST_SCANNED).filter_map(|(at_ms, id)| {
            let key = state.key(id)?;
            (running_timers(&key).contains(&Some(at_ms)) && seen.insert(id)).then_some(())?;
            held.permit(Action::ListKeys, Resource::of_key(&key)).ok()?;
            timers::as_of(&key, point.now.at_ms)
        });
        let mut bytes = 0;
        let keys = keys.take_while(|key| {
            bytes += key.metadata_bytes();
            bytes <= LIST_BYTES_SCANNED
        });
        Ok(v1::ListUpcomingAnswer {
            keys: keys.take(limit).map(|key| self.shown(&state, &point, key)).collect(),
            log_index: AppliedStateRecords::applied_index(&*snapshot),
        })
    }
}

/// Returns when keys next change by themselves. The timers of all instances share one index, so a caller who sees only a few
/// keys reads those instead.
fn next_instants(state: &State<'_>, sight: &Visibility) -> Vec<(u64, KeyId)> {
    let own = (!sight.has_all()).then(|| sight.instances(state));
    let count = |instance: &InstanceRecord| state.counts(instance.id).keys.iter().sum::<u64>();
    let Some(own) = own.filter(|own| own.iter().map(count).sum::<u64>() <= LIST_SCANNED as u64)
    else {
        return [
            state.due_timers(u64::MAX, LIST_SCANNED),
            state.due_rotations(u64::MAX, LIST_SCANNED),
        ]
        .concat();
    };

    let ids = own.iter().flat_map(|instance| state.keys_of(instance.id, None, LIST_SCANNED));
    let of_key = |key: KeyRecord| {
        running_timers(&key).into_iter().flatten().map(move |at_ms| (at_ms, key.id))
    };
    ids.filter_map(|id| state.key(id)).flat_map(of_key).collect()
}

fn running_timers(key: &KeyRecord) -> [Option<u64>; 2] {
    [timers::next(key).map(|it| it.0), timers::rotation_due_ms(key)]
}

/// Returns the key states to list. The default is every state except `Destroyed`.
fn states(request: &v1::ListKeysRequest) -> Result<Vec<KeyState>, ApiError> {
    if request.states.is_empty() {
        let shown = |state: &KeyState| *state != KeyState::Destroyed;
        return Ok(KeyState::ALL.into_iter().filter(shown).collect());
    }
    let known = |number: &i32| {
        KeyState::ALL.into_iter().find(|state| i32::from(render::key_state(*state)) == *number)
    };
    let found: Option<Vec<KeyState>> = request.states.iter().map(known).collect();
    found.ok_or_else(|| {
        let names = KeyState::ALL.map(|state| render::key_state(state).as_str_name());
        ApiError::field("states", format!("expected one of {}", names.join(", ")))
    })
}

/// Returns how many keys a call may read. With short scans, the cursors would reveal the keys that the caller cannot list.
fn scan_limit(request: &v1::ListKeysRequest, sees_all: bool) -> usize {
    match request.scan_limit {
        asked @ 1.. if sees_all => LIST_SCANNED.min(asked as usize),
        _ => LIST_SCANNED,
    }
}

/// Returns the order to list keys in. Only a caller who sees the whole instance gets them by alias, because the cursor
/// may then be any key's alias.
fn order(request: &v1::ListKeysRequest, sees_all: bool) -> Result<KeyOrder, ApiError> {
    match KeyOrder::try_from(request.order) {
        Ok(KeyOrder::Unspecified) if sees_all && !request.search.is_empty() => Ok(KeyOrder::Alias),
        Ok(KeyOrder::Alias) if !sees_all => {
            Err(ApiError::field("order", "sorting by alias requires a role on the whole instance"))
        }
        known => known.map_err(|_| ApiError::field("order", "is not a known order")),
    }
}
