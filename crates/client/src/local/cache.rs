//! The branch keys of a client, and until when each may be used.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard, Weak};

use conclave_proto::v1;
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::Mutex;

use super::branch_key::BranchKey;
use crate::error::Error;
use crate::error_reason::Reason;
use crate::transport::credentials::{CredentialStore, Credentials};

const MAX_KEYS: usize = 10_000;
/// All uses must fit into one `WatchKeys` request.
const MAX_USES: usize = 1_000;
const MAX_ASSOCIATED_BYTES: usize = 256 * 1_024;
/// After this time a branch key is fetched again, so that the audit log and the usage counts show it every day.
const LIFETIME_MS: u64 = 24 * 3_600_000;

/// Reads a monotonic clock that, unlike `Instant`, also runs while the machine is suspended.
pub(super) fn now_ms() -> u64 {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    let now = clock_gettime(ClockId::Boottime);
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec.unsigned_abs() * 1_000 + now.tv_nsec as u64 / 1_000_000
}

/// Joins the parts that identify a cached key, without ambiguity.
pub(super) fn name_of(parts: [&[u8]; 4]) -> Vec<u8> {
    let mut name =
        Vec::with_capacity(parts.iter().map(|part| part.len() + size_of::<usize>()).sum());
    for part in parts {
        name.extend_from_slice(&part.len().to_le_bytes());
        name.extend_from_slice(part);
    }
    name
}

/// A use that the cluster confirms or withdraws, for all branch keys that share it.
pub(super) struct WatchedUse {
    pub(super) item: v1::CachedUse,
    created_ms: u64,
    expires_ms: AtomicU64,
    used_ms: AtomicU64,
}

pub(super) struct FetchedKey {
    pub(super) key: Arc<BranchKey>,
    pub(super) item: v1::CachedUse,
    pub(super) credentials: Arc<Credentials>,
    pub(super) asked_ms: u64,
    pub(super) max_cache_age_s: u32,
}

struct Entry {
    key: Arc<BranchKey>,
    watched: Arc<WatchedUse>,
    used_ms: AtomicU64,
}

pub(crate) struct BranchKeyCache {
    process: u32,
    state: RwLock<CacheState>,
}

#[derive(Default)]
struct CacheState {
    keys: HashMap<Vec<u8>, Entry>,
    uses: Vec<Arc<WatchedUse>>,
    /// The credentials with which all keys were fetched.
    credentials: Option<Arc<Credentials>>,
    fetches: HashMap<Vec<u8>, Weak<Mutex<()>>>,
    has_watcher: bool,
    has_unwatched_uses: bool,
}

impl Default for BranchKeyCache {
    fn default() -> Self {
        Self { process: std::process::id(), state: RwLock::default() }
    }
}

impl BranchKeyCache {
    pub(super) fn get(
        &self,
        name: &[u8],
        credentials: &CredentialStore,
    ) -> Result<Option<Arc<BranchKey>>, Error> {
        // A child has no watcher, and may have inherited a held lock.
        if self.process != std::process::id() {
            let message = "this client was created before the process forked";
            return Err(Error::new(
                Reason::InvalidArgument,
                message,
                "use client.detached() in a new runtime",
            ));
        }
        let (state, now_ms) = (self.state.read().unwrap_or_else(PoisonError::into_inner), now_ms());
        let is_own = state.credentials.as_ref().is_some_and(|it| credentials.is_current(it));
        let entry = state
            .keys
            .get(name)
            .filter(|it| is_own && now_ms < it.watched.expires_ms.load(Relaxed));
        Ok(entry.map(|entry| {
            entry.used_ms.store(now_ms, Relaxed);
            entry.watched.used_ms.store(now_ms, Relaxed);
            entry.key.clone()
        }))
    }

    /// Returns the lock with which concurrent misses of one name make one call.
    pub(super) fn fetch_lock(&self, name: &[u8]) -> Arc<Mutex<()>> {
        let fetches = &mut self.state().fetches;
        fetches.retain(|_, lock| lock.strong_count() > 0);
        let lock = fetches.get(name).and_then(Weak::upgrade).unwrap_or_default();
        fetches.insert(name.to_vec(), Arc::downgrade(&lock));
        lock
    }

    /// Caches a key, unless there is no watcher and `start_watcher` fails.
    pub(super) fn insert(
        &self,
        name: Vec<u8>,
        fetched: FetchedKey,
        start_watcher: impl FnOnce() -> std::io::Result<()>,
    ) {
        let FetchedKey { key, item, credentials, asked_ms, max_cache_age_s } = fetched;
        let mut state = self.state();
        state.has_watcher = state.has_watcher || start_watcher().is_ok();
        if !state.has_watcher {
            return;
        }
        if state
            .credentials
            .replace(credentials.clone())
            .is_some_and(|it| !Arc::ptr_eq(&it, &credentials))
        {
            state.uses.clear();
            state.keys.clear();
        }
        state.remove_expired();
        let watched = match state.uses.iter().find(|it| it.item == item) {
            Some(known) => known.clone(),
            None => {
                let expires_ms = (asked_ms + 1_000 * u64::from(max_cache_age_s)).into();
                state.add_use(WatchedUse {
                    item,
                    created_ms: asked_ms,
                    expires_ms,
                    used_ms: asked_ms.into(),
                })
            }
        };
        if state.keys.len() >= MAX_KEYS {
            let oldest = state
                .keys
                .iter()
                .min_by_key(|(_, it)| it.used_ms.load(Relaxed))
                .map(|(name, _)| name.clone());
            state.keys.remove(&oldest.unwrap_or_default());
        }
        state.keys.insert(name, Entry { key, watched, used_ms: asked_ms.into() });
    }

    /// Returns what the next stream must watch. After `None`, the watcher must end.
    pub(super) fn uses_to_watch(&self) -> Option<(Vec<Arc<WatchedUse>>, Arc<Credentials>)> {
        let mut state = self.state();
        state.remove_expired();
        (state.has_watcher, state.has_unwatched_uses) = (!state.uses.is_empty(), false);
        state.has_watcher.then(|| state.uses.clone()).zip(state.credentials.clone())
    }

    /// Applies a check that began at `checked_ms`. A use without an age is withdrawn. Returns whether `uses` lacks a new one.
    pub(super) fn confirm(
        &self,
        uses: &[Arc<WatchedUse>],
        checked_ms: u64,
        ages_s: &[u32],
    ) -> bool {
        let mut state = self.state();
        for (place, watched) in uses.iter().enumerate() {
            let age_s = ages_s
                .get(place)
                .filter(|age_s| **age_s > 0 && checked_ms < watched.created_ms + LIFETIME_MS);
            watched
                .expires_ms
                .store(age_s.map_or(0, |age_s| checked_ms + 1_000 * u64::from(*age_s)), Relaxed);
        }
        state.remove_expired();
        state.has_unwatched_uses
    }

    fn state(&self) -> RwLockWriteGuard<'_, CacheState> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CacheState {
    fn add_use(&mut self, new: WatchedUse) -> Arc<WatchedUse> {
        let bytes = |it: &WatchedUse| it.item.associated_data.len();
        while (self.uses.len() >= MAX_USES
            || self.uses.iter().map(|it| bytes(it)).sum::<usize>() + bytes(&new)
                > MAX_ASSOCIATED_BYTES)
            && let Some(oldest) = self.uses.iter().min_by_key(|it| it.used_ms.load(Relaxed))
        {
            oldest.expires_ms.store(0, Relaxed);
            self.remove_expired();
        }
        let new = Arc::new(new);
        self.uses.push(new.clone());
        self.has_unwatched_uses = true;
        new
    }

    fn remove_expired(&mut self) {
        let (before, now_ms) = (self.uses.len(), now_ms());
        self.uses.retain(|it| now_ms < it.expires_ms.load(Relaxed));
        if self.uses.len() < before {
            self.keys.retain(|_, it| now_ms < it.watched.expires_ms.load(Relaxed));
        }
    }
}
