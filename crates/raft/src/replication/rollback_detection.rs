//! Rollback detection: records the progress seen from each peer, so that an old copy of a data directory is refused.
//!
//! Raft neither detects nor tolerates a voter that restarts from an old copy of its data: it can vote twice and lose
//! entries that it acknowledged. Each member therefore remembers the highest vote and log position seen from every
//! peer, and reports them to that peer when it starts.

use crate::adapter::types::{Metrics, Vote, io_error};
use crate::transport::messages::{ObservedPeerProgress, RaftProgress};
use conclave_core::codec::{self, Encodable};
use conclave_storage::{LogFile, MetaKey};
use minicbor::{Decode, Encode};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;

/// Log metadata key for the progress that peers present in introductions. Synced before responding.
const SEEN: MetaKey = MetaKey::new("seen");
/// Log metadata key for peer progress seen later. Written with the next log write, so a restart loses little.
const NOTED: MetaKey = MetaKey::new("seen-noted");

/// The highest progress observed from each peer, by member id.
#[derive(Default, Encode, Decode)]
#[cbor(transparent)]
struct PeerProgressTable(#[n(0)] BTreeMap<u64, ObservedPeerProgress>);

impl Encodable for PeerProgressTable {}

fn stored(log: &LogFile, key: MetaKey) -> io::Result<PeerProgressTable> {
    log.meta(key)
        .map_or_else(|| Ok(PeerProgressTable::default()), |b| codec::decode(&b).map_err(io_error))
}

/// Remembers each peer's highest incarnation, vote and log position, to detect a rolled-back data directory.
pub struct RollbackDetector {
    log: LogFile,
    seen: Mutex<PeerProgressTable>,
}

impl RollbackDetector {
    /// Loads the peers' recorded progress from the log metadata.
    ///
    /// # Errors
    /// The record cannot be decoded.
    pub fn open(log: LogFile) -> io::Result<Self> {
        let mut seen = stored(&log, SEEN)?;
        for (member, noted) in stored(&log, NOTED)?.0 {
            let entry: &mut ObservedPeerProgress = seen.0.entry(member).or_default();
            entry.knowledge = entry.knowledge.max(noted.knowledge);
        }
        Ok(Self { log, seen: Mutex::new(seen) })
    }

    /// Returns the highest progress observed from `member`.
    pub fn of(&self, member: u64) -> Option<ObservedPeerProgress> {
        self.seen.lock().0.get(&member).copied()
    }

    /// Durably records the progress in a member's introduction. Must complete before the response is sent.
    ///
    /// # Errors
    /// The log write failed.
    pub async fn saw_introduction(
        &self,
        member: u64,
        (incarnation, start): (u64, u64),
        knowledge: RaftProgress,
    ) -> io::Result<()> {
        let bytes = {
            let mut seen = self.seen.lock();
            let entry = seen.0.entry(member).or_default();
            if incarnation > entry.incarnation {
                (entry.incarnation, entry.start) = (incarnation, start);
            }
            entry.knowledge = entry.knowledge.max(knowledge);
            codec::encode(&*seen)
        };
        self.log.write_meta(vec![(SEEN, Some(bytes))]).await.map_err(io_error)
    }

    /// Records the vote in a member's response, which the member persisted before responding.
    pub fn saw_vote(&self, member: u64, vote: &Vote) {
        self.raise(member, RaftProgress::new(Some(*vote), None));
    }

    /// On the leader, records each follower's matched log id. A follower is credited with the leader's vote only once
    /// it has responded to this leader: one that has been down since an earlier term has matched nothing.
    pub fn saw_metrics(&self, metrics: &Metrics) {
        for (member, matched) in metrics.replication.iter().flatten() {
            if let Some(matched) = matched {
                self.raise(*member, RaftProgress::new(Some(metrics.vote), Some(*matched)));
            }
        }
    }

    /// Forgets a member whose node has returned under a different member id before the cluster was bootstrapped.
    pub fn forget(&self, member: u64) {
        self.seen.lock().0.remove(&member);
    }

    fn raise(&self, member: u64, knowledge: RaftProgress) {
        let mut seen = self.seen.lock();
        let entry = seen.0.entry(member).or_default();
        if knowledge > entry.knowledge {
            entry.knowledge = knowledge;
            // Ignore the error: a log write failure already stops the node.
            let _ = self.log.note_meta(NOTED, codec::encode(&*seen));
        }
    }
}
