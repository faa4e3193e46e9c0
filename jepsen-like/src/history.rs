//! The history of client calls and their outcomes, timed by a single monotonic clock.

use parking_lot::{Mutex, MutexGuard};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use serde::Serialize;
use uuid::Uuid;

use crate::failure::Result;

/// The operation that a client requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientOperation {
    /// Create a key under an alias.
    Create,
    /// Make a new primary version.
    Rotate,
    /// Enable a key.
    Enable,
    /// Disable a key.
    Disable,
    /// Encrypt with a key.
    Encrypt,
    /// Decrypt with a key.
    Decrypt,
    /// Sign with a key.
    Sign,
}

/// The state of a key as reported in a response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ObservedKey {
    /// Key id.
    pub id: String,
    /// Whether the key is enabled.
    pub enabled: bool,
    /// The version that protects new data.
    pub primary_version: u32,
    /// The key's revision, which increases by one with each change.
    pub revision: u64,
    /// Numbers of all versions, ascending.
    pub versions: Vec<u32>,
    /// Raft log index of the change.
    pub log_index: u64,
    /// Whether the response was replayed from an earlier request with the same request id.
    pub replayed: bool,
}

/// The outcome of a call, as observed by the client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The change succeeded and left the key in this state.
    Changed(ObservedKey),
    /// A cryptographic operation succeeded.
    Used,
    /// The request was definitively rejected, as it would be by any node.
    Refused(String),
    /// The request was not served and definitely had no effect.
    Unavailable(String),
    /// The request may have taken effect, or may still do so.
    Unknown(String),
}

/// One call of one client.
#[derive(Clone, Debug, Serialize)]
pub struct RecordedCall {
    /// Number of the client.
    pub client: u32,
    /// Id of the node that the request was sent to.
    pub node: u32,
    /// The requested operation.
    pub op: ClientOperation,
    /// Alias of the key.
    pub key: String,
    /// Request id (idempotency key), for operations that change a key.
    pub request_id: Option<Uuid>,
    /// Time just before the request was sent, relative to the start of the history.
    pub invoked: Duration,
    /// Time at which the client learned the outcome, relative to the start of the history.
    pub returned: Duration,
    /// The outcome that the client observed.
    pub outcome: Outcome,
}

/// A thread-safe, append-only record of client calls.
pub struct History {
    start: Instant,
    events: Mutex<Vec<RecordedCall>>,
}

impl Default for History {
    fn default() -> History {
        History { start: Instant::now(), events: Mutex::new(Vec::new()) }
    }
}

impl History {
    /// Returns the time since the history started, which is the time base of all events.
    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Adds an event.
    pub fn record(&self, event: RecordedCall) {
        self.lock().push(event);
    }

    /// All events so far, in the order in which they were invoked.
    pub fn events(&self) -> Vec<RecordedCall> {
        let mut events = self.lock().clone();
        events.sort_by_key(|event| event.invoked);
        events
    }

    /// Counts the events that match `which`.
    pub fn count(&self, which: impl Fn(&RecordedCall) -> bool) -> usize {
        self.lock().iter().filter(|event| which(event)).count()
    }

    /// Writes all events as JSON lines.
    pub fn save(&self, path: &Path) -> Result<()> {
        let mut file = std::io::BufWriter::new(std::fs::File::create(path)?);
        for event in self.events() {
            serde_json::to_writer(&mut file, &event).map_err(std::io::Error::from)?;
            file.write_all(b"\n")?;
        }
        Ok(file.flush()?)
    }

    // Ignore lock poisoning: a panic elsewhere does not invalidate the recorded events.
    fn lock(&self) -> MutexGuard<'_, Vec<RecordedCall>> {
        self.events.lock()
    }
}
