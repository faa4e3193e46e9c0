//! Pending trims: versions that are no longer available, and the dates at which they will be erased.

use super::model::KeyRecord;
use minicbor::{Decode, Encode};

/// Maximum pending trims, which are part of the key's record. A further one takes over the newest, and so postpones it.
const MAX_PENDING_TRIMS: usize = 1_000;

/// A trim whose versions are not erased yet, so that it can still be cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PendingTrim {
    /// The oldest version that the trim keeps.
    #[n(0)]
    pub below: u32,
    /// When the older versions will be erased, in milliseconds since the Unix epoch.
    #[n(1)]
    pub erases_at_ms: u64,
}

impl KeyRecord {
    /// The pending trims, the next one first. A trim that was requested before
    /// [`crate::feature_levels::DATED_TRIMS`] has no date of its own, and follows the key's deletion policy.
    pub fn pending_trims(&self) -> Vec<PendingTrim> {
        self.trims.clone().unwrap_or_else(|| self.undated_trim().into_iter().collect())
    }

    /// When the next trimmed versions will be erased.
    pub fn trim_due_ms(&self) -> Option<u64> {
        self.next_trim().map(|trim| trim.erases_at_ms)
    }

    pub(super) fn next_trim(&self) -> Option<PendingTrim> {
        self.trims.iter().flatten().next().copied().or_else(|| self.undated_trim())
    }

    fn undated_trim(&self) -> Option<PendingTrim> {
        let settings = self.transit?;
        let erases_at_ms = self.restorable_until_ms(settings.trimmed_at_ms?);
        Some(PendingTrim { below: settings.min_available_version, erases_at_ms })
    }

    /// Fixes the date of an undated trim, so that no change of the deletion policy moves it.
    pub(crate) fn fix_trim_date(&mut self) {
        if self.undated_trim().is_some() {
            self.set_trims(self.pending_trims());
        }
    }

    /// Makes `version` the oldest available one. Raising it adds a trim that erases as late as a deletion at `now_ms`
    /// would, and never before an earlier trim. Lowering it cancels the trims of `version` and newer ones.
    pub(crate) fn trim_below(&mut self, version: u32, now_ms: u64) {
        let (mut trims, mut covered) = (Vec::new(), self.transit().erased_below.max(1));
        let new = PendingTrim { below: version, erases_at_ms: self.restorable_until_ms(now_ms) };
        let mut earliest_ms = 0;
        for trim in self.pending_trims().into_iter().chain([new]) {
            let (below, erases_at_ms) =
                (trim.below.min(version), trim.erases_at_ms.max(earliest_ms));
            if below > covered {
                trims.truncate(MAX_PENDING_TRIMS - 1);
                trims.push(PendingTrim { below, erases_at_ms });
                (covered, earliest_ms) = (below, erases_at_ms);
            }
        }
        self.set_trims(trims);
        self.transit.get_or_insert_default().min_available_version = version;
    }

    /// Brings back the trimmed versions that are not erased yet.
    pub(crate) fn cancel_trims(&mut self) {
        self.set_trims(Vec::new());
    }

    /// Notes that the versions below `version` are erased, so that they do not count against the limit. Only a restore
    /// erases the primary version. Its number stays in use, because every key has a record of that version.
    pub(crate) fn erase_below(&mut self, version: u32) {
        let mut trims = self.trims.take().unwrap_or_default();
        trims.retain(|trim| trim.below > version);
        self.transit.get_or_insert_default().erased_below = version;
        self.set_trims(trims);
        let mut last = version.min(self.primary_version) - 1;
        if last == 0 {
            return;
        }
        let mut ranges = self.skipped_versions.take().unwrap_or_default();
        ranges.retain(|(first, end)| {
            let is_joined = *first <= last + 1;
            last = if is_joined { last.max(*end) } else { last };
            !is_joined
        });
        ranges.insert(0, (1, last));
        self.skipped_versions = Some(ranges);
        self.resume_rotation();
    }

    fn set_trims(&mut self, trims: Vec<PendingTrim>) {
        let settings = self.transit.get_or_insert_default();
        settings.min_available_version = trims.last().map_or(settings.erased_below, |it| it.below);
        settings.trimmed_at_ms = None;
        self.trims = Some(trims).filter(|trims| !trims.is_empty());
    }
}
