//! Keeps recent state digests by log index, so that replicas can be compared at the same index.

use conclave_core::state::digest::StateDigest;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use tokio::sync::watch;

/// Number of most recent digests kept: more than the entries applied while the voters report their digests.
const RECENT_DIGESTS: u64 = 8_192;
/// Beyond the most recent digests, only those at multiples of this index are kept.
const MILESTONE: u64 = 1_000;
/// Number of older milestone digests kept, which bounds the table.
const MILESTONES: u64 = 1_000;

/// Digests of the state after recent log indexes.
#[derive(Debug, Default)]
pub struct StateDigestHistory {
    by_index: Mutex<BTreeMap<u64, StateDigest>>,
    /// The log index at which the leader's digest check differed from this member's digest, if any.
    doubted: watch::Sender<Option<u64>>,
}

impl StateDigestHistory {
    /// Records the digest of the state after log index `index`.
    pub fn note(&self, index: u64, digest: StateDigest) {
        let mut kept = self.by_index.lock();
        kept.insert(index, digest);
        if let Some(old) = index.checked_sub(RECENT_DIGESTS)
            && old % MILESTONE != 0
        {
            kept.remove(&old);
        }
        if let Some(old) = index.checked_sub(MILESTONE * MILESTONES) {
            kept.remove(&old);
        }
    }

    /// Flags a mismatch between the local digest at `index` and the leader's. The voters then decide who is right.
    pub(super) fn compare(&self, index: u64, agreed: StateDigest) {
        if self.at(index).is_some_and(|own| own != agreed) {
            self.doubted.send_replace(Some(index));
        }
    }

    /// Subscribes to the log index of the latest digest mismatch, which must be checked with the voters.
    pub(crate) fn doubted(&self) -> watch::Receiver<Option<u64>> {
        self.doubted.subscribe()
    }

    /// The digest of the state after exactly `index`, if it is still kept.
    pub fn at(&self, index: u64) -> Option<StateDigest> {
        self.by_index.lock().get(&index).copied()
    }
}

/// Formats the fatal error for a member whose state digest differs from the majority's.
pub(crate) fn mismatch(index: u64, own: &str, agreed: &str) -> String {
    format!(
        "DIGEST_MISMATCH: at log index {index} this member's state has digest {own}, but the majority has {agreed}. \
         The other members are unaffected; this member will fetch a new copy of the state from them"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_keeps_the_newest_digests_and_the_milestones() {
        let digests = StateDigestHistory::default();
        for index in 0..20_000 {
            digests.note(index, StateDigest::default());
        }
        let kept = |index| digests.at(index).is_some();
        assert!(
            kept(19_999) && kept(19_999 - RECENT_DIGESTS + 1) && !kept(19_999 - RECENT_DIGESTS)
        );
        assert!(kept(0) && kept(1_000) && kept(3_000) && !kept(1_001));
    }
}
