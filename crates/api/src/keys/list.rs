//! RPCs that list and search keys. Keys are shown with all due lifecycle timers applied.

use super::KeysService;
use conclave_core::access::roles::Action;
use conclave_core::access::{HeldRoles, Resource};
use conclave_core::ids::{InstanceId, KeyId, RingId};
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::model::KeyRecord;
use conclave_core::keys::timers;
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::{AliasEntry, State};
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::keys::render;
use conclave_service::limits::{ALIASES_SEARCHED, LIST_REGISTRATIONS, LIST_SCANNED};
use conclave_service::request::call_context::CallContext;
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::visibility::Visibility;
use conclave_service::request::{selector, validate};
use std::collections::BTreeSet;
use uuid::Uuid;

/// Number of key ids read from the state per batch.
const PAGE: usize = 256;
/// Number of aliases read from the state per batch.
const ALIASES: usize = 4_096;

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
        let state = State(&*snapshot);
        let held = point.held(&point.authenticate(call)?);
        let sight = Visibility::of(&held, Action::ListKeys, &state);
        let instance = point.listed(call, Action::ListKeys, &state, &sight)?;
        let ring = match &ring {
            None => None,
            Some(name) => {
                let found = point.ring(call, &state, name);
                let seen = found.filter(|(instance, ring)| sight.has_ring(*instance, *ring));
                Some(seen.ok_or_else(|| AccessTarget::Ring(name).missing(call))?.1)
            }
        };
        let text = request.search.as_str();
        let (now_ms, wanted) = (point.now.at_ms, text.to_owned());
        let listed = KeyListFilter { instance, ring, states, wanted, held, now_ms };
        let (records, next_cursor) = if !text.is_empty() && sight.has_whole(instance) {
            let (records, next) = search(&state, text, &request.cursor, limit, &listed);
            (records, next.unwrap_or_default())
        } else {
            let after = validate::cursor(&request.cursor)?.map(KeyId);
            let (records, next) = page(&state, after, limit, &listed);
            (records, next.map_or_else(String::new, |id| id.to_string()))
        };
        Ok(v1::ListKeysAnswer {
            keys: records.into_iter().map(|record| self.shown(&state, &point, record)).collect(),
            next_cursor,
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
        let mut instants = Vec::new();
        if held.scopes(Action::ListKeys).next().is_some() {
            instants.extend(state.due_timers(u64::MAX, LIST_SCANNED));
            instants.extend(state.due_rotations(u64::MAX, LIST_SCANNED));
        }
        instants.sort_unstable();
        let mut seen = BTreeSet::new();
        let instants = instants.into_iter().take(LIST_SCANNED);
        let keys = instants.filter(|(_, id)| seen.insert(*id)).filter_map(|(_, id)| {
            let key = state.key(id)?;
            held.permit(Action::ListKeys, Resource::of_key(&key)).ok()?;
            timers::as_of(&key, point.now.at_ms)
        });
        Ok(v1::ListUpcomingAnswer {
            keys: keys.take(limit).map(|key| self.shown(&state, &point, key)).collect(),
            log_index: AppliedStateRecords::applied_index(&*snapshot),
        })
    }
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

/// The criteria that a key must meet to appear in a listing.
struct KeyListFilter {
    instance: InstanceId,
    ring: Option<RingId>,
    states: Vec<KeyState>,
    /// The search string: a substring of an alias, or a key id. Empty matches every key.
    wanted: String,
    held: HeldRoles,
    now_ms: u64,
}

impl KeyListFilter {
    /// Returns the next batch of key ids after `after`, in ascending order.
    fn ids(&self, state: &State<'_>, after: Option<KeyId>) -> Vec<KeyId> {
        match self.ring {
            Some(ring) => state.keys_in(ring, after, PAGE),
            None => state.keys_of(self.instance, after, PAGE),
        }
    }

    /// Returns the key with due timers applied, if the caller may list it and it matches the filter.
    fn select(&self, key: &KeyRecord) -> Option<KeyRecord> {
        self.held.permit(Action::ListKeys, Resource::of_key(key)).ok()?;
        let key = timers::as_of(key, self.now_ms)?;
        let is_wanted = self.wanted.is_empty()
            || key.aliases.iter().any(|alias| contains(alias, &self.wanted))
            || key.id.to_string().eq_ignore_ascii_case(&self.wanted);
        let is_here = self.ring.is_none_or(|ring| key.ring == ring);
        (is_here && is_wanted && self.states.contains(&key.state)).then_some(key)
    }
}

/// Returns up to `limit` keys and the cursor of the next page. The page may be short if many non-matching keys had to
/// be scanned.
fn page(
    state: &State<'_>,
    mut after: Option<KeyId>,
    limit: usize,
    listed: &KeyListFilter,
) -> (Vec<KeyRecord>, Option<KeyId>) {
    let mut found = Vec::new();
    let (mut scanned, mut registrations) = (0, 0);
    while scanned < LIST_SCANNED {
        let ids = listed.ids(state, after);
        if ids.is_empty() {
            return (found, None);
        }
        for id in ids {
            // Return a cursor only if another key follows the full page.
            if found.len() == limit || registrations >= LIST_REGISTRATIONS {
                return (found, after);
            }
            scanned += 1;
            after = Some(id);
            let key = state.key(id).and_then(|key| listed.select(&key));
            found.extend(key.inspect(|key| registrations += key.registrations));
        }
    }
    (found, after)
}

/// Returns the key whose id is `text`, or up to `limit` keys with an alias containing `text`, in alias order, and the
/// next cursor. Only for callers who can see the whole instance, because the cursor may be any key's alias.
fn search(
    state: &State<'_>,
    text: &str,
    after: &str,
    limit: usize,
    listed: &KeyListFilter,
) -> (Vec<KeyRecord>, Option<String>) {
    if let Ok(id) = Uuid::try_parse(text) {
        let here = state.key(KeyId(id)).filter(|key| key.instance == listed.instance);
        return (here.and_then(|key| listed.select(&key)).into_iter().collect(), None);
    }
    let (mut found, mut read, mut registrations) = (Vec::new(), 0, 0);
    let mut after = after.to_owned();
    for _ in 0..ALIASES_SEARCHED / ALIASES {
        let aliases = state.aliases(listed.instance, &after, ALIASES);
        let is_last = aliases.len() < ALIASES;
        let mut last = None;
        for entry in aliases {
            if contains(entry.name(), text) {
                if found.len() >= limit
                    || read == LIST_SCANNED
                    || registrations >= LIST_REGISTRATIONS
                {
                    return (
                        found,
                        last.map_or(Some(after), |it: AliasEntry| Some(it.name().to_owned())),
                    );
                }
                read += 1;
                // A key with several matching aliases is listed once, under the first of them.
                let is_first = |key: &KeyRecord| {
                    let first = key.aliases.iter().filter(|it| contains(it, text)).min();
                    first.is_some_and(|first| first == entry.name())
                };
                let key = state.key(entry.key()).filter(is_first);
                let key = key.and_then(|key| listed.select(&key));
                found.extend(key.inspect(|key| registrations += key.registrations));
            }
            last = Some(entry);
        }
        after = last.map_or(after, |last| last.name().to_owned());
        if is_last {
            return (found, None);
        }
    }
    (found, Some(after))
}

/// Returns whether `name` contains `text`, ignoring ASCII case.
fn contains(name: &str, text: &str) -> bool {
    let mut parts = name.as_bytes().windows(text.len().max(1));
    parts.any(|part| part.eq_ignore_ascii_case(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::FakeCluster;
    use conclave_core::codec;
    use conclave_core::state::record_store::{MemoryRecords, Records, Table};
    use std::ops::Bound::Unbounded;

    #[tokio::test]
    async fn a_page_ends_early_when_its_keys_have_many_registrations() {
        let (cluster, admin, _) = FakeCluster::unsealed(1).await;
        for alias in ["key-1", "key-2", "key-3"] {
            admin.key(alias).await;
        }
        let snapshot = cluster.nodes[0].shared().ctx.replica().state();
        let mut records = MemoryRecords::default();
        for table in Table::ALL {
            for (key, value) in snapshot.range(table, Unbounded, Unbounded, usize::MAX) {
                records.put(table, &key, value);
            }
        }
        let keys = State(&records).keys(None, 3);
        for key in &keys {
            let crowded = KeyRecord { registrations: LIST_REGISTRATIONS / 2, ..key.clone() };
            records.put(Table::Keys, key.id.bytes(), codec::encode(&crowded));
        }
        let (state, now_ms) = (State(&records), keys[2].created_at_ms);
        let listed = KeyListFilter {
            instance: keys[0].instance,
            ring: None,
            states: vec![KeyState::Enabled],
            wanted: String::new(),
            held: HeldRoles::by(&state, keys[0].created_by, &BTreeSet::new(), now_ms),
            now_ms,
        };
        let (found, next) = page(&state, None, 100, &listed);
        assert_eq!((found.len(), next), (2, Some(keys[1].id)));
        let (found, next) = search(&state, "key", "", 100, &listed);
        assert_eq!((found.len(), next.as_deref()), (2, Some("key-2")));
    }
}
