//! A client with failover that changes one key continuously, to measure how long a fault stalls writes.

use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use conclave_client::v1::{CreateKeyRequest, KeyRequest};
use conclave_client::{Client, Reason};
use uuid::Uuid;

use super::block_on;
use crate::failure::{Failure, Result};
use crate::sdk::ClusterConnector;
use crate::wait::wait_until;

/// Timeout of each call, including retries on other nodes.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Backoff after a call that failed because the cluster was unavailable.
const PAUSE: Duration = Duration::from_millis(10);

/// A client on its own thread that toggles a key continuously and records when each change succeeds.
pub struct ContinuousWriter {
    answers: Arc<Mutex<Vec<Instant>>>,
    going: Arc<AtomicBool>,
    thread: JoinHandle<Result<()>>,
}

impl ContinuousWriter {
    /// Creates a key and starts disabling and enabling it in a loop.
    pub fn start(access: &ClusterConnector, alias: &str) -> Result<ContinuousWriter> {
        let (client, alias) = (access.client(TIMEOUT)?, alias.to_owned());
        let (answers, going) = (Arc::default(), Arc::new(AtomicBool::new(true)));
        let (noted, goes_on) = (Arc::clone(&answers), going.clone());
        let work = move || block_on(change(&client, &alias, &noted, &goes_on));
        let thread = std::thread::Builder::new().name("steady".to_owned()).spawn(work)?;
        let steady = ContinuousWriter { answers, going, thread };
        steady.wait_for_more(TIMEOUT)?;
        Ok(steady)
    }

    /// Waits until 20 more changes have succeeded.
    pub fn wait_for_more(&self, limit: Duration) -> Result<()> {
        let before = self.count();
        wait_until(limit, "changes", || match self.count() - before {
            few if few < 20 => Err(format!("{few}")),
            _ => Ok(()),
        })
    }

    /// Returns the longest gap between two successful changes, among the gaps that ended after `since`.
    pub fn longest_pause(&self, since: Instant) -> Duration {
        let answers = self.answers.lock();
        let pauses = answers.windows(2).filter(|pair| pair[1] >= since);
        pauses.map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }

    /// Returns the number of successful changes so far.
    pub fn count(&self) -> usize {
        self.answers.lock().len()
    }

    /// Stops the client and waits for its thread.
    pub fn stop(self) -> Result<()> {
        self.going.store(false, Ordering::Relaxed);
        self.thread.join().map_err(|_| Failure::harness("the client panicked"))?
    }
}

async fn change(
    client: &Client,
    alias: &str,
    answers: &Mutex<Vec<Instant>>,
    going: &AtomicBool,
) -> Result<()> {
    let failed = |error: conclave_client::Error| Failure::violation(format!("{alias}: {error}"));
    let request = CreateKeyRequest { alias: alias.to_owned(), ..Default::default() };
    client.create_key(request).await.map_err(failed)?;
    let mut enabled = true;
    while going.load(Ordering::Relaxed) {
        let request_id = Uuid::now_v7().to_string();
        let request = KeyRequest { request_id, key: alias.to_owned() };
        let answer = match enabled {
            true => client.disable_key(request).await,
            false => client.enable_key(request).await,
        };
        match answer {
            Ok(_) => {
                enabled = !enabled;
                answers.lock().push(Instant::now());
            }
            // Assume that the change took effect. If it did not, the next call fails with `KeyState` and corrects this.
            Err(error) if error.reason == Reason::OutcomeUnknown => enabled = !enabled,
            Err(error) if error.reason == Reason::KeyState => enabled = !enabled,
            Err(error) if error.reason.is_unavailable() => tokio::time::sleep(PAUSE).await,
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(())
}
