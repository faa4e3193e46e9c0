//! Backups: a copy of the state with the signature of the cluster. A caller fetches it in parts; see `scheduled` for those
//! that the node makes by itself.

pub(crate) mod alarm;
mod scheduled;

use crate::call::Call;
use crate::error::ApiError;
use crate::gate::Gate;
use crate::key_use::KeyUse;
use crate::mutate::Mutations;
use crate::render::timestamp;
use arc_swap::ArcSwapOption;
use conclave_core::alarms::{Alarm, AlarmKind};
use conclave_core::backup::{Header, Signature};
use conclave_core::command::{Command, NoteBackup};
use conclave_core::entry::Caller;
use conclave_core::ids::PrincipalId;
use conclave_core::journal::{Operation, Use};
use conclave_core::model::SealRecord;
use conclave_core::replica::StateCopy;
use conclave_core::roles::Action;
use conclave_core::seams::{Entropy, random_uuid};
use conclave_core::state::State;
use conclave_formats::Reason;
use conclave_proto::v1;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use uuid::Uuid;

pub use scheduled::{End, Next, Preview, Whole, Written};

/// Bytes of one answer.
const PART: usize = 1 << 20;
/// How long a backup is there to be fetched.
const KEPT: Duration = Duration::from_secs(600);
/// An answer leaves so long before the caller stops waiting.
const ANSWER_BEFORE: Duration = Duration::from_millis(500);

/// The backups of this node.
pub struct Backups {
    gate: Arc<Gate>,
    entropy: Arc<dyn Entropy>,
    key_use: Arc<KeyUse>,
    /// The last one that somebody has asked for.
    newest: Mutex<Option<Backup>>,
    /// The last one that the node has made by itself.
    written: ArcSwapOption<Written>,
    /// Set by the writer of scheduled backups.
    preview: OnceLock<Preview>,
}

/// A backup that is being made, or is there.
#[derive(Clone)]
struct Backup {
    id: Uuid,
    made: watch::Receiver<Option<Made>>,
}

type Made = Result<Arc<Complete>, ApiError>;

struct Complete {
    head: Vec<u8>,
    header: Header,
    signature: Signature,
    state: Arc<dyn StateCopy>,
    /// The callers whose download is on record.
    readers: Mutex<BTreeSet<(PrincipalId, Option<IpAddr>)>>,
}

impl Backups {
    pub(crate) fn new(gate: Arc<Gate>, entropy: Arc<dyn Entropy>, key_use: Arc<KeyUse>) -> Backups {
        let (newest, written) = (Mutex::default(), ArcSwapOption::empty());
        Backups { gate, entropy, key_use, newest, written, preview: OnceLock::new() }
    }

    /// Gives a part of a backup; without an id makes a new one, which takes the place of the one before.
    pub(crate) async fn read(
        self: &Arc<Self>,
        call: &Call,
        request: &v1::ReadBackupRequest,
        mutations: &Mutations,
    ) -> Result<v1::ReadBackupAnswer, ApiError> {
        let who = self.gate.fresh(call).await?.judge(call, Action::ManageMembers)?;
        let backup = match &request.id[..] {
            "" => self.begin(),
            id => self.find(id)?,
        };
        let (id, mut made) = (backup.id.to_string(), backup.made);
        let is_made = made.wait_for(Option::is_some);
        let time = call.deadline.remaining().saturating_sub(ANSWER_BEFORE);
        let complete = match tokio::time::timeout(time, is_made).await {
            Ok(Ok(made)) => made.clone(),
            Ok(Err(_)) => Some(Err(ApiError::alarm("the backup has ended unexpectedly"))),
            Err(_) => None,
        };
        let Some(complete) = complete.transpose()? else {
            return Ok(v1::ReadBackupAnswer { id, ..Default::default() });
        };
        self.record_download(&complete, who.caller().principal(), call.peer.address())?;
        let (length, offset) = (complete.length(), request.offset);
        let data = tokio::task::spawn_blocking({
            let complete = complete.clone();
            move || complete.part(offset)
        });
        let data =
            data.await.map_err(std::io::Error::other).flatten().map_err(|error| failed(&error))?;
        if !data.is_empty() && offset + data.len() as u64 == length {
            note_saved(call, mutations).await;
        }
        Ok(v1::ReadBackupAnswer {
            id,
            length,
            log_index: complete.header.index,
            made_at: Some(timestamp(complete.header.at_ms)),
            data,
        })
    }

    /// Records a download before its first byte leaves, once for each principal and address.
    fn record_download(
        &self,
        backup: &Complete,
        principal: PrincipalId,
        source: Option<IpAddr>,
    ) -> Result<(), ApiError> {
        let mut readers = backup.readers.lock();
        if !readers.contains(&(principal, source)) {
            let mut copy = Use { principal, ..self.copy_record(Operation::ReadBackup, backup) };
            copy.details.source = source;
            self.record(copy)?;
            readers.insert((principal, source));
        }
        Ok(())
    }

    fn copy_record(&self, operation: Operation, backup: &Complete) -> Use {
        Use::of_copy(operation, self.gate.clock.wall_ms(), backup.header.index, backup.length())
    }

    fn record(&self, copy: Use) -> Result<(), ApiError> {
        let Some(journal) = &self.gate.config.audit.copies else { return Ok(()) };
        journal.append(&[copy]).map_err(|_| ApiError::audit_blocked())
    }

    fn find(&self, id: &str) -> Result<Backup, ApiError> {
        let found = self.newest.lock().clone().filter(|newest| newest.id.to_string() == id);
        found.ok_or_else(|| {
            let message = "this node does not have that backup, or not any more";
            ApiError::new(Reason::NotFound, message, "take another one: leave out `id`")
        })
    }

    /// Begins one, or joins the one that is being made. It goes on if the caller hangs up.
    fn begin(self: &Arc<Self>) -> Backup {
        let mut newest = self.newest.lock();
        if let Some(running) = newest.as_ref().filter(|newest| newest.made.borrow().is_none()) {
            return running.clone();
        }
        let (done, made) = watch::channel(None);
        let backup = Backup { id: random_uuid(&*self.entropy), made };
        *newest = Some(backup.clone());
        let (backups, id) = (self.clone(), backup.id);
        tokio::spawn(async move {
            let made = backups.make().await.map(Arc::new);
            done.send_replace(Some(made));
            // The file goes when nobody wants it any more.
            drop(done);
            tokio::time::sleep(KEPT).await;
            backups.newest.lock().take_if(|newest| newest.id == id);
        });
        backup
    }

    async fn make(&self) -> Result<Complete, ApiError> {
        if !self.key_use.seal.is_open() {
            return Err(ApiError::sealed());
        }
        let replica = self.gate.replica();
        let report = replica.report(None, Duration::ZERO).await;
        let is_full =
            |alarm: &Alarm| matches!(alarm.kind, AlarmKind::DiskNearlyFull | AlarmKind::DiskFull);
        if report.alarms.iter().any(is_full) {
            let message = "this node has too little disk space for a backup";
            let next = "free disk space, or ask another node";
            return Err(ApiError::new(Reason::TooLarge, message, next));
        }
        let cluster = report.cluster_id.unwrap_or_default();
        // The header must name the shares and the command key of the very state behind it.
        let (state, seal) = loop {
            let before = Opener::of(&self.seal()?);
            let state = replica.copy_state().await.map_err(|error| failed(&error))?;
            let seal = self.seal()?;
            if Opener::of(&seal) == before {
                break (state, seal);
            }
        };
        let key = seal.command_key.as_ref().ok_or_else(|| {
            let message = "the cluster has no key yet that signs a backup";
            let next = "upgrade all nodes; then seal the cluster and unseal it: that makes the key";
            ApiError::new(Reason::FeatureLevel, message, next)
        })?;
        let header = Header {
            cluster,
            cluster_name: self.gate.config.cluster_name.clone(),
            keyspace: seal.keyspace.0,
            node: self.gate.config.node_id,
            at_ms: self.gate.clock.wall_ms(),
            index: state.index(),
            epoch: seal.epoch,
            shares: seal.shares(),
            threshold: seal.threshold,
            digest: state.digest(),
            command_key: key.public,
            state_bytes: state.length(),
        };
        // Sealed meanwhile.
        let signature = self.key_use.seal.sign(&seal, &header.message());
        let signature = signature.ok_or_else(ApiError::sealed)?;
        let head = header.sealed(&signature);
        Ok(Complete { head, header, signature, state, readers: Mutex::default() })
    }

    /// The seal in the newest state, which the view may not show yet.
    fn seal(&self) -> Result<SealRecord, ApiError> {
        State(&*self.gate.replica().state()).seal().ok_or_else(ApiError::not_initialized)
    }
}

/// The epoch of the shares that open a backup, and the command key that signs it. One file has one of each.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Opener(u32, Option<[u8; 32]>);

impl Opener {
    fn of(seal: &SealRecord) -> Opener {
        Opener(seal.epoch, seal.command_key.as_ref().map(|key| key.public))
    }
}

impl Complete {
    fn length(&self) -> u64 {
        self.head.len() as u64 + self.state.length()
    }

    fn part(&self, offset: u64) -> std::io::Result<Vec<u8>> {
        let in_head = usize::try_from(offset).ok().and_then(|offset| self.head.get(offset..));
        match in_head {
            Some(rest) if !rest.is_empty() => Ok(rest.to_vec()),
            _ => self.state.read(offset - self.head.len() as u64, PART),
        }
    }
}

/// Records that a client has fetched a backup to its end. The client gets its backup even if this fails: the only
/// consequence is that the alarm for a missing backup stays.
async fn note_saved(call: &Call, mutations: &Mutations) {
    let (command, timeout) = (Command::NoteBackup(NoteBackup), call.deadline.remaining() / 2);
    if let Err(error) = mutations.propose_own(Caller::Cluster, command, timeout).await {
        tracing::warn!(%error, "the time of a saved backup cannot be recorded");
    }
}

fn failed(error: &std::io::Error) -> ApiError {
    tracing::error!(%error, "a backup cannot be made");
    ApiError::alarm("the node cannot make a backup: its disk has failed or is full")
}

#[cfg(test)]
mod tests;
