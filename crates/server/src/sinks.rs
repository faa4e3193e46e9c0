//! Sends audit records to where the configuration says, each record at least once and each chain in its order.
//!
//! Each sink has a thread of its own, reads the files of the node, and notes how far it has come: whatever becomes of a sink,
//! nothing else waits for it.

mod target;

use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use conclave_api::Services;
use conclave_cli::record_json;
use conclave_core::alarms::{AlarmKind, Alarms};
use conclave_core::codec::{self, Stored};
use conclave_core::journal::files::AuditStore;
use conclave_core::journal::search::{Places, Reading, Record, Search};
use conclave_core::seams::Clock;
use conclave_storage::{
    AUDIT_DIRECTORY, AllAuditFiles, read_small_file, write_small_file_atomically,
};
use minicbor::{Decode, Encode};
use tokio::runtime::Builder;
use tokio::time::{Instant, sleep, timeout};

use crate::config::{Config, Sink, SinkRecords};
use crate::system::SystemClock;
use target::Connection;

/// How often it is looked for new records.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Records that are sent at once.
const AT_ONCE: u32 = 1_000;
/// How long a sink may take for them.
const TAKES: Duration = Duration::from_secs(30);
/// Pauses between attempts double up to this.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// A sink that has taken nothing for so long is stuck.
const STUCK: Duration = Duration::from_secs(30);

/// How far a sink has come.
#[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
struct Mark {
    /// Number of the next change.
    #[n(0)]
    change: u64,
    /// Where to go on in the journals of uses; `None`: at their beginning.
    #[n(1)]
    uses: Option<Places>,
}

impl Stored for Mark {}

/// What a sink waits for.
#[derive(Debug, Default)]
struct Waits {
    since: Option<Instant>,
    why: String,
}

/// The sinks of a node.
#[derive(Default)]
pub struct Sinks(Vec<(String, Arc<Mutex<Waits>>)>);

struct Sender {
    sink: Sink,
    files: AllAuditFiles,
    services: Services,
    waits: Arc<Mutex<Waits>>,
}

impl Sinks {
    /// Starts a thread for each sink.
    ///
    /// # Errors
    /// There is no thread to be had.
    pub fn start(config: &Config, files: &AllAuditFiles, services: &Services) -> io::Result<Sinks> {
        let mut sinks = Sinks::default();
        for sink in &config.audit.sinks {
            let waits = Arc::<Mutex<Waits>>::default();
            sinks.0.push((sink.name.clone(), waits.clone()));
            let (sink, files, services) = (sink.clone(), files.clone(), services.clone());
            let sender = Sender { sink, files, services, waits };
            let runtime = Builder::new_current_thread().enable_all().build()?;
            let work = move || runtime.block_on(sender.keep_sending());
            thread::Builder::new().name("audit-sink".to_owned()).spawn(work)?;
        }
        Ok(sinks)
    }

    /// Raises an alarm while a sink takes nothing. Runs until it is dropped.
    pub async fn keep_watching(&self, alarms: &Alarms) {
        loop {
            let stuck: Vec<String> = self.0.iter().filter_map(stuck).collect();
            match stuck.is_empty() {
                true => alarms.clear(AlarmKind::SinkStuck),
                false => alarms.raise(
                    AlarmKind::SinkStuck,
                    format!("the node cannot send its audit records to {}", stuck.join("; to ")),
                    "put that place right: the node goes on by itself where it has stopped. Records of uses that have to make \
                     room meanwhile are lost there",
                    SystemClock.wall_ms(),
                ),
            }
            sleep(LOOK_EVERY).await;
        }
    }
}

/// What is wrong with a sink that is stuck.
fn stuck((name, waits): &(String, Arc<Mutex<Waits>>)) -> Option<String> {
    let waits = waits.lock();
    let is_stuck = waits.since.is_some_and(|since| since.elapsed() >= STUCK);
    is_stuck.then(|| format!("{name}: {}", waits.why))
}

impl Sender {
    async fn keep_sending(self) {
        let mut connection = Connection::new(&self.sink);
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
                    self.wait(Some(&format!("its records cannot be read: {error}")));
                    true
                }
            };
            // After a crash those of the last moment are sent again.
            if mark != noted && (is_idle || noted_at.elapsed() >= LOOK_EVERY) {
                self.note(&mark);
                (noted, noted_at) = (mark.clone(), Instant::now());
            }
            if is_idle {
                sleep(LOOK_EVERY).await;
            }
        }
    }

    /// The next records, and the mark behind them.
    fn next(&self, mark: &Mark) -> io::Result<(Vec<Record>, Mark)> {
        let (mut records, mut next) = (Vec::new(), mark.clone());
        if self.sink.records != SinkRecords::Uses {
            // Uses do not wait for changes that other nodes have yet to send.
            let changes = match self.files.read_changes(mark.change) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Vec::new(),
                changes => changes?,
            };
            for change in changes.into_iter().take(AT_ONCE as usize) {
                next.change = change.seq + 1;
                records.push(Record::from(change));
            }
        }
        if self.sink.records != SinkRecords::Changes {
            let search = Search {
                from_ms: 0,
                before_ms: u64::MAX,
                principal: None,
                key: None,
                action: None,
                limit: AT_ONCE,
                anchors: None,
            };
            let reading = Reading { search, places: mark.uses.clone(), only_new: false };
            let uses = self.files.read_uses(&reading)?;
            records.extend(uses.records);
            next.uses = Some(uses.places);
        }
        records.sort_by_key(|record| record.at_ms);
        Ok((records, next))
    }

    /// Sends records until they have arrived.
    async fn send(&self, connection: &mut Connection, records: &[Record]) {
        let lines: Vec<String> = records
            .iter()
            .map(|record| record_json(&self.services.audit_record(record)).to_string())
            .collect();
        let mut pause = LOOK_EVERY;
        self.wait(Some("it does not answer"));
        loop {
            let sent = timeout(TAKES, connection.send(&lines)).await;
            let why = match sent {
                Ok(Ok(())) => break,
                Ok(Err(why)) => why,
                Err(_) => "it does not answer".to_owned(),
            };
            if pause == LOOK_EVERY {
                tracing::warn!(sink = self.sink.name, why, "audit records cannot be sent");
            }
            self.wait(Some(&why));
            connection.close();
            sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
        self.wait(None);
    }

    fn wait(&self, why: Option<&str>) {
        let mut waits = self.waits.lock();
        let since = waits.since.or_else(|| Some(Instant::now())).filter(|_| why.is_some());
        *waits = Waits { since, why: why.unwrap_or_default().to_owned() };
    }

    fn noted(&self) -> Option<Mark> {
        let bytes = read_small_file(&*self.files.disk, &self.file()).ok()??;
        codec::decode(&bytes).ok()
    }

    fn note(&self, mark: &Mark) {
        let written =
            write_small_file_atomically(&*self.files.disk, &self.file(), &codec::encode(mark));
        if let Err(error) = written {
            tracing::warn!(sink = self.sink.name, %error, "how far a sink has come cannot be noted");
        }
    }

    /// Where it is noted how far the sink has come.
    fn file(&self) -> String {
        format!("{AUDIT_DIRECTORY}/sent-{}", self.sink.name)
    }
}
