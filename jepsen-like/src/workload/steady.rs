//! One client that knows all nodes and changes a key without a pause: what it notices of a fault.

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
use crate::sdk::Access;
use crate::wait::wait_until;

/// How long a call may take, attempts at other nodes included.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Pause after a call that was refused because nobody could serve it.
const PAUSE: Duration = Duration::from_millis(10);

/// The client, on a thread of its own.
pub struct Steady {
    answers: Arc<Mutex<Vec<Instant>>>,
    going: Arc<AtomicBool>,
    thread: JoinHandle<Result<()>>,
}

impl Steady {
    /// Makes a key and begins to change it.
    pub fn start(access: &Access, alias: &str) -> Result<Steady> {
        let (client, alias) = (access.client(TIMEOUT)?, alias.to_owned());
        let (answers, going) = (Arc::default(), Arc::new(AtomicBool::new(true)));
        let (noted, goes_on) = (Arc::clone(&answers), going.clone());
        let work = move || block_on(change(&client, &alias, &noted, &goes_on));
        let thread = std::thread::Builder::new().name("steady".to_owned()).spawn(work)?;
        let steady = Steady { answers, going, thread };
        steady.wait_for_more(TIMEOUT)?;
        Ok(steady)
    }

    /// Waits until some more changes are done.
    pub fn wait_for_more(&self, limit: Duration) -> Result<()> {
        let before = self.count();
        wait_until(limit, "changes", || match self.count() - before {
            few if few < 20 => Err(format!("{few}")),
            _ => Ok(()),
        })
    }

    /// The longest pause between two answers, of those that ended after `since`.
    pub fn longest_pause(&self, since: Instant) -> Duration {
        let answers = self.answers.lock();
        let pauses = answers.windows(2).filter(|pair| pair[1] >= since);
        pauses.map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }

    /// How many changes were answered.
    pub fn count(&self) -> usize {
        self.answers.lock().len()
    }

    /// Ends it.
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
            // It may have been done: the state tells.
            Err(error) if error.reason == Reason::OutcomeUnknown => enabled = !enabled,
            Err(error) if error.reason == Reason::KeyState => enabled = !enabled,
            Err(error) if error.reason.is_unavailable() => tokio::time::sleep(PAUSE).await,
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(())
}
