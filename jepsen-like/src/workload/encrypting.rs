//! A workload that keeps encrypting on every node and tolerates node failures.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::future::try_join_all;

use super::block_on;
use crate::failure::{Failure, Result};
use crate::history::Outcome;
use crate::sdk::{ClusterConnector, NodeSession};

const CLIENTS_PER_NODE: usize = 4;
const TIMEOUT: Duration = Duration::from_secs(5);
/// Delay between two calls of one client.
const PAUSE: Duration = Duration::from_millis(5);

/// A background encrypt workload, with counters of its results so far.
#[derive(Default)]
pub struct EncryptWorkload {
    done: AtomicU64,
    at_limit: Mutex<BTreeSet<u32>>,
    is_over: AtomicBool,
}

impl EncryptWorkload {
    /// Runs `work` while clients encrypt with `key` on every node in the background.
    pub fn beside<T>(
        &self,
        access: &ClusterConnector,
        key: &str,
        work: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        let sessions = access.sessions(TIMEOUT)?;
        let clients = sessions.iter().cycle().take(sessions.len() * CLIENTS_PER_NODE);
        std::thread::scope(|scope| {
            let load =
                scope.spawn(|| block_on(try_join_all(clients.map(|it| self.encrypt(it, key)))));
            let result = work();
            self.is_over.store(true, Ordering::Relaxed);
            load.join().map_err(|_| Failure::harness("a client panicked"))??;
            result
        })
    }

    /// How many calls have succeeded.
    pub fn done(&self) -> u64 {
        self.done.load(Ordering::Relaxed)
    }

    /// Returns the number of nodes that have reported that the key's usage limit is reached.
    pub fn nodes_at_limit(&self) -> usize {
        self.at_limit.lock().len()
    }

    async fn encrypt(&self, session: &NodeSession, key: &str) -> Result<()> {
        while !self.is_over.load(Ordering::Relaxed) {
            match session.encrypt(key, b"data").await.0 {
                Outcome::Used => drop(self.done.fetch_add(1, Ordering::Relaxed)),
                Outcome::Refused(reason) if reason == "USAGE_LIMIT" => {
                    self.at_limit.lock().insert(session.node);
                }
                Outcome::Refused(reason) => return Err(Failure::violation(reason)),
                _ => {}
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }
}
