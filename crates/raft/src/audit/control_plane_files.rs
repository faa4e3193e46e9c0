//! Maintains this member's control-plane audit log files: copies records from the state machine and fetches missing
//! ones from peers. The state machine drops old records once enough members have them (see `anchors`).

use crate::local::LocalMember;
use crate::transport::messages::{PeerRequest, PeerResponse};
use conclave_core::audit::AuditRecord;
use conclave_core::health::alarms::AlarmKind;
use conclave_core::ports::replica::Member;
use conclave_core::state::State;
use conclave_storage::audit::journal::AuditVerifyError;
use conclave_storage::{AuditGap, AuditScrubState, ThreadPriority};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// How often new audit records are copied from the state machine to the files, in one batch.
const COPY_INTERVAL: Duration = Duration::from_secs(1);
/// If the audit files stay ahead of the state this long, they are from a diverged history and are set aside.
const DIVERGENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// How often the audit files are checked for modification or deletion.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// Minimum duration of the tampering alarm: a deleted file may be refetched at once, but operators must know.
const MIN_ALARM_DURATION: Duration = Duration::from_secs(600);
/// Delay before retrying a gap in the audit log that no peer could fill.
const GAP_RETRY_DELAY: Duration = Duration::from_secs(3_600);
/// Timeout for fetching audit records from a peer.
const FETCH_TIMEOUT: Duration = Duration::from_secs(20);
/// Number of audit records copied or fetched per batch.
const PAGE: u64 = 1_000;
/// Maximum number of fetched audit records written to one file.
const FILE: usize = 50_000;
/// A file of fetched records also ends after this many bytes of facts, because it is built and read in memory.
const FILE_FACT_BYTES: usize = 8 << 20;

/// Keeps this member's control-plane audit files complete, and reads them for peers.
pub(crate) struct ControlAuditArchiver {
    pub(crate) local: Arc<LocalMember>,
    /// Held while reading records for a peer, so that only one such read runs at a time.
    pub(crate) reads_changes: tokio::sync::Mutex<()>,
}

/// State of the audit file check: the files seen so far, and when tampering was last detected.
#[derive(Default)]
struct AuditFileCheckState {
    seen: AuditScrubState,
    changed: Option<Instant>,
}

/// Copies control-plane audit records from the state machine to files until the member stops.
pub(crate) async fn run_audit_copier(archiver: Arc<ControlAuditArchiver>) {
    let local = &archiver.local;
    let mut ahead: Option<Instant> = None;
    while !local.is_stopping() {
        sleep(COPY_INTERVAL).await;
        let (files, next) = (&local.deps.audit, local.applier.newest().next_audit());
        // After a restart the files are ahead of the state until the log has been replayed.
        ahead = ahead.or(Some(Instant::now())).filter(|_| files.changes.next() > next);
        let copied = if ahead.is_some_and(|since| since.elapsed() >= DIVERGENCE_TIMEOUT) {
            let changes = files.changes.clone();
            archiver.on_disk(move || changes.end_before(next)).await
        } else if files.changes.next() < next || files.uses.is_held_up() {
            let this = archiver.clone();
            archiver.on_disk(move || this.copy_changes()).await
        } else {
            Some(Ok(()))
        };
        let Some(copied) = copied else { continue };
        files.uses.set_suspended(copied.is_err());
        archiver.update_audit_blocked_alarm(copied.err());
    }
}

/// Detects missing or modified audit files and refetches their records, until the member stops.
pub(crate) async fn run_audit_repair(archiver: Arc<ControlAuditArchiver>) {
    let local = &archiver.local;
    let (mut found, mut nowhere, mut is_checked) = (AuditFileCheckState::default(), None, false);
    let backlog = local.backlog();
    while !local.is_stopping() {
        // Wait for the first records to be copied: the files start out empty.
        sleep(2 * COPY_INTERVAL).await;
        archiver.check_audit_files(&mut found).await;
        archiver.fill_gaps(&mut nowhere).await;
        // Verify once, but not before there are records to verify against, and not while catching up.
        if !is_checked && local.deps.audit.changes.next() > 0 && !backlog.should_postpone_check() {
            is_checked = true;
            if found.changed.is_none() {
                archiver.check_once(&mut found).await;
            }
        }
        sleep(FILE_CHECK_INTERVAL).await;
    }
}

impl ControlAuditArchiver {
    /// Runs blocking disk I/O on a background thread. Returns `None` if no thread can be spawned.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let (done, end) = oneshot::channel();
        let work = Box::pin(async move {
            // The receiver is gone if the member is stopping.
            let _ = done.send(work());
        });
        self.local.deps.spawner.spawn("audit-files", ThreadPriority::Background, work).ok()?;
        end.await.ok()
    }

    /// Reads control-plane audit records from this member's files, starting at sequence number `from`.
    pub(crate) async fn read_changes(&self, from: u64) -> io::Result<Vec<AuditRecord>> {
        // Allow one read at a time: each uses a thread and several megabytes.
        let _turn = self.reads_changes.lock().await;
        let files = self.local.deps.audit.changes.clone();
        let read = self.on_disk(move || files.read(from)).await;
        read.ok_or_else(|| io::Error::other("no thread is available to read the audit log"))?
    }

    /// Appends to the files all audit records that the state machine has added since the last call.
    fn copy_changes(&self) -> io::Result<()> {
        let files = &self.local.deps.audit.changes;
        loop {
            let newest = self.local.applier.newest();
            let records = State(newest.records()).audit(files.next(), PAGE as usize);
            drop(newest);
            let Some(first) = records.first() else { return Ok(()) };
            // On a hash chain mismatch the newest file is set aside, and the state's records replace it.
            if files.check_continuation(first)? {
                files.append(&records)?;
            }
        }
    }

    fn update_audit_blocked_alarm(&self, error: Option<io::Error>) {
        let why = error.map(|error| error.to_string());
        let of_uses =
            self.local.deps.audit.uses.is_blocked().then(|| "see the node's log".to_owned());
        match why.or(of_uses) {
            Some(why) => self.local.raise_alarm(
                AlarmKind::AuditBlocked,
                format!("the node cannot write its audit log and is rejecting requests: {why}"),
                "free up space on the disk that holds the node's data directory; the node will then recover \
                 automatically",
            ),
            None => self.local.deps.alarms.clear(AlarmKind::AuditBlocked),
        }
    }

    /// Verifies the audit hash chains after startup: the files may have been modified while the node was down.
    async fn check_once(&self, found: &mut AuditFileCheckState) {
        let files = self.local.deps.audit.clone();
        if let Some(Err(broken @ AuditVerifyError::Chain { .. })) =
            self.on_disk(move || files.verify()).await
        {
            found.changed = Some(Instant::now());
            self.raise_audit_changed_alarm(&format!(
                "the node's audit log failed verification: {broken}"
            ));
        }
    }

    /// Checks the audit files for tampering, and deletes those past the retention period.
    async fn check_audit_files(&self, found: &mut AuditFileCheckState) {
        let (files, mut seen) = (self.local.deps.audit.clone(), std::mem::take(&mut found.seen));
        let since_ms = self.changes_kept_since_ms();
        let looked = self.on_disk(move || {
            files.changes.forget_before(since_ms);
            (files.look(&mut seen), seen)
        });
        let Some((changed, seen)) = looked.await else { return };
        found.seen = seen;
        match changed {
            Ok(changed) if !changed.is_empty() => {
                found.changed = Some(Instant::now());
                let names = changed.join(", ");
                self.raise_audit_changed_alarm(&format!(
                    "audit log files were removed or modified: {names}"
                ));
            }
            Ok(_) if found.changed.is_none_or(|at| at.elapsed() >= MIN_ALARM_DURATION) => {
                self.local.deps.alarms.clear(AlarmKind::AuditChanged);
            }
            Ok(_) => {}
            Err(error) => tracing::warn!(%error, "cannot check the audit log files"),
        }
    }

    fn raise_audit_changed_alarm(&self, text: &str) {
        let next = "check who has write access to the data directory and whether the machine crashed; to see \
             which records \
             are lost, run `conclave audit verify` on a copy of the `audit` directory. This alarm clears after ten \
             minutes";
        self.local.raise_alarm(AlarmKind::AuditChanged, text, next);
    }

    /// Fills gaps in the audit files with records from the state machine or from a peer.
    async fn fill_gaps(&self, nowhere: &mut Option<(AuditGap, Instant)>) {
        let files = &self.local.deps.audit.changes;
        while let Some(gap) = files.gap(self.changes_kept_since_ms()) {
            let is_nowhere =
                |(what, at): &(AuditGap, Instant)| *what == gap && at.elapsed() < GAP_RETRY_DELAY;
            if self.local.is_stopping() || nowhere.as_ref().is_some_and(is_nowhere) {
                return;
            }
            let (mut left, mut pages) = (gap.clone(), Vec::new());
            let mut bytes = 0;
            while !left.records.is_empty()
                && pages.len() * (PAGE as usize) < FILE
                && bytes < FILE_FACT_BYTES
            {
                let Some(page) = self.end_of_gap(&left).await else { break };
                left = left.before(&page[0]);
                let facts = page.iter().filter_map(|record| record.about.as_ref());
                bytes += facts.map(|about| about.text_bytes()).sum::<usize>();
                pages.push(page);
            }
            let records: Vec<_> = pages.into_iter().rev().flatten().collect();
            let Some(first) = records.first().map(|first| first.seq) else {
                tracing::warn!(records = ?gap.records, "no other node has these audit records");
                files.give_up(gap.records.end);
                *nowhere = Some((gap, Instant::now()));
                return;
            };
            let (count, files) = (records.len(), files.clone());
            match self.on_disk(move || files.fill(&gap, &records)).await {
                Some(Ok(())) => tracing::info!(
                    first,
                    count,
                    "recovered missing audit records from another node"
                ),
                Some(Err(error)) => {
                    tracing::warn!(%error, "missing audit records cannot be written");
                    return;
                }
                None => return,
            }
        }
    }

    /// Fetches the last page of a gap from the local state or, failing that, from the first peer that has it.
    async fn end_of_gap(&self, gap: &AuditGap) -> Option<Vec<AuditRecord>> {
        let from = gap.records.end.saturating_sub(PAGE).max(gap.records.start);
        let are_good = |records: &mut Vec<AuditRecord>| {
            records.retain(|record| record.seq < gap.records.end);
            gap.ends_with(records)
        };
        let mut own = State(self.local.applier.newest().records()).audit(from, PAGE as usize);
        if are_good(&mut own) {
            return Some(own);
        }
        let own = self.local.id();
        for member in self.local.members().iter().filter(|member| member.member != own) {
            let mut records = self.changes_of(member, from..gap.records.end).await;
            if are_good(&mut records) {
                return Some(records);
            }
        }
        None
    }

    /// Fetches a range of audit records from a peer. Each response holds records from only one file.
    async fn changes_of(&self, member: &Member, wanted: Range<u64>) -> Vec<AuditRecord> {
        let (mut records, mut next) = (Vec::new(), wanted.start);
        while next < wanted.end {
            let asked = self.local.ask(member, PeerRequest::Changes(next), FETCH_TIMEOUT).await;
            let Ok(PeerResponse::Changes(more)) = asked else { break };
            let Some(last) = more.last().filter(|last| last.seq >= next) else { break };
            next = last.seq.saturating_add(1);
            records.extend(more.into_iter().filter(|record| record.seq < wanted.end));
            if records.len() > PAGE as usize {
                break;
            }
        }
        records
    }

    /// Returns the retention cutoff: control-plane audit records older than this time are deleted.
    fn changes_kept_since_ms(&self) -> u64 {
        let kept = u64::try_from(self.local.config.keep_changes.as_millis()).unwrap_or(u64::MAX);
        self.local.applier.newest().time().at_ms.saturating_sub(kept)
    }
}
