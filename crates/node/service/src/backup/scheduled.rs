//! Scheduled backups. The backup writer gets its data here: first a full copy of the state, then increments that hold
//! the log entries applied since.

use super::{BackupManager, ShareEpochAndSignerKey, SignedBackup};
use crate::error::ApiError;
use crate::limits::READY_TIMEOUT;
use crate::request::call_context::CallContext;
use crate::request::mutation::{Mutation, MutationPipeline, PrepareContext, unexpected_effect};
use crate::request::read_point::AccessTarget;
use crate::time::timestamp;
use conclave_core::access::roles::Action;
use conclave_core::audit::journal::Operation;
use conclave_core::backup::{BackupIncrement, BackupSignature};
use conclave_core::keys::model::KeyRecord;
use conclave_core::machine::command::{Command, ScheduleBackups};
use conclave_core::machine::model::BackupSchedule;
use conclave_core::machine::outcome::Effect;
use conclave_core::ports::BoxFuture;
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::seal::plan::PlanField;
use conclave_core::state::State;
use conclave_formats::advice;
use conclave_proto::{rpc, v1};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Maximum bytes of log entries in one backup increment, unless a single entry is larger.
const MAX_INCREMENT_BYTES: usize = 16 << 20;
/// How long an erasure pass waits for an increment: three rounds of the backup writer.
const INCREMENT_WAIT: Duration = Duration::from_secs(15);

/// Callback that lists the backup files that this node would delete under a schedule, at a given cluster time.
pub type BackupPrunePreviewHook = Box<
    dyn Fn(BackupSchedule, u64) -> BoxFuture<'static, Result<Vec<String>, String>> + Send + Sync,
>;

/// A scheduled backup that this node has written.
#[derive(Clone, Debug)]
pub struct WrittenBackup {
    /// Path of the backup file.
    pub file: String,
    /// The position up to which the file is current.
    pub end: BackupPosition,
}

/// The position up to which a backup is current, with the data needed to append the next increment.
#[derive(Clone, Debug)]
pub struct BackupPosition {
    term: u64,
    index: u64,
    at_ms: u64,
    /// Number of control-plane audit records at this position. Every change increments it.
    audited: u64,
    opener: ShareEpochAndSignerKey,
    signature: BackupSignature,
}

impl BackupPosition {
    /// The index of the last log entry in the backup.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// The term of that entry.
    pub fn term(&self) -> u64 {
        self.term
    }
}

/// A full backup of the state, to be read in chunks.
pub struct FullBackup {
    complete: SignedBackup,
    /// The position up to which this backup is current.
    pub end: BackupPosition,
}

impl FullBackup {
    /// Returns the size of the backup in bytes.
    pub fn length(&self) -> u64 {
        self.complete.length()
    }

    /// Reads the chunk at `offset` from disk.
    ///
    /// # Errors
    /// Returns any I/O error from the disk.
    pub fn read(&self, offset: u64) -> std::io::Result<Vec<u8>> {
        self.complete.part(offset)
    }
}

/// The next step needed to bring a scheduled backup up to date.
pub enum BackupStep {
    /// The backup is up to date.
    Nothing,
    /// Append these bytes; the backup is then current up to the given position.
    Point(Vec<u8>, BackupPosition),
    /// The backup cannot be extended, for example because the log entries are gone. Take a new full backup.
    Whole,
}

impl BackupManager {
    /// Returns the cluster's backup schedule, or `None` if no backups are scheduled. A rehearsal has none, because the
    /// folder is production's.
    pub fn schedule(&self) -> Option<BackupSchedule> {
        let schedule = State(&*self.ctx.replica().state()).machine().backups;
        schedule.filter(|_| !self.ctx.config.is_rehearsal)
    }

    /// Returns the time of the schedule's last change, while the files from before it must still be kept.
    pub fn reprieved_before_ms(&self, now_ms: u64) -> Option<u64> {
        let changed_ms = State(&*self.ctx.replica().state()).machine().backups_changed_ms;
        changed_ms.filter(|at_ms| {
            now_ms < at_ms.saturating_add(conclave_core::limits::BACKUP_REPRIEVE_MS)
        })
    }

    /// Returns whether this node is sealed, and so cannot sign a backup.
    pub fn is_sealed(&self) -> bool {
        !self.key_use.seal.is_open()
    }

    /// Returns cluster time if this node can make a backup now: it is unsealed and has passed a read barrier.
    pub async fn ready_at_ms(&self) -> Option<u64> {
        if self.is_sealed() {
            return None;
        }
        let point = self.ctx.barrier(READY_TIMEOUT).await.ok()?.point;
        // The first backup of a recovered cluster must have the proof of its unseal.
        let is_early = point.view.seal().is_some_and(|seal| seal.awaits_first_unseal());
        (!is_early && !self.ctx.is_idle_predecessor()).then_some(point.now.at_ms)
    }

    /// Makes a full backup and writes an audit record for it.
    ///
    /// # Errors
    /// Fails if the node is sealed, or its disk has failed or is full.
    pub async fn whole(&self) -> Result<FullBackup, ApiError> {
        // Read the counter before the copy: a change in between is at worst backed up twice, never missed.
        let audited = State(&*self.ctx.replica().state()).machine().next_audit;
        let complete = self.make().await?;
        self.record(self.copy_record(Operation::WriteBackup, &complete))?;
        let header = &complete.header;
        let end = BackupPosition {
            term: complete.state.term(),
            index: header.index,
            at_ms: header.at_ms,
            audited,
            opener: ShareEpochAndSignerKey(header.epoch, Some(header.command_key)),
            signature: complete.signature,
        };
        Ok(FullBackup { complete, end })
    }

    /// Returns the increment that holds the changes after `end`, or reports that a full backup is needed.
    ///
    /// # Errors
    /// Fails if the node is sealed.
    pub async fn next(&self, end: &BackupPosition) -> Result<BackupStep, ApiError> {
        let state = self.ctx.replica().state();
        if !self.is_behind(end, &*state) {
            return Ok(BackupStep::Nothing);
        }
        self.step_towards(end, &*state).await
    }

    /// Whether a backup lacks a change of `state`, or log entries that an erasure pass is about to purge.
    pub(crate) fn is_behind(&self, end: &BackupPosition, state: &dyn AppliedStateRecords) -> bool {
        State(state).machine().next_audit != end.audited
            || end.index < self.wanted_index.load(Ordering::Relaxed)
    }

    /// Returns the increment that leads from `end` to exactly `state`, or as much of it as fits into one.
    pub(crate) async fn step_towards(
        &self,
        end: &BackupPosition,
        state: &dyn AppliedStateRecords,
    ) -> Result<BackupStep, ApiError> {
        let replica = self.ctx.replica();
        let entries = replica.entries_after(end.index, MAX_INCREMENT_BYTES).await;
        let seal = &self.seal()?;
        let Some(mut entries) = entries.filter(|_| ShareEpochAndSignerKey::of(seal) == end.opener)
        else {
            return Ok(BackupStep::Whole);
        };

        entries.retain(|(index, _)| *index <= state.applied_index());
        let Some(last) = entries.last() else { return Ok(BackupStep::Nothing) };
        let Some(term) = replica.term_of(last) else { return Ok(BackupStep::Whole) };

        let point = BackupIncrement {
            at_ms: self.ctx.clock.wall_ms(),
            first: end.index + 1,
            entries: entries.iter().map(|(_, entry)| entry.to_vec().into()).collect(),
        };
        let sealed = point.sealed(&end.signature, |message| self.key_use.seal.sign(seal, message));
        let (bytes, signature) = sealed.ok_or_else(ApiError::sealed)?;

        // If not all entries fitted, keep the old counter so that the next call returns the rest.
        let index = point.last();
        let is_all = index == state.applied_index();
        let audited = if is_all { State(state).machine().next_audit } else { end.audited };
        Ok(BackupStep::Point(
            bytes,
            BackupPosition { term, index, at_ms: point.at_ms, audited, signature, ..end.clone() },
        ))
    }

    /// Waits for a short time until the scheduled backup has the log entries up to `index`. If they were purged before
    /// that, a full backup would have to replace the current file.
    pub(crate) async fn wait_until_backed_up(&self, index: u64) {
        self.wanted_index.store(index, Ordering::Relaxed);
        let deadline = Instant::now() + INCREMENT_WAIT;
        let is_behind = || {
            self.written.load().as_ref().is_some_and(|it| it.end.index < index)
                || self.ctx.offsite_index.lock().is_some_and(|it| (1..index).contains(&it))
        };
        while is_behind() && self.key_use.seal.is_open() && Instant::now() < deadline {
            sleep(INCREMENT_WAIT / 100).await;
        }
    }

    /// Records this node's newest scheduled backup; `None` if the node no longer writes any.
    pub fn note(&self, written: Option<WrittenBackup>) {
        self.written.store(written.map(Arc::new));
    }

    /// Sets the callback that previews which backup files a schedule would delete. Later calls are ignored.
    pub fn set_pruning_preview(&self, preview: BackupPrunePreviewHook) {
        self.preview.get_or_init(|| preview);
    }

    /// Returns this node's newest scheduled backup, if it includes the latest change to `key`.
    pub fn with_key(&self, key: &KeyRecord) -> Option<v1::Backup> {
        let written = self.written.load_full()?;
        (key.changed_at <= written.end.index).then(|| self.shown(&written))
    }

    fn shown(&self, WrittenBackup { file, end }: &WrittenBackup) -> v1::Backup {
        let (node, file) = (self.ctx.config.node_id, file.clone());
        v1::Backup { node, file, until: Some(timestamp(end.at_ms)) }
    }

    /// Sets or removes the backup schedule.
    pub async fn set_schedule(
        &self,
        call: &CallContext,
        request: &v1::ScheduleBackupsRequest,
        mutations: &MutationPipeline,
    ) -> Result<v1::BackupScheduleAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::ScheduleBackups>(request)?;
        self.ctx.refuse_in_rehearsal("writes no scheduled backups")?;
        let (action, on) = (Action::ManageMembers, AccessTarget::Cluster);
        let mutation = Mutation { call, idempotency, action, on };
        let mut schedule = None;
        let prepare = &mut |preparation: &PrepareContext<'_>| {
            let present = preparation.state.machine().backups;
            schedule = request.schedule.as_ref().map(|given| merged(given, present)).transpose()?;
            Ok(Command::ScheduleBackups(ScheduleBackups { schedule: schedule.clone() }))
        };
        let done = mutations.run(mutation, prepare).await?;
        let Effect::BackupsScheduled = done.effect else { return Err(unexpected_effect()) };
        let (log_index, replayed) = (done.index, done.replayed);
        let schedule = schedule.map(render);
        Ok(v1::BackupScheduleAnswer { schedule, newest: None, log_index, replayed })
    }

    /// Reports what a schedule would do on this node, without setting it.
    pub async fn preview_schedule(
        &self,
        call: &CallContext,
        request: &v1::PreviewBackupScheduleRequest,
    ) -> Result<v1::PreviewBackupScheduleAnswer, ApiError> {
        let point = self.ctx.fresh(call).await?;
        point.judge(call, Action::ManageMembers)?;
        self.ctx.refuse_in_rehearsal("writes no scheduled backups")?;
        let schedule = merged(&request.schedule.clone().unwrap_or_default(), self.schedule())?;
        let unreadable = |why: &str| {
            ApiError::field(
                "folder",
                format!("node {} cannot list the directory: {why}", self.ctx.config.node_id),
            )
        };
        let deleted_files = match self.preview.get() {
            Some(preview) => {
                let listed = preview(schedule, point.now.at_ms);
                let listed = tokio::time::timeout(call.deadline.remaining() / 2, listed).await;
                listed
                    .map_err(|_| unreadable("the operation timed out"))?
                    .map_err(|why| unreadable(&why))?
            }
            // A node without a backup writer deletes no files.
            None => Vec::new(),
        };
        Ok(v1::PreviewBackupScheduleAnswer {
            node: self.ctx.config.node_id,
            deleted: deleted_files.len() as u64,
            oldest: deleted_files.first().cloned().unwrap_or_default(),
            newest: deleted_files.last().cloned().unwrap_or_default(),
        })
    }

    /// Returns the backup schedule and this node's newest backup.
    pub async fn get_schedule(
        &self,
        call: &CallContext,
    ) -> Result<v1::BackupScheduleAnswer, ApiError> {
        self.ctx.fresh(call).await?.judge(call, Action::ManageMembers)?;
        let state = self.ctx.replica().state();
        let schedule = State(&*state).machine().backups;
        Ok(v1::BackupScheduleAnswer {
            schedule: schedule.map(render),
            newest: self.written.load_full().map(|written| self.shown(&written)),
            log_index: AppliedStateRecords::applied_index(&*state),
            replayed: false,
        })
    }
}

/// Converts a schedule to its API message.
pub fn render(BackupSchedule { every_ms, keep, folder }: BackupSchedule) -> v1::BackupSchedule {
    v1::BackupSchedule { every_s: every_ms / 1_000, keep, folder }
}

/// Returns the present schedule, or else the default one, with the values that are `given`.
pub fn merged(
    given: &v1::BackupSchedule,
    present: Option<BackupSchedule>,
) -> Result<BackupSchedule, ApiError> {
    let mut schedule = present.unwrap_or_else(|| BackupSchedule::default_in(String::new()));
    if given.every_s > 0 {
        schedule.every_ms = given.every_s.saturating_mul(1_000);
    }
    if given.keep > 0 {
        schedule.keep = given.keep;
    }
    if given.folder.is_empty() && schedule.folder.is_empty() {
        let refusal = ApiError::field("folder", "is required, because no backups are scheduled");
        return Err(refusal.with_next(advice!["name the directory with ", Folder]));
    }
    if !given.folder.is_empty() {
        schedule.folder.clone_from(&given.folder);
    }

    let Some(problem) = schedule.problems().into_iter().next() else { return Ok(schedule) };
    let field = match problem.field {
        PlanField::BackupInterval => "every_s",
        PlanField::BackupKeep => "keep",
        _ => "folder",
    };
    Err(ApiError::field(field, problem.text))
}
