//! Finds one page of the keys that match a filter, reading a bounded number of records.

use conclave_core::access::roles::Action;
use conclave_core::access::{HeldRoles, Resource};
use conclave_core::ids::{InstanceId, KeyId, RingId};
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::list_order::{UNNAMED, contains, listed_alias};
use conclave_core::keys::model::KeyRecord;
use conclave_core::keys::timers;
use conclave_core::state::record_store::RecordsRead;
use conclave_core::state::{AliasEntry, State};
use conclave_formats::names::pkcs11;
use conclave_proto::v1::KeyOrder;
use conclave_service::error::ApiError;
use conclave_service::limits::{
    ALIASES_SEARCHED, LIST_BYTES_SCANNED, LIST_PAGE_BYTES, LIST_REGISTRATIONS, LIST_SCANNED,
};
use conclave_service::request::validate;
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use uuid::Uuid;

/// Number of key ids read from the state per batch.
const PAGE: usize = 256;
/// Reading backwards needs batches of several ids.
const MIN_BATCH: usize = 8;
/// Number of aliases read from the state per batch.
const ALIASES: usize = 1_024;
const KEYS_PER_TURN: usize = 64;

/// The criteria that a key must meet to appear in a listing.
pub(super) struct KeyListFilter {
    pub(super) instance: InstanceId,
    pub(super) ring: Option<RingId>,
    pub(super) states: Vec<KeyState>,
    /// A key id, or a substring of an alias or of an object's name or earlier identifier. Empty matches every key.
    pub(super) wanted: String,
    /// A substring of the description, a label or an object's name, in lower case.
    pub(super) text: String,
    /// Labels that a key must have, with exactly these values.
    pub(super) labels: BTreeMap<String, String>,
    /// Whether only objects with a duplicate name match.
    pub(super) only_duplicates: bool,
    pub(super) held: HeldRoles,
    pub(super) now_ms: u64,
    /// The number of keys after which a scan stops, at the end of a batch. At least 1.
    pub(super) scan_limit: usize,
}

impl KeyListFilter {
    fn batch(&self) -> usize {
        self.scan_limit.clamp(MIN_BATCH, PAGE)
    }

    /// Whether the filter selects all keys of the instance that are in one of its states.
    fn has_only_states(&self) -> bool {
        self.ring.is_none()
            && self.wanted.is_empty()
            && self.text.is_empty()
            && self.labels.is_empty()
            && !self.only_duplicates
            && self.held.permit(Action::ListKeys, Resource::Instance(self.instance)).is_ok()
    }

    /// Returns the next batch of key ids after `after`, in ascending order.
    fn ids(&self, state: &State<'_>, after: Option<KeyId>) -> Vec<KeyId> {
        match self.ring {
            _ if self.only_duplicates => state.duplicates_of(self.instance, after, self.batch()),
            Some(ring) => state.keys_in(ring, after, self.batch()),
            None => state.keys_of(self.instance, after, self.batch()),
        }
    }

    /// Returns the next batch of key ids below `before`, in descending order. The state can only be read forwards, so this
    /// bisects the id space until a batch reaches `before`.
    fn ids_below(&self, state: &State<'_>, before: Option<KeyId>) -> Vec<KeyId> {
        let before = before.map_or(u128::MAX, |id| id.0.as_u128());
        let (mut low, mut high, mut start) = (0, before, 0);
        loop {
            let mut ids = self.ids(state, Some(KeyId(Uuid::from_u128(start))));
            ids.retain(|id| id.0.as_u128() < before);
            match ids.len() {
                full if full == self.batch() => low = start,
                0 if start > 0 => high = start,
                _ => return ids.into_iter().rev().collect(),
            }
            start = low.midpoint(high);
        }
    }

    fn has_text(&self, key: &KeyRecord) -> bool {
        let has = |text: &str| text.to_lowercase().contains(&self.text);
        self.text.is_empty()
            || has(&key.description)
            || key.object.iter().flat_map(|it| it.names()).any(has)
            || key.labels.iter().any(|(name, value)| has(&format!("{name}={value}")))
    }

    fn has_wanted_alias(&self, key: &KeyRecord) -> bool {
        key.aliases.iter().any(|alias| contains(alias, &self.wanted))
    }

    fn is_wanted_object(&self, key: &KeyRecord) -> bool {
        let Some(object) = &key.object else { return false };
        let former = object.lost_names.iter().flatten().map(String::as_str).chain(key.earlier_id());
        object.names().chain(former).any(|name| contains(name, &self.wanted))
    }

    fn has_wanted_pkcs11_name(&self, key: &KeyRecord) -> bool {
        let names = pkcs11::other_names(&key.labels, &key.aliases, &key.description);
        names.iter().any(|name| contains(name, &self.wanted))
    }

    /// Whether a listing by alias goes on to read the keys themselves. A search needs that mainly for objects, which spares a
    /// large instance without visible ones.
    fn reads_keys(&self, state: &State<'_>) -> bool {
        self.wanted.is_empty()
            || self.ring.is_some()
            || state.counts(self.instance).keys.iter().sum::<u64>() < LIST_SCANNED as u64
            || state.has_objects(Some(self.instance))
    }

    /// Returns the key with due timers applied, if the caller may list it and it matches the filter.
    fn select(&self, state: &State<'_>, key: &KeyRecord) -> Option<KeyRecord> {
        (!self.only_duplicates || state.is_listed_as_duplicate(key)).then_some(())?;
        self.labels.iter().all(|(name, value)| key.labels.get(name) == Some(value)).then_some(())?;
        self.has_text(key).then_some(())?;
        self.held.permit(Action::ListKeys, Resource::of_key(key)).ok()?;
        let key = timers::as_of(key, self.now_ms)?;
        let is_wanted = self.wanted.is_empty()
            || self.has_wanted_alias(&key)
            || self.is_wanted_object(&key)
            || self.has_wanted_pkcs11_name(&key)
            || key.id.to_string().eq_ignore_ascii_case(&self.wanted);
        let is_here = self.ring.is_none_or(|ring| key.ring == ring);
        (is_here && is_wanted && self.states.contains(&key.state)).then_some(key)
    }
}

/// What a page has cost so far, apart from its number of keys.
#[derive(Default)]
struct PageCost {
    registrations: u32,
    listed_bytes: usize,
    scanned_bytes: usize,
}

impl PageCost {
    fn is_at_limit(&self) -> bool {
        self.registrations >= LIST_REGISTRATIONS
            || self.listed_bytes >= LIST_PAGE_BYTES
            || self.scanned_bytes >= LIST_BYTES_SCANNED
    }

    /// Reads a key and counts it. Returns it if `select` chooses it for the page.
    fn read(&mut self, state: &State<'_>, id: KeyId, select: &Selection<'_>) -> Option<KeyRecord> {
        let key = state.key(id)?;
        let bytes = key.metadata_bytes();
        self.scanned_bytes += bytes;
        let key = select(&key)?;
        self.listed_bytes += bytes;
        self.registrations += key.registrations;
        Some(key)
    }
}

/// Returns a key as the page shows it, or `None` to leave it out.
type Selection<'a> = dyn Fn(&KeyRecord) -> Option<KeyRecord> + Sync + 'a;

/// The records that a call reads, in steps between which other calls run.
#[derive(Clone, Copy)]
pub(super) struct Scan<'a> {
    pub(super) records: &'a (dyn RecordsRead + Sync),
    pub(super) turn: &'a (dyn Fn() -> BoxFuture<'a, ()> + Sync),
}

impl<'a> Scan<'a> {
    fn state(self) -> State<'a> {
        State(self.records)
    }
}

/// Returns up to `limit` keys by age, and the cursor of the next page. The page may be short if many non-matching keys
/// had to be scanned, or if the keys are large.
pub(super) async fn by_id(
    scan: Scan<'_>,
    order: KeyOrder,
    after: Option<KeyId>,
    limit: usize,
    listed: &KeyListFilter,
) -> (Vec<KeyRecord>, Option<KeyId>) {
    let ids = |after| match order {
        KeyOrder::NewestFirst => listed.ids_below(&scan.state(), after),
        _ => listed.ids(&scan.state(), after),
    };
    page(scan, &ids, after, limit, listed.scan_limit, &|key| listed.select(&scan.state(), key))
        .await
}

/// Like [`by_id`], but in alias order, followed by the keys that no alias has found.
pub(super) async fn by_alias(
    scan: Scan<'_>,
    cursor: &str,
    limit: usize,
    listed: &KeyListFilter,
) -> Result<(Vec<KeyRecord>, Option<String>), ApiError> {
    // Some clients name their objects with UUIDs, so only the ID of an existing key ends the search.
    let identified =
        Uuid::try_parse(&listed.wanted).ok().and_then(|id| scan.state().key(KeyId(id)));
    if let Some(key) = identified.filter(|key| key.instance == listed.instance) {
        return Ok((listed.select(&scan.state(), &key).into_iter().collect(), None));
    }

    let (mut found, after) = match cursor.strip_prefix(UNNAMED) {
        Some(after) => (Vec::new(), validate::cursor(after)?.map(KeyId)),
        None => match search(scan, &listed.wanted, cursor, limit, listed).await {
            (found, None) if listed.reads_keys(&scan.state()) => (found, None),
            done => return Ok(done),
        },
    };
    let unnamed = |key: &KeyRecord| {
        listed.select(&scan.state(), Some(key).filter(|key| !listed.has_wanted_alias(key))?)
    };
    let start = after.or(Some(KeyId(Uuid::nil())));
    let ids = |after| listed.ids(&scan.state(), after);
    let (rest, next) =
        page(scan, &ids, start, limit - found.len(), listed.scan_limit, &unnamed).await;
    found.extend(rest);
    Ok((found, next.map(|id| format!("{UNNAMED}{id}"))))
}

/// Returns the number of matching keys, and whether the scan has stopped early, so that there may be more.
pub(super) async fn count(scan: Scan<'_>, listed: &KeyListFilter) -> (u64, bool) {
    if listed.has_only_states() {
        let counts = KeyState::ALL.into_iter().zip(scan.state().counts(listed.instance).keys);
        let wanted = counts.filter(|(key_state, _)| listed.states.contains(key_state));
        return (wanted.map(|(_, keys)| keys).sum(), false);
    }

    let total = AtomicU64::new(0);
    let count_only = |key: &KeyRecord| {
        total.fetch_add(listed.select(&scan.state(), key).is_some().into(), Relaxed);
        None
    };
    let ids = |after| listed.ids(&scan.state(), after);
    let (_, stopped_at) = page(scan, &ids, None, usize::MAX, listed.scan_limit, &count_only).await;
    (total.load(Relaxed), stopped_at.is_some() && !ids(stopped_at).is_empty())
}

async fn page(
    scan: Scan<'_>,
    ids: &(dyn Fn(Option<KeyId>) -> Vec<KeyId> + Sync),
    mut after: Option<KeyId>,
    limit: usize,
    scan_limit: usize,
    select: &Selection<'_>,
) -> (Vec<KeyRecord>, Option<KeyId>) {
    let mut found = Vec::new();
    let (mut scanned, mut cost) = (0, PageCost::default());
    while scanned < scan_limit {
        let ids = ids(after);
        if ids.is_empty() {
            return (found, None);
        }
        for id in ids {
            // Return a cursor only if another key follows the full page.
            if found.len() == limit || cost.is_at_limit() {
                return (found, after);
            }
            scanned += 1;
            after = Some(id);
            found.extend(cost.read(&scan.state(), id, select));
            if scanned % KEYS_PER_TURN == 0 {
                (scan.turn)().await;
            }
        }
    }
    (found, after)
}

/// Returns up to `limit` keys with an alias containing `text`, in alias order, and the next cursor.
async fn search(
    scan: Scan<'_>,
    text: &str,
    after: &str,
    limit: usize,
    listed: &KeyListFilter,
) -> (Vec<KeyRecord>, Option<String>) {
    let (mut found, mut read, mut cost) = (Vec::new(), 0, PageCost::default());
    let mut after = after.to_owned();
    let batch = ALIASES.min(listed.scan_limit);
    for _ in 0..ALIASES_SEARCHED / ALIASES {
        let aliases = scan.state().aliases(listed.instance, &after, batch);
        let is_last = aliases.len() < batch;
        let mut last = None;
        for entry in aliases {
            if contains(entry.name(), text) {
                if found.len() >= limit || read == listed.scan_limit || cost.is_at_limit() {
                    return (
                        found,
                        last.map_or(Some(after), |it: AliasEntry| Some(it.name().to_owned())),
                    );
                }
                read += 1;
                let select = |key: &KeyRecord| {
                    let first = listed_alias(&key.aliases, text)?;
                    (first == entry.name()).then(|| listed.select(&scan.state(), key))?
                };
                found.extend(cost.read(&scan.state(), entry.key(), &select));
                if read % KEYS_PER_TURN == 0 {
                    (scan.turn)().await;
                }
            }
            last = Some(entry);
        }
        after = last.map_or(after, |last| last.name().to_owned());
        if is_last {
            return (found, None);
        }
        (scan.turn)().await;
    }
    (found, Some(after))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::FakeCluster;
    use conclave_core::codec;
    use conclave_core::state::record_store::{MemoryRecords, Records, Table};
    use std::collections::BTreeSet;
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
            text: String::new(),
            labels: BTreeMap::new(),
            scan_limit: LIST_SCANNED,
            only_duplicates: false,
            held: HeldRoles::by(&state, keys[0].created_by, &BTreeSet::new(), now_ms),
            now_ms,
        };
        let scan = Scan { records: &records, turn: &|| Box::pin(async {}) };
        let (found, next) = by_id(scan, KeyOrder::OldestFirst, None, 100, &listed).await;
        assert_eq!((found.len(), next), (2, Some(keys[1].id)));
        let (found, next) = search(scan, "key", "", 100, &listed).await;
        assert_eq!((found.len(), next.as_deref()), (2, Some("key-2")));
    }
}
