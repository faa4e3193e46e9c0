//! The round-trip times to the other nodes, measured with the status requests that are sent anyway.

use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// A node's time is the least of this many samples, since load and handshakes only ever add to it.
const SAMPLES: usize = 8;
/// Longer times count as this, so that a slow or malicious peer cannot postpone elections much.
const LONGEST: Duration = Duration::from_millis(400);

#[derive(Default)]
pub(crate) struct RoundTrips(Mutex<BTreeMap<u32, VecDeque<Duration>>>);

impl RoundTrips {
    pub(super) fn add(&self, node_id: u32, time: Duration) {
        let mut all = self.0.lock();
        let samples = all.entry(node_id).or_default();
        samples.truncate(SAMPLES - 1);
        samples.push_front(time.min(LONGEST));
    }

    /// Returns the time to the farthest of these nodes.
    pub(crate) fn longest(&self, node_ids: impl Iterator<Item = u32>) -> Duration {
        let all = self.0.lock();
        node_ids.filter_map(|id| all.get(&id)?.iter().min().copied()).max().unwrap_or_default()
    }
}
