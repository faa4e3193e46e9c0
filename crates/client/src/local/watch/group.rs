//! Divides the uses into groups, and keeps a stream open for each, from node to node.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::watch::{Receiver, Sender, channel};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::stream::{Failure, SILENCE, WatchStream, end_all, fill};
use crate::client::{Client, ClientState};
use crate::local::cache::watched_use::{Ending, WatchedUse};

/// After a round over all nodes has failed, a stream gets this many times [`SILENCE`] to open.
const MAX_PATIENCE: u32 = 2;
const REOPEN_PAUSE: Duration = Duration::from_millis(50);
const ROUND_PAUSE: Duration = Duration::from_millis(250);

type Uses = Vec<Arc<WatchedUse>>;

#[derive(Default)]
pub(super) struct Groups(Vec<Group>);

struct Group {
    /// The task is told only of additions, because an ended use is not worth a new stream.
    uses: Sender<Uses>,
    task: JoinHandle<()>,
}

impl Groups {
    /// Removes the uses that have ended, and adds the `waiting` ones.
    pub(super) fn update(
        &mut self,
        mut waiting: Uses,
        client: &Client,
        parent: &Weak<ClientState>,
    ) {
        for group in &self.0 {
            group.uses.send_if_modified(|uses| {
                uses.retain(|watched| watched.ending().is_none());
                !waiting.is_empty() && fill(uses, &mut waiting)
            });
        }
        self.0.retain(|group| !group.uses.borrow().is_empty());

        while !waiting.is_empty() {
            let mut uses = Vec::new();
            fill(&mut uses, &mut waiting);
            let (sender, receiver) = channel(uses);
            let task = tokio::spawn(keep_watching(client.clone(), parent.clone(), receiver));
            self.0.push(Group { uses: sender, task });
        }
    }

    /// Closes the streams, and returns their uses.
    pub(super) fn close_all(&mut self) -> Uses {
        self.0.drain(..).flat_map(|group| group.uses.send_replace(Vec::new())).collect()
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Ends only if `parent` has other credentials, with which the watcher then opens all streams again.
async fn keep_watching(client: Client, parent: Weak<ClientState>, mut group: Receiver<Uses>) {
    let nodes = &client.inner.nodes;
    let mut place = client.order().next().unwrap_or(0);
    let mut failures = Vec::new();
    let mut failed_rounds = 0;
    let mut patience = 1;

    loop {
        let mut uses = group.borrow_and_update().clone();
        uses.retain(|watched| watched.ending().is_none());
        if uses.is_empty() {
            sleep(REOPEN_PAUSE).await;
            continue;
        }

        let opening = WatchStream::open(&client, &nodes[place], failed_rounds, &uses);
        let outcome = match timeout(SILENCE * patience, opening).await {
            Ok(Ok(stream)) => {
                failures.clear();
                patience = 1;
                client.prefer(place);
                follow(stream, &group).await
            }
            Ok(Err(failure)) => Err(failure),
            Err(_) => Err(Failure::Unavailable),
        };
        let Err(failure) = outcome else {
            sleep(REOPEN_PAUSE).await;
            continue;
        };

        match failure {
            Failure::Refused | Failure::Handshake if renew_credentials(&client, &parent) => return,
            Failure::Unavailable => client.replace_connection(place).await,
            _ => nodes[place].forget(),
        }
        place = (place + 1) % nodes.len();
        failures.push(failure);

        if failure == Failure::Refused || failures.len() == nodes.len() {
            // A client that reaches the cluster keeps no key that it cannot watch.
            if failure == Failure::Refused || failures.contains(&Failure::Limited) {
                end_all(&uses, Ending::Dropped);
            }
            failures.clear();
            failed_rounds += 1;
            patience = MAX_PATIENCE;
            sleep(ROUND_PAUSE).await;
        }
    }
}

/// Applies the checks of a stream until it ends, or until it lacks a new use.
async fn follow(mut stream: WatchStream<'_>, group: &Receiver<Uses>) -> Result<(), Failure> {
    // Waiting for the second check limits how often a client opens streams.
    if stream.apply_next().await? {
        while stream.apply_next().await? && matches!(group.has_changed(), Ok(false)) {}
    }
    Ok(())
}

fn renew_credentials(client: &Client, parent: &Weak<ClientState>) -> bool {
    let failed = client.inner.caller.credentials.current();
    parent.upgrade().is_some_and(|parent| parent.caller.credentials.renew(&failed))
}
