//! Confirms a snapshot received from a peer, which could have forged it with its own roles and tokens. On arrival,
//! `is_known` compares its digest with those that the other voters still have. This member then serves no requests from
//! that state until a third member reports the same digest.

use crate::adapter::types::io_error;
use crate::node::RaftNodeState;
use conclave_core::codec::{self, Encodable};
use conclave_core::mutants::Mutant;
use conclave_core::ports::replica::Member;
use conclave_storage::MetaKey;
use futures::future::join_all;
use minicbor::{Decode, Encode};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Log metadata key that persists an unconfirmed snapshot across restarts.
const UNCONFIRMED_SNAPSHOT_KEY: MetaKey = MetaKey::new("foreign-state");
/// Delay between attempts to have the other voters confirm a snapshot.
const PAUSE: Duration = Duration::from_millis(50);
/// How long a peer may take to apply up to the same log index and report its state digest.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// An unconfirmed snapshot's last log index, and the voters that may confirm it. The voters are taken from before the
/// installation, because a forged snapshot could list any members.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct UnconfirmedSnapshot {
    #[n(0)]
    index: u64,
    #[n(1)]
    others: Vec<Member>,
}

impl Encodable for UnconfirmedSnapshot {}

/// Tracks the newest snapshot received from a peer that no third member has confirmed yet.
#[derive(Default)]
pub(crate) struct SnapshotConfirmation(watch::Sender<Option<UnconfirmedSnapshot>>);

impl SnapshotConfirmation {
    /// Returns whether a snapshot is unconfirmed. If so, this member serves no reads and proposes no client commands.
    pub(crate) fn is_there(&self) -> bool {
        self.0.borrow().is_some()
    }
}

impl RaftNodeState {
    /// Waits until any snapshot received from a peer is confirmed. Returns false on timeout.
    pub(crate) async fn is_confirmed_within(&self, timeout: Duration) -> bool {
        if !self.unconfirmed.is_there() {
            return true;
        }
        let mut newest = self.unconfirmed.0.subscribe();
        tokio::time::timeout(timeout, newest.wait_for(Option::is_none)).await.is_ok()
    }

    /// Durably marks the snapshot at `index` from node `sender` as unconfirmed. Call before installing it.
    pub(crate) async fn mark_snapshot_unconfirmed(
        self: &Arc<Self>,
        sender: u32,
        index: Option<u64>,
    ) -> io::Result<()> {
        if Mutant::AnyStateCounts.active() {
            return Ok(());
        }
        let own = self.member_id().0;
        let mut others = self.members();
        others.retain(|it| it.voter && it.member != own && it.node_id != sender);
        let foreign = UnconfirmedSnapshot { index: index.unwrap_or(0), others };
        let before = self.unconfirmed.0.send_replace(Some(foreign.clone()));
        let noted = vec![(UNCONFIRMED_SNAPSHOT_KEY, Some(codec::encode(&foreign)))];
        self.log.write_meta(noted).await.map_err(io_error)?;
        if before.is_none() {
            tokio::spawn(confirm(self.clone()));
        }
        Ok(())
    }

    /// Resumes confirming a snapshot that was still unconfirmed before a restart.
    pub(crate) fn resume_snapshot_confirmation(self: &Arc<Self>) -> io::Result<()> {
        if let Some(noted) = self.log.meta(UNCONFIRMED_SNAPSHOT_KEY) {
            self.unconfirmed.0.send_replace(Some(codec::decode(&noted).map_err(io_error)?));
            tokio::spawn(confirm(self.clone()));
        }
        Ok(())
    }

    /// Returns whether a voter other than this member and the sender has the same state digest, at or after the
    /// snapshot's index. Also true if no such voter responds, because the cluster must stay available.
    async fn is_confirmed(&self, foreign: &UnconfirmedSnapshot) -> bool {
        let applied = *self.applied.borrow();
        let Some(index) = applied.filter(|applied| *applied >= foreign.index) else { return false };
        let Some(digest) = self.digests.at(index) else { return false };
        let asked =
            foreign.others.iter().map(|it| self.report_of(it, Some(index), CONFIRM_TIMEOUT));
        let mut reports: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        // Ignore members that may have been rolled back: they wait, and apply no further entries.
        reports.retain(|report| !report.has_old_data());
        let digest = Some(digest.to_string());
        reports.is_empty() || reports.iter().any(|report| report.state_digest == digest)
    }
}

async fn confirm(inner: Arc<RaftNodeState>) {
    while !inner.is_stopping() {
        let Some(foreign) = inner.unconfirmed.0.borrow().clone() else { return };
        if inner.is_confirmed(&foreign).await {
            // If this write is lost, the next start merely repeats the confirmation.
            let _ = inner.log.write_meta(vec![(UNCONFIRMED_SNAPSHOT_KEY, None)]).await;
            let is_newest = |newest: &mut Option<UnconfirmedSnapshot>| {
                newest.take_if(|newest| *newest == foreign).is_some()
            };
            if inner.unconfirmed.0.send_if_modified(is_newest) {
                return;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}
