//! Throttles replication to a member that is far behind while the cluster is serving writes.
//!
//! At full speed, reading and sending old entries keeps the leader busy, and the member saturates a core and the disk
//! of its machine. Requests then take five times as long. There is no throttling while nothing is being committed,
//! because the cluster is idle or needs this member for its quorum.

use crate::adapter::types::{AppendRequest, last_of};
use crate::config::MAX_ENTRIES_IN_FLIGHT;
use futures::{Stream, StreamExt, stream};
use std::time::Duration;
use tokio::time::Instant;

/// Target time to reduce the lag by one entry: 4,000 per second, or the whole retained log in about a minute.
const CATCH_UP_TIME_PER_ENTRY: Duration = Duration::from_micros(250);
/// Pause allowed per newly committed entry, so that there is almost no throttling under light load.
const PAUSE_PER_COMMIT: Duration = Duration::from_millis(3);
/// Maximum pause between requests, which bounds the stall if the member becomes necessary for a quorum.
const MAX_CATCH_UP_PAUSE: Duration = Duration::from_millis(100);

/// Inserts pauses between the append requests to a member that is far behind.
pub(crate) fn throttle_catch_up(
    requests: impl Stream<Item = AppendRequest> + Send + 'static,
) -> impl Stream<Item = AppendRequest> + Send + 'static {
    let state = (requests.boxed(), CatchUpProgress::default(), Duration::ZERO);
    stream::unfold(state, |(mut requests, mut progress, pause)| async move {
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        let request = requests.next().await?;
        let pause = progress.pause_after(&request);
        Some((request, (requests, progress, pause)))
    })
}

#[derive(Default)]
struct CatchUpProgress {
    /// The commit index of the last request.
    committed: u64,
    /// When the member began to catch up, and its lag in entries at that time.
    begun: Option<(Instant, u64)>,
}

impl CatchUpProgress {
    fn pause_after(&mut self, request: &AppendRequest) -> Duration {
        let committed = request.leader_commit.map_or(0, |id| id.index);
        let commits = committed.saturating_sub(std::mem::replace(&mut self.committed, committed));
        let behind = committed.saturating_sub(last_of(request).map_or(0, |id| id.index));
        if behind <= MAX_ENTRIES_IN_FLIGHT as u64 {
            self.begun = None;
            return Duration::ZERO;
        }
        let (begun, at_first) = *self.begun.get_or_insert((Instant::now(), behind));
        let times = |each: Duration, count| each * u32::try_from(count).unwrap_or(u32::MAX);
        let early = times(CATCH_UP_TIME_PER_ENTRY, at_first.saturating_sub(behind))
            .saturating_sub(begun.elapsed());
        early.min(times(PAUSE_PER_COMMIT, commits)).min(MAX_CATCH_UP_PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::types::{TypeConfig, Vote};
    use openraft::testing::{blank_ent, log_id};

    /// Returns the seconds needed to close a lag of 100,000 entries at this commit rate, receiving 50,000 per second.
    async fn seconds_to_catch_up(commits_per_s: u64) -> u64 {
        let begun = Instant::now();
        let requests = stream::unfold(0, move |sent: u64| async move {
            tokio::time::sleep(Duration::from_millis(5)).await;
            let committed = 100_000 + commits_per_s * begun.elapsed().as_millis() as u64 / 1_000;
            let entries = (sent..sent + 250).map(|at| blank_ent::<TypeConfig>(1, 1, at)).collect();
            let leader_commit = Some(log_id::<TypeConfig>(1, 1, committed));
            let vote = Vote::new_committed(1, 1);
            let request = AppendRequest { vote, prev_log_id: None, entries, leader_commit };
            (sent < committed).then_some((request, sent + 250))
        });
        throttle_catch_up(requests).count().await;
        begun.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_gains_slowly_under_load_and_always_catches_up() {
        for (commits_per_s, seconds) in [(0, 2..3), (50, 2..4), (3_000, 24..26), (30_000, 24..26)] {
            let took = seconds_to_catch_up(commits_per_s).await;
            assert!(seconds.contains(&took), "{commits_per_s} commits a second: {took} s");
        }
    }
}
