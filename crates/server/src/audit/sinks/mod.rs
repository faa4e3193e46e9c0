//! Forwards audit records to the configured sinks, at least once and in order within each chain.
//!
//! Each sink has its own thread, which reads the node's audit files and persists its position. A slow or failed sink
//! therefore blocks nothing else.

mod connection;

use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use conclave_cli::record_json;
use conclave_core::audit::journal::file_reader::AuditFileReader;
use conclave_core::audit::journal::search::{
    AuditReadRequest, AuditSearchQuery, AuditSearchRecord, WorkerAuditCursors,
};
use conclave_core::codec::{self, Encodable};
use conclave_core::health::alarms::{AlarmKind, Alarms};
use conclave_core::ports::platform::Clock;
use conclave_service::node::Services;
use conclave_storage::{
    AUDIT_DIRECTORY, AuditLogFiles, read_small_file, write_small_file_atomically,
};
use minicbor::{Decode, Encode};
use tokio::runtime::Builder;
use tokio::time::{Instant, sleep, timeout};

use crate::config::{AuditSinkConfig, AuditSinkFilter, Config};
use crate::process::clock_and_entropy::SystemClock;
use connection::AuditSinkConnection;

/// How often to poll for new audit records.
const SINK_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of records read from each audit log for one batch.
const SINK_BATCH_SIZE: u32 = 1_000;
/// The timeout for sending one batch to a sink.
const SINK_SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// The cap on the exponential backoff between send attempts.
const MAX_SINK_BACKOFF: Duration = Duration::from_secs(60);
/// A sink that has accepted nothing for this long counts as stuck and raises an alarm.
const STUCK_THRESHOLD: Duration = Duration::from_secs(30);

/// A sink's persisted position in the audit logs.
#[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
struct AuditSinkCursor {
    /// The sequence number of the next control-plane record to send.
    #[n(0)]
    change: u64,
    /// The resume positions in the data-plane journals; `None` means their beginning.
    #[n(1)]
    uses: Option<WorkerAuditCursors>,
}

impl Encodable for AuditSinkCursor {}

/// Since when, and why, a sink has been unable to make progress.
#[derive(Debug, Default)]
struct AuditSinkStall {
    since: Option<Instant>,
    why: String,
}

/// The sinks of a node.
#[derive(Default)]
pub struct AuditSinks(Vec<(String, Arc<Mutex<AuditSinkStall>>)>);

struct AuditSinkWorker {
    sink: AuditSinkConfig,
    files: AuditLogFiles,
    services: Services,
    waits: Arc<Mutex<AuditSinkStall>>,
}

impl AuditSinks {
    /// Starts a thread for each sink.
    ///
    /// # Errors
    /// Fails if a thread or its runtime cannot be started.
    pub fn start(config: &Config, files: &AuditLogFiles, services: &Services) -> io::Result<Self> {
        let mut sinks = Self::default();
        for sink in &config.audit.sinks {
            let waits = Arc::<Mutex<AuditSinkStall>>::default();
            sinks.0.push((sink.name.clone(), waits.clone()));
            let (sink, files, services) = (sink.clone(), files.clone(), services.clone());
            let sender = AuditSinkWorker { sink, files, services, waits };
            let runtime = Builder::new_current_thread().enable_all().build()?;
            let work = move || runtime.block_on(sender.keep_sending());
            thread::Builder::new().name("audit-sink".to_owned()).spawn(work)?;
        }
        Ok(sinks)
    }

    /// Raises an alarm while any sink is stuck. Runs until the future is dropped.
    pub async fn keep_watching(&self, alarms: &Alarms) {
        loop {
            let stuck: Vec<String> = self.0.iter().filter_map(stuck).collect();
            match stuck.is_empty() {
                true => alarms.clear(AlarmKind::SinkStuck),
                false => alarms.raise(
                    AlarmKind::SinkStuck,
                    format!("the node cannot send audit records to sink {}", stuck.join("; sink ")),
                    "fix the sink; the node will resume where it stopped. The sink will miss any \
                     use records that audit.keep_mib evicts before then",
                    SystemClock.wall_ms(),
                ),
            }
            sleep(SINK_POLL_INTERVAL).await;
        }
    }
}

/// Returns the sink's name and last error if the sink is stuck.
fn stuck((name, waits): &(String, Arc<Mutex<AuditSinkStall>>)) -> Option<String> {
    let waits = waits.lock();
    let is_stuck = waits.since.is_some_and(|since| since.elapsed() >= STUCK_THRESHOLD);
    is_stuck.then(|| format!("{name}: {}", waits.why))
}

impl AuditSinkWorker {
    async fn keep_sending(self) {
        let mut connection = AuditSinkConnection::new(&self.sink);
        let mut mark = self.noted().unwrap_or_default();
        let mut noted = mark.clone();
        let mut noted_at = Instant::now();
        loop {
            let is_idle = match self.next(&mark) {
                Ok((records, next)) => {
                    if records.is_empty() {
                        self.wait(None);
                    } else {
                        self.send(&mut connection, &records).await;
                    }
                    mark = next;
                    records.is_empty()
                }
                Err(error) => {
                    self.wait(Some(&format!("cannot read the local audit log: {error}")));
                    true
                }
            };
            // The position is saved lazily, so the most recent records are sent again after a crash.
            if mark != noted && (is_idle || noted_at.elapsed() >= SINK_POLL_INTERVAL) {
                self.note(&mark);
                (noted, noted_at) = (mark.clone(), Instant::now());
            }
            if is_idle {
                sleep(SINK_POLL_INTERVAL).await;
            }
        }
    }

    /// Reads the next batch of records, and returns it with the position that follows it.
    fn next(
        &self,
        mark: &AuditSinkCursor,
    ) -> io::Result<(Vec<AuditSearchRecord>, AuditSinkCursor)> {
        let (mut records, mut next) = (Vec::new(), mark.clone());
        if self.sink.records != AuditSinkFilter::Uses {
            // Do not hold back data-plane records while control-plane records are still being fetched from peers.
            let changes = match self.files.read_changes(mark.change) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Vec::new(),
                changes => changes?,
            };
            for change in changes.into_iter().take(SINK_BATCH_SIZE as usize) {
                next.change = change.seq + 1;
                records.push(AuditSearchRecord::from(change));
            }
        }
        if self.sink.records != AuditSinkFilter::Changes {
            let search = AuditSearchQuery {
                from_ms: 0,
                before_ms: u64::MAX,
                principal: None,
                key: None,
                action: None,
                limit: SINK_BATCH_SIZE,
                anchors: None,
            };
            let reading = AuditReadRequest { search, places: mark.uses.clone(), only_new: false };
            let uses = self.files.read_uses(&reading)?;
            records.extend(uses.records);
            next.uses = Some(uses.places);
        }
        records.sort_by_key(|record| record.at_ms);
        Ok((records, next))
    }

    /// Sends a batch of records, retrying with backoff until the sink accepts it.
    async fn send(&self, connection: &mut AuditSinkConnection, records: &[AuditSearchRecord]) {
        let lines: Vec<String> = records
            .iter()
            .map(|record| record_json(&self.services.audit_record(record)).to_string())
            .collect();
        let mut pause = SINK_POLL_INTERVAL;
        self.wait(Some("no response"));
        loop {
            let sent = timeout(SINK_SEND_TIMEOUT, connection.send(&lines)).await;
            let why = match sent {
                Ok(Ok(())) => break,
                Ok(Err(why)) => why,
                Err(_) => "no response".to_owned(),
            };
            if pause == SINK_POLL_INTERVAL {
                tracing::warn!(sink = self.sink.name, why, "cannot send audit records to the sink");
            }
            self.wait(Some(&why));
            connection.close();
            sleep(pause).await;
            pause = (pause * 2).min(MAX_SINK_BACKOFF);
        }
        self.wait(None);
    }

    fn wait(&self, why: Option<&str>) {
        let mut waits = self.waits.lock();
        let since = waits.since.or_else(|| Some(Instant::now())).filter(|_| why.is_some());
        *waits = AuditSinkStall { since, why: why.unwrap_or_default().to_owned() };
    }

    fn noted(&self) -> Option<AuditSinkCursor> {
        let bytes = read_small_file(&*self.files.disk, &self.file()).ok()??;
        codec::decode(&bytes).ok()
    }

    fn note(&self, mark: &AuditSinkCursor) {
        let written =
            write_small_file_atomically(&*self.files.disk, &self.file(), &codec::encode(mark));
        if let Err(error) = written {
            tracing::warn!(sink = self.sink.name, %error, "cannot save the sink's position");
        }
    }

    /// Returns the path of the file that stores this sink's position.
    fn file(&self) -> String {
        format!("{AUDIT_DIRECTORY}/sent-{}", self.sink.name)
    }
}
