//! When a new key version has reached every client cache, and which version indexes new rows until then.
//!
//! A client that is cut off keeps its versions until its cache age ends, and cannot find a row that is indexed under a newer
//! one. Clients count real time, so all stored times here are [unscaled](EntryTime::unscaled_ms).

use super::model::KeyRecord;
use crate::limits::{CACHE_MARGIN_MS, PENDING_ROLLOUTS};
use crate::mutants::Mutant;
use crate::time::EntryTime;
use minicbor::{Decode, Encode};
use std::borrow::Cow;

/// The versions of a key that some client caches may still lack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Rollout {
    /// When the caches expire that were confirmed before the last rotation or change of the cache age.
    #[n(0)]
    caches_expire_at_ms: u64,
    /// In ascending order of versions and times.
    #[n(1)]
    pending: Vec<PendingVersions>,
}

/// The versions from `first` up to those of the next entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct PendingVersions {
    #[n(0)]
    first: u32,
    /// When the last cache expires that lacks one of them.
    #[n(1)]
    known_at_ms: u64,
}

impl KeyRecord {
    /// Returns the time until no client can still lack `version`, from when writers may index under it. It is 0 once that
    /// holds, and is never shorter for a newer version.
    pub fn known_to_all_in_ms(&self, version: u32, now: EntryTime) -> u64 {
        if Mutant::IndexesAtOnce.active() {
            return 0;
        }

        self.rollout_at(now).known_at_ms(version).saturating_sub(now.unscaled_ms)
    }

    /// Returns the time until no client writes a message or an index value under a version below `version`, which must be
    /// usable. It is 0 once that holds.
    pub fn written_by_all_in_ms(&self, version: u32, now: EntryTime) -> u64 {
        match self.rollout_at(now).known_at_ms(version) {
            0 => 0,
            known_at_ms => switched_at_ms(known_at_ms).saturating_sub(now.unscaled_ms),
        }
    }

    /// Returns the version under which writers index new rows: the newest of `usable` that all clients have, or else the oldest.
    pub fn index_version(&self, usable: &[u32], now: EntryTime) -> Option<u32> {
        let known = usable.iter().filter(|version| self.known_to_all_in_ms(**version, now) == 0);

        known.max().or(usable.iter().min()).copied()
    }

    /// Records a rotation or a new cache age, if that is how the key differs from `before`.
    pub(super) fn track_rollout(&mut self, before: &Self, now: EntryTime) {
        let is_rotated = self.primary_version > before.primary_version;
        let has_new_age = self.cache_age_ms() != before.cache_age_ms();
        if !self.has_allowed_local_encryption() || !(is_rotated || has_new_age) {
            return;
        }

        let mut rollout = before.rollout_at(now).into_owned();
        rollout.pending.retain(|versions| switched_at_ms(versions.known_at_ms) > now.unscaled_ms);

        if let Some(lifetime_ms) = before.cache_lifetime_ms() {
            // Cluster time runs at double speed until it has caught up with the wall clocks.
            let gained_ms = now.ahead_ms.unwrap_or(0).min(lifetime_ms);
            let expire_at_ms = now.unscaled_ms.saturating_add(lifetime_ms + gained_ms);
            rollout.caches_expire_at_ms = rollout.caches_expire_at_ms.max(expire_at_ms);
        }
        if is_rotated && rollout.caches_expire_at_ms > 0 {
            // This includes skipped numbers, because a lost version can be imported again.
            rollout.add_versions_from(before.primary_version + 1);
        }

        self.rollout = Some(Box::new(rollout));
    }

    /// Returns the stored rollout. For a key that an earlier release has rotated, it follows from the date of that rotation.
    fn rollout_at(&self, now: EntryTime) -> Cow<'_, Rollout> {
        if let Some(rollout) = self.rollout.as_deref() {
            return Cow::Borrowed(rollout);
        }

        let mut rollout = Rollout::default();
        if let Some((rotated_at_ms, lifetime_ms)) = self.rotated_at_ms.zip(self.cache_lifetime_ms())
        {
            let passed_ms = now.at_ms.saturating_sub(rotated_at_ms) / u64::from(now.rate.max(1));
            rollout.caches_expire_at_ms =
                now.unscaled_ms.saturating_sub(passed_ms).saturating_add(lifetime_ms);
            rollout.add_versions_from(self.primary_version);
        }

        Cow::Owned(rollout)
    }

    /// For how long a cache can outlast a change of the key, if the client's clock is up to 0.1% slow.
    fn cache_lifetime_ms(&self) -> Option<u64> {
        let age_ms = self.cache_age_ms();

        (age_ms > 0).then_some(age_ms + age_ms / 1_000 + CACHE_MARGIN_MS)
    }

    fn cache_age_ms(&self) -> u64 {
        1_000 * u64::from(self.max_cache_age_s.unwrap_or(0))
    }
}

impl Rollout {
    fn known_at_ms(&self, version: u32) -> u64 {
        let entry = self.pending.iter().rfind(|versions| versions.first <= version);

        entry.map_or(0, |versions| versions.known_at_ms)
    }

    /// Adds an entry. If the list is full, the newest entry takes the versions and is postponed.
    fn add_versions_from(&mut self, first: u32) {
        let known_at_ms = self.caches_expire_at_ms;

        match self.pending.get_mut(PENDING_ROLLOUTS - 1) {
            Some(newest) => newest.known_at_ms = known_at_ms,
            None => self.pending.push(PendingVersions { first, known_at_ms }),
        }
    }
}

/// A client counts from the arrival of a response, so it switches a little late.
fn switched_at_ms(known_at_ms: u64) -> u64 {
    known_at_ms.saturating_add(CACHE_MARGIN_MS)
}
