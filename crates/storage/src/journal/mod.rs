//! The journal of uses on disk: for each worker of a node a chain of segments in `audit/`.
//!
//! A record is written (not synced) before the answer of its call leaves, so a killed process loses
//! none; everything is synced every [`AUDIT_SYNC_INTERVAL`]. Reading order: [`Journal`],
//! [`Journals`]; `segment.rs` has the bytes, `open.rs` what a start finds, `directory.rs` the bound.
//!
//! Deliberately absent: what a record means, and who may read it; sending records anywhere.

mod directory;
mod open;
mod read;
mod search;
mod segment;
mod verify;
mod worker;

use parking_lot::Mutex;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use conclave_core::audit::JournalEnd;
use conclave_core::seams::Clock;
use tokio::sync::Notify;

use crate::audit_files::Length;
use crate::error::OpenError;
use crate::fatal::FatalHook;
use crate::limits::AUDIT_SYNC_INTERVAL;
use crate::seams::Disk;

use directory::{COPIES, Directory};

pub use directory::{AUDIT_DIRECTORY, REFUSED};
pub use verify::{Anchor, Anchors, Broken, Checked, contradiction, of_journals, verify};
pub(crate) use verify::{Folder, verify_in};
pub use worker::Journal;

/// What the segments of a node say of it, and how much is kept.
#[derive(Clone, Debug)]
pub struct JournalConfig {
    /// Name of the cluster.
    pub cluster: String,
    /// Node id.
    pub node: u32,
    /// Member id.
    pub member: u64,
    /// The journals: one for each runtime that serves clients, and [`REFUSED`].
    pub workers: RangeInclusive<u32>,
    /// Whether there is also a journal of copies of the state.
    pub records_copies: bool,
    /// Bytes that all segments of the node may take together.
    pub keep_bytes: u64,
    /// Whether answers wait until their records are durable.
    pub answers_wait: bool,
}

/// The journals of a node.
pub struct Journals {
    journals: Vec<Arc<Journal>>,
    directory: Arc<Directory>,
    /// Held by whoever reads segments.
    spans: Mutex<search::Spans>,
    work: Arc<Notify>,
    fatal: FatalHook,
}

impl Journals {
    /// Opens the journals of `config.workers`, each at the end of its chain, or at the
    /// start of one. What a killed process or a crash of the machine has left is put in order, with a
    /// line in the log.
    ///
    /// # Errors
    /// Whatever the disk answers, or a segment of a newer release.
    pub fn open(
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        config: JournalConfig,
        fatal: FatalHook,
    ) -> Result<Journals, OpenError> {
        let work = Arc::new(Notify::new());
        let (directory, journals) = open::open(disk, clock, config, &fatal, &work)?;
        Ok(Journals { journals, directory, spans: Mutex::default(), work, fatal })
    }

    /// The journals of the workers, in order.
    pub fn all(&self) -> &[Arc<Journal>] {
        &self.journals[..self.directory.config.workers.clone().count()]
    }

    /// The journal of copies of the state, if the configuration has one.
    pub fn copies(&self) -> Option<&Arc<Journal>> {
        self.journals.iter().find(|journal| journal.worker() == COPIES)
    }

    /// Syncs what was written since the last time. A sync that fails ends the node.
    pub fn sync(&self) {
        self.journals.iter().for_each(|journal| journal.sync());
    }

    /// How far each journal is durable.
    pub fn ends(&self) -> Vec<JournalEnd> {
        self.journals.iter().map(|journal| journal.end()).collect()
    }

    /// All files, with their lengths.
    pub(crate) fn lengths(&self) -> Vec<(String, Length)> {
        // Those that are written come first: one that is closed meanwhile is among the others.
        let open: Vec<_> = self.journals.iter().map(|journal| journal.length()).collect();
        open.into_iter().chain(self.directory.lengths()).collect()
    }

    /// Somebody has removed or cut a file. If it is written, what it had is still there.
    pub(crate) fn put_back(&self, name: &str) -> io::Result<()> {
        self.directory.has_changed(name)?;
        self.journals.iter().try_for_each(|journal| journal.put_back(name))
    }

    /// Whether one of them cannot be written.
    pub fn is_blocked(&self) -> bool {
        self.journals.iter().any(|journal| journal.cannot_write())
    }

    /// While other audit records cannot be written, nothing is recorded here either.
    pub fn hold_up(&self, is_held_up: bool) {
        self.directory.is_held_up.store(is_held_up, Ordering::Release);
    }

    /// Whether other audit records cannot be written.
    pub fn is_held_up(&self) -> bool {
        self.directory.is_held_up.load(Ordering::Acquire)
    }

    /// Syncs whatever is written at most [`AUDIT_SYNC_INTERVAL`] later, or at once if answers wait for it; and looks whether a journal
    /// that could not be written can be written again. Goes on until it is dropped, or a sync fails.
    pub async fn keep_synced(&self) {
        while !self.fatal.raised() {
            self.work.notified().await;
            if !self.directory.config.answers_wait || self.is_blocked() {
                tokio::time::sleep(AUDIT_SYNC_INTERVAL).await;
            }
            self.sync();
            self.journals.iter().for_each(|journal| journal.probe());
            if self.is_blocked() {
                self.work.notify_one();
            }
        }
    }
}

impl std::fmt::Debug for Journals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Journals").field("workers", &self.journals.len()).finish()
    }
}
