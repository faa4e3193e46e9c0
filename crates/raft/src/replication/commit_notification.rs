//! Delays commit notifications under load so that they piggyback on the next entries, unless a follower is waiting.
//!
//! openraft sends each commit index in a separate request. That doubles the messages and wakes every follower just when
//! the leader has a client to respond to. The delay is safe: a follower's reads wait at the read barrier.

use crate::adapter::types::AppendRequest;
use crate::apply::pause_after;
use futures::{Stream, StreamExt, stream};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Commit notifications are not delayed for this long after a follower's request; covers a forwarded write.
const NO_DELAY_PERIOD: Duration = Duration::from_millis(100);

/// Holds the deadline until which commit notifications are sent to followers without delay.
#[derive(Default)]
pub(crate) struct CommitNotifyWindow(watch::Sender<Option<Instant>>);

impl CommitNotifyWindow {
    /// Suspends the delay: a follower has requested a read index or forwarded a command, and must apply it soon.
    pub(crate) fn is_wanted(&self) {
        self.0.send_replace(Some(Instant::now() + NO_DELAY_PERIOD));
    }

    /// Delays append requests without entries. A later request, whose commit index is no lower, replaces them.
    pub(crate) fn with_entries<S: Stream<Item = AppendRequest> + Send + 'static>(
        &self,
        requests: S,
    ) -> impl Stream<Item = AppendRequest> + Send + use<S> {
        let state = (requests.boxed().fuse(), self.0.subscribe(), None);
        stream::unfold(state, |(mut requests, mut wanted, mut last)| async move {
            let mut request = requests.next().await?;
            if request.entries.is_empty() {
                let now = Instant::now();
                let index = request.leader_commit.map_or(0, |id| id.index);
                let until =
                    last.replace((now, index)).map_or(now, |(then, before): (Instant, u64)| {
                        then + pause_after(index.saturating_sub(before))
                    });
                let may_wait = now < until && *wanted.borrow_and_update() < Some(now);
                let mut waited = std::pin::pin!(sleep_until(until));
                while may_wait && request.entries.is_empty() {
                    tokio::select! {
                        biased;
                        next = requests.next() => match next {
                            Some(next) => request = next,
                            None => break,
                        },
                        _ = wanted.changed() => break,
                        () = &mut waited => break,
                    }
                }
            }
            Some((request, (requests, wanted, last)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::types::{TypeConfig, Vote};
    use openraft::testing::{blank_ent, log_id};

    /// An event on the leader in a test scenario.
    #[derive(Clone, Copy)]
    enum LeaderEvent {
        Commit(u64),
        Entries,
        FollowerRequest,
        End,
    }
    use LeaderEvent::{Commit, End, Entries, FollowerRequest};

    /// Every scenario starts with this commit, which is sent without delay.
    const FIRST: (u64, LeaderEvent) = (0, Commit(1));

    /// Plays events at the given times (ms). Returns each request's send time and the commit index it carried.
    async fn sent(events: &'static [(u64, LeaderEvent)]) -> Vec<(u128, u64)> {
        let (news, begun) = (CommitNotifyWindow::default(), Instant::now());
        let (library, requests) = tokio::sync::mpsc::unbounded_channel();
        let requests = tokio_stream::wrappers::UnboundedReceiverStream::new(requests);
        let sent = news.with_entries(requests);
        let commit = |request: AppendRequest| request.leader_commit.unwrap().index;
        let sent = sent.map(|request| (begun.elapsed().as_millis(), commit(request))).collect();
        let play = async {
            let (library, mut committed) = (library, 0);
            for (at_ms, event) in [FIRST].iter().chain(events).chain(&[(1_000, End)]) {
                tokio::time::sleep_until(begun + Duration::from_millis(*at_ms)).await;
                let mut entries = Vec::new();
                match event {
                    Commit(index) => committed = *index,
                    Entries => entries.push(blank_ent::<TypeConfig>(1, 1, 9)),
                    FollowerRequest => {
                        news.is_wanted();
                        continue;
                    }
                    End => return,
                }
                let vote = Vote::new_committed(1, 1);
                let leader_commit = Some(log_id::<TypeConfig>(1, 1, committed));
                let request = AppendRequest { vote, prev_log_id: None, entries, leader_commit };
                library.send(request).unwrap();
            }
        };
        let (mut sent, ()): (Vec<_>, ()) = tokio::join!(sent, play);
        assert_eq!(sent.remove(0), (0, 1));
        sent
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_goes_with_the_next_entries_unless_somebody_waits() {
        assert_eq!(sent(&[(1, Entries)]).await, [(1, 1)], "entries never wait");
        assert_eq!(sent(&[(1, Commit(2)), (2, Entries)]).await, [(2, 2)], "one request");
        assert_eq!(sent(&[(1, Commit(50)), (6, Commit(60))]).await, [(20, 60)], "no entries come");
        assert_eq!(sent(&[(3, Commit(2))]).await, [(3, 2)], "commits come slowly");
        assert_eq!(
            sent(&[(1, Commit(50)), (2, FollowerRequest)]).await,
            [(2, 50)],
            "a reader waits"
        );
        assert_eq!(
            sent(&[(1, FollowerRequest), (5, Commit(50))]).await,
            [(5, 50)],
            "a command waits"
        );
        assert_eq!(sent(&[(1, Commit(50)), (2, End)]).await, [(2, 50)], "the stream ends");
        let later = sent(&[(1, FollowerRequest), (200, Commit(2)), (201, Commit(50))]).await;
        assert_eq!(later, [(200, 2), (220, 50)], "the question was long ago");
    }
}
