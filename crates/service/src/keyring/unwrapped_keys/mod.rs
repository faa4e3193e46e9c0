//! The keyring: a cache of unwrapped key versions on an unsealed node. It makes no access decisions; every lookup
//! requires a [`UsePermit`].

use super::evicting_map::EvictingMap;
use super::record_cache::RecordCacheKey;
use super::seal_state::SealGeneration;
use crate::limits::SHARDS;
use conclave_core::ids::KeyId;
use conclave_core::keys::use_permit::UsePermit;
use conclave_core::mutants::Mutant;
use conclave_crypto::algorithm::LoadedKey;
use parking_lot::RwLock;
use std::sync::Arc;

/// A cache of unwrapped key versions. Each entry carries the log index at which its version last changed and the seal
/// generation under which it was unwrapped.
pub struct UnwrappedKeys {
    generation: Arc<SealGeneration>,
    shards: Vec<RwLock<UnwrappedKeyShard>>,
    versions_per_shard: usize,
}

#[derive(Default)]
struct UnwrappedKeyShard {
    /// The versions of each key, in ascending order.
    keys: EvictingMap<KeyId, Vec<UnwrappedKeyVersion>>,
    /// The number of versions in `keys`.
    versions: usize,
    /// The highest log index at which an entry was evicted from this shard.
    evicted_at: u64,
}

impl UnwrappedKeyShard {
    fn clear(&mut self) {
        self.keys = EvictingMap::default();
        self.versions = 0;
    }
}

struct UnwrappedKeyVersion {
    version: u32,
    changed_at: u64,
    seal_generation: u64,
    key: Arc<LoadedKey>,
}

impl UnwrappedKeys {
    pub(crate) fn new(generation: Arc<SealGeneration>, capacity: usize) -> Self {
        Self {
            generation,
            shards: (0..SHARDS).map(|_| RwLock::default()).collect(),
            versions_per_shard: capacity.div_ceil(SHARDS),
        }
    }

    /// Runs `work` with the permitted key version, or returns `work` as the error on a cache miss. `work` runs under
    /// the shard lock, so only a slow operation that has cloned a key still uses it once its eviction returns.
    pub(crate) fn with<R, W: FnOnce(&Arc<LoadedKey>) -> R>(
        &self,
        permit: &UsePermit,
        seal_generation: u64,
        work: W,
    ) -> Result<R, W> {
        let shard = self.shard(permit.key()).read();
        match shard
            .keys
            .get(&permit.key())
            .and_then(|versions| versions.get(place_of(permit, versions).ok()?))
        {
            Some(found)
                if found.changed_at == permit.changed_at()
                    && found.seal_generation == seal_generation =>
            {
                Ok(work(&found.key))
            }
            _ => Err(work),
        }
    }

    /// Caches a key version that was unwrapped under a permit from the view at `as_of`. Returns false and wipes the key
    /// if the shard has had an eviction since that index, or if the seal generation has changed.
    pub(crate) fn insert(
        &self,
        permit: &UsePermit,
        as_of: u64,
        seal_generation: u64,
        key: Arc<LoadedKey>,
    ) -> bool {
        let mut shard = self.shard(permit.key()).write();
        // Check both under the lock, so that a concurrent eviction or seal is either seen here or removes the key.
        let evicted = shard.evicted_at > as_of && !Mutant::InsertAfterEvict.active();
        if evicted || self.generation.now() != seal_generation {
            return false;
        }
        let unwrapped = UnwrappedKeyVersion {
            version: permit.version(),
            changed_at: permit.changed_at(),
            seal_generation,
            key,
        };
        let mut versions =
            shard.keys.remove(&permit.key()).unwrap_or_else(|| Vec::with_capacity(1));
        match place_of(permit, &versions) {
            Ok(place) => versions[place] = unwrapped,
            Err(place) => {
                versions.insert(place, unwrapped);
                shard.versions += 1;
            }
        }
        // A key with very many versions may exceed the shard's share, so that it does not evict all others.
        while shard.versions > self.versions_per_shard.max(2 * versions.len())
            && let Some(evicted) = shard.keys.evict()
        {
            shard.versions -= evicted.len();
        }
        shard.keys.insert(permit.key(), versions);
        true
    }

    /// Evicts all versions of `key`, because the log entry at `index` changed the key or one of its versions.
    pub(crate) fn evict(&self, key: KeyId, index: u64) {
        let mut shard = self.shard(key).write();
        let evicted = shard.keys.remove(&key).map_or(0, |versions| versions.len());
        shard.versions -= evicted;
        shard.evicted_at = shard.evicted_at.max(index);
    }

    /// Wipes all cached keys, because a snapshot was installed or the node was sealed at `index`. When sealing, raise
    /// the seal generation before calling this.
    pub(crate) fn clear(&self, index: u64) {
        for shard in &self.shards {
            let mut shard = shard.write();
            shard.clear();
            shard.evicted_at = shard.evicted_at.max(index);
        }
    }

    /// Returns the number of cached key versions.
    #[cfg(any(test, debug_assertions, feature = "testing"))]
    pub fn len(&self) -> usize {
        self.shards.iter().map(|shard| shard.read().versions).sum()
    }

    fn shard(&self, key: KeyId) -> &RwLock<UnwrappedKeyShard> {
        &self.shards[key.spread() % SHARDS]
    }
}

fn place_of(permit: &UsePermit, versions: &[UnwrappedKeyVersion]) -> Result<usize, usize> {
    versions.binary_search_by_key(&permit.version(), |it| it.version)
}

#[cfg(test)]
mod tests;
