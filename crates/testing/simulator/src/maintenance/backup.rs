//! Writes backups as a node's backup schedule does: a full backup first, then incremental points.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use conclave_service::backup::scheduled::{BackupPosition, BackupStep};
use conclave_testkit::SeededRng;
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::SimCluster;
use crate::cluster::host::NodeIncarnation;
use crate::plan::PlannedBackups;

/// Pause between two incremental backup points.
const PAUSE: Duration = Duration::from_millis(100);
/// Timeout of one backup step. A slower node is partitioned or has crashed, and another node takes over.
const BACKUP_STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// The newest backup file, kept on storage that faults do not affect. Clones share the file.
#[derive(Clone, Default)]
pub(crate) struct BackupFile(Arc<Mutex<Vec<u8>>>);

impl BackupFile {
    /// Returns the file's contents, which are empty until a node has made a backup.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        self.0.lock().unwrap().clone()
    }

    /// Keeps the file up to date during the planned time, and at least until there is one backup.
    pub(super) async fn write(
        self,
        cluster: SimCluster,
        planned: PlannedBackups,
        mut dice: SeededRng,
    ) {
        let until = Instant::now() + Duration::from_millis(planned.until_ms);
        sleep(Duration::from_millis(planned.from_ms)).await;
        let mut open: Option<(Arc<NodeIncarnation>, BackupPosition)> = None;
        while Instant::now() < until || self.0.lock().unwrap().is_empty() {
            sleep(PAUSE).await;
            let (life, end) = match open.take().filter(|(life, _)| life.alive.is()) {
                Some((life, end)) => (life, Some(end)),
                None => match cluster.life(1 + dice.below(cluster.plan().nodes().into()) as u32) {
                    Some(life) => (life, None),
                    None => continue,
                },
            };
            let written = timeout(BACKUP_STEP_TIMEOUT, self.continue_at(&life, end)).await;
            open = written.ok().flatten().map(|end| (life, end));
        }
    }

    /// Appends an incremental point after `end`, or writes a full backup. Returns the new end, or `None` on failure.
    pub(crate) async fn continue_at(
        &self,
        life: &NodeIncarnation,
        end: Option<BackupPosition>,
    ) -> Option<BackupPosition> {
        let backups = life.services.backups();
        backups.ready_at_ms().await?;
        if let Some(end) = end {
            match backups.next(&end).await.ok().filter(|_| life.alive.is())? {
                BackupStep::Nothing => return Some(end),
                BackupStep::Point(bytes, end) => {
                    self.0.lock().unwrap().extend(bytes);
                    return Some(end);
                }
                BackupStep::Whole => {}
            }
        }
        let whole = backups.whole().await.ok().filter(|_| life.alive.is())?;
        let mut bytes = Vec::new();
        while (bytes.len() as u64) < whole.length() {
            bytes.extend(whole.read(bytes.len() as u64).ok()?);
        }
        *self.0.lock().unwrap() = bytes;
        Some(whole.end)
    }
}
