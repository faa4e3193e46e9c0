//! A cluster begins anew with one member: from a backup, or from the only copy that is left. Its files are made ready while
//! the node does not run; at its start it finds no members in its state, and becomes the first one.

use crate::bulk::BulkRecords;
use crate::config::{RaftConfig, Seams};
use crate::log_store;
use crate::machine::{APPLIED, AppliedMeta, Applier, ApplierParts, membership_hash, read_applied};
use crate::open::StartError;
use crate::time::newest_time;
use crate::types::{LogId, Membership, io_error};
use conclave_core::anew::Anew;
use conclave_core::digest::{StateDigest, Touched};
use conclave_core::records::RecordsRead;
use conclave_core::replica::{LogBytes, Observer};
use conclave_core::restore::ledger::Ledgers;
use conclave_core::restore::{Report, Restore, Unknown};
use conclave_core::state::State;
use conclave_core::{apply, codec, features};
use conclave_storage::{
    Disk, FatalHook, LogFile, LogOptions, Priority, ReadTxn, SnapshotError, SnapshotReader,
    Spawner, StateFile,
};
use openraft::vote::leader_id_std::CommittedLeaderId;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

/// Entries that are replayed at once.
const TOGETHER: usize = 1_000;
/// So many changed records may wait in memory.
const UNSYNCED: usize = 50_000;

/// The files of a node that does not run.
pub struct Files {
    state: StateFile,
    log: LogFile,
    spawner: Arc<dyn Spawner>,
    fatal: FatalHook,
}

/// Where the new cluster begins.
#[derive(Clone, Debug)]
pub struct Begun {
    /// Index of its first entry that is not from before.
    pub index: u64,
    /// What the restore has done.
    pub report: Report,
}

/// Nobody reads the state while it is made ready.
struct Nobody;

impl Observer for Nobody {
    fn applied(&self, _: &dyn RecordsRead, _: u64, _: &[Touched]) {}
    fn installed(&self, _: &dyn RecordsRead, _: u64) {}
}

impl Files {
    /// Opens state and log, and makes them if there are none.
    ///
    /// # Errors
    /// Something is damaged, or cannot be read.
    pub fn open(
        disk: Arc<dyn Disk>,
        clock: Arc<dyn conclave_core::seams::Clock>,
        spawner: Arc<dyn Spawner>,
        fatal: FatalHook,
    ) -> Result<Files, StartError> {
        let log = LogFile::open(disk.clone(), &*spawner, fatal.clone(), LogOptions::default())?;
        let state = StateFile::open(disk, clock, fatal.clone())?;
        let (needed, supported) =
            (State(&state.read()).machine().feature_level(), features::SUPPORTED);
        match needed > supported {
            true => Err(StartError::NewerCluster { needed, supported }),
            false => Ok(Files { state, log, spawner, fatal }),
        }
    }

    /// The state in them.
    pub fn read(&self) -> ReadTxn {
        self.state.read()
    }

    /// Term, index and time of the newest entry, in milliseconds since the Unix epoch.
    ///
    /// # Errors
    /// Something cannot be read, or the log begins after the end of the state: then a part is missing.
    pub async fn newest(&self) -> io::Result<(u64, u64, u64)> {
        let machine = State(&self.state.read()).machine();
        let applied = read_applied(&self.state.read())?.last;
        let index = applied.map(|id| id.index);
        if index < self.log.purged_index() {
            return Err(io_error("the state ends before the log begins: something is missing"));
        }
        let last = log_store::last_log_id(&self.log)?.max(applied);
        let last = last.ok_or_else(|| io_error("there is nothing in it"))?;
        let at_ms = newest_time(&self.log, index, machine.unscaled_ms).await;
        Ok((last.leader_id.term, last.index, at_ms))
    }

    /// Replaces the state by that of a snapshot.
    ///
    /// # Errors
    /// See [`SnapshotError`]; the state is as it was.
    pub fn take(&self, snapshot: &mut SnapshotReader) -> Result<(), SnapshotError> {
        self.state.install(self.state.build_from(snapshot)?);
        Ok(())
    }

    /// Goes on from the state with entries that follow it in the log of another node.
    ///
    /// # Errors
    /// One of them cannot be read, or written.
    pub async fn go_on(&self, entries: Vec<LogBytes>) -> io::Result<()> {
        let (needed, supported) =
            (State(&self.state.read()).machine().feature_level(), features::SUPPORTED);
        if needed > supported {
            return Err(io_error(StartError::NewerCluster { needed, supported }));
        }
        if self.log.last_index().is_none() {
            let last = read_applied(&self.state.read())?.last;
            let last = last.ok_or_else(|| io_error("there is nothing that they could follow"))?;
            log_store::begin_after(&self.log, last).await?;
        }
        self.log.append_synced(entries).await.map_err(io_error)
    }

    /// Applies all that is in the log, whether the others have it or not: one that was acknowledged may be among the last.
    ///
    /// # Errors
    /// The log cannot be read.
    pub async fn replay(&self) -> io::Result<()> {
        let applied = read_applied(&self.state.read())?.index();
        let parts = ApplierParts {
            state: self.state.clone(),
            log: self.log.clone(),
            observer: Arc::new(Nobody),
            spawner: self.spawner.clone(),
            fatal: self.fatal.clone(),
            feature_level: features::SUPPORTED,
        };
        let (applier, handle, ..) = Applier::open(parts)?;
        self.spawner.spawn("state", Priority::Normal, Box::pin(applier.run()))?;
        let mut next = applied.map_or(0, |index| index + 1);
        loop {
            let entries = self.log.read(next..next + TOGETHER as u64, usize::MAX).await;
            let Some((last, _)) = entries.last() else { break };
            next = last + 1;
            let decoded = entries.iter().map(|(_, bytes)| log_store::decode_entry(bytes));
            let work: io::Result<Vec<_>> = decoded.map(|entry| Ok((entry?, None))).collect();
            handle.replay(work?).await?;
        }
        handle.close().await
    }

    /// Restores the state by the rule of [`conclave_core::restore`], removes all members, and ends the log there.
    ///
    /// # Errors
    /// Whatever the disk answers.
    pub async fn begin(
        self,
        action: &'static str,
        lineage: [u8; 16],
        ledgers: &Ledgers,
        unknown: Unknown,
    ) -> io::Result<Begun> {
        let mut meta = read_applied(&self.state.read())?;
        let last = meta.last.max(log_store::last_log_id(&self.log)?);
        let vote = log_store::stored_vote(&self.log)?;
        let term =
            vote.map_or(0, |vote| vote.leader_id.term).max(last.map_or(0, |id| id.leader_id.term));
        let index = last.map_or(0, |id| id.index) + 1;
        let anew = Anew { action, index, lineage };
        let mut restore = Restore::new(anew, &State(&self.state.read()), ledgers, unknown);
        let mut has_more = true;
        while has_more {
            let mut records = self.state.begin();
            has_more = restore.advance(&mut records, &mut meta.digest);
            records.commit(&[(APPLIED, codec::encode(&meta))]);
            if self.state.unsynced_records() > UNSYNCED {
                self.state.sync();
            }
        }
        self.finish(anew, term, meta).await?;
        Ok(Begun { index, report: restore.report() })
    }

    /// For filling an empty state. Finish the records before any other call.
    pub fn bulk_records(&self) -> BulkRecords {
        BulkRecords::new(self.state.clone())
    }

    /// Like [`Files::begin`], for a state from [`Files::bulk_records`] that is complete up to the entry `last_index` of
    /// `term`. Keys stay as they are.
    ///
    /// # Errors
    /// The disk fails.
    pub async fn begin_converted(
        self,
        action: &'static str,
        lineage: [u8; 16],
        term: u64,
        last_index: u64,
    ) -> io::Result<()> {
        let digest = StateDigest::of(&self.state.read());
        let meta = AppliedMeta { digest, ..AppliedMeta::default() };
        self.finish(Anew { action, index: last_index + 1, lineage }, term, meta).await
    }

    /// Removes all members, and restarts the log after the index of `anew`.
    async fn finish(self, anew: Anew, term: u64, mut meta: AppliedMeta) -> io::Result<()> {
        let id = LogId::new(CommittedLeaderId { term }, anew.index);
        let mut records = self.state.begin();
        anew.finish(&mut records, &mut meta.digest);
        (meta.last, meta.membership) = (Some(id), Membership::default());
        records.commit(&[(APPLIED, codec::encode(&meta))]);
        self.state.sync();
        log_store::begin_after(&self.log, id).await?;
        self.log.close().await.map_err(io_error)
    }
}

/// A state without members gets its first one.
pub(crate) fn become_the_first(
    state: &StateFile,
    config: &RaftConfig,
    seams: &Seams,
) -> io::Result<Option<uuid::Uuid>> {
    let meta = read_applied(&state.read())?;
    if !config.begins_anew {
        return Ok(config.cluster_id);
    }
    if meta.last.is_some() && meta.membership.membership().nodes().next().is_none() {
        let id = config.member.member;
        let nodes = BTreeMap::from([(id, config.member.clone())]);
        let members = openraft::Membership::new(vec![BTreeSet::from([id])], nodes);
        let membership = Membership::new(meta.last, members.map_err(io_error)?);
        let mut records = state.begin();
        let mut meta = AppliedMeta { membership, ..meta };
        let hash = membership_hash(&meta.membership);
        apply::note_membership(&mut records, &mut meta.digest, hash);
        records.commit(&[(APPLIED, codec::encode(&meta))]);
        state.sync();
    }
    let cluster = config.cluster_id.unwrap_or(config.new_cluster_id);
    if config.cluster_id.is_none() {
        (seams.on_cluster_id)(cluster)?;
    }
    Ok(Some(cluster))
}
