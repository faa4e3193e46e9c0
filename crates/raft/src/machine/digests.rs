//! The state digests of the recent past, so that replicas can be compared at equal indexes.

use conclave_core::digest::StateDigest;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use tokio::sync::watch;

/// How many of the newest digests are kept: more than are applied while the voters tell theirs.
const NEWEST: u64 = 8_192;
/// Every so many-th digest is kept beyond that.
const MILESTONE: u64 = 1_000;
/// Milestones kept, so that the table is bounded.
const MILESTONES: u64 = 1_000;

/// Digests of the state after recent log indexes.
#[derive(Debug, Default)]
pub struct Digests {
    by_index: Mutex<BTreeMap<u64, StateDigest>>,
    /// After which index the leader says that the voters have another state.
    doubted: watch::Sender<Option<u64>>,
}

impl Digests {
    /// Notes the digest of the state after `index`.
    pub fn note(&self, index: u64, digest: StateDigest) {
        let mut kept = self.by_index.lock();
        kept.insert(index, digest);
        if let Some(old) = index.checked_sub(NEWEST)
            && old % MILESTONE != 0
        {
            kept.remove(&old);
        }
        if let Some(old) = index.checked_sub(MILESTONE * MILESTONES) {
            kept.remove(&old);
        }
    }

    /// Compares the state after `index` with what the leader says of it. Whether that is so is for the voters to say.
    pub(super) fn compare(&self, index: u64, agreed: StateDigest) {
        if self.at(index).is_some_and(|own| own != agreed) {
            self.doubted.send_replace(Some(index));
        }
    }

    /// After which index the voters have to be asked.
    pub(crate) fn doubted(&self) -> watch::Receiver<Option<u64>> {
        self.doubted.subscribe()
    }

    /// The digest of the state after exactly `index`, if it is still kept.
    pub fn at(&self, index: u64) -> Option<StateDigest> {
        self.by_index.lock().get(&index).copied()
    }
}

/// What a member says that differs from the others.
pub(crate) fn mismatch(index: u64, own: &str, agreed: &str) -> String {
    format!(
        "DIGEST_MISMATCH: after log index {index} the state of this member has digest {own}, that of \
         the majority {agreed}. The others go on; this member gets a new state from them"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_newest_and_the_milestones() {
        let digests = Digests::default();
        for index in 0..20_000 {
            digests.note(index, StateDigest::default());
        }
        let kept = |index| digests.at(index).is_some();
        assert!(kept(19_999) && kept(19_999 - NEWEST + 1) && !kept(19_999 - NEWEST));
        assert!(kept(0) && kept(1_000) && kept(3_000) && !kept(1_001));
    }
}
