//! A member whose state is lost, but not its log: it gets the state from another member before it takes part. Until then
//! it neither votes nor acknowledges anything.

use crate::handler::UNKNOWN_STATE;
use crate::join::peers;
use crate::log_store::stored_vote;
use crate::machine::{SnapshotData, read_applied};
use crate::network::{SNAPSHOT_IDLE, target_of};
use crate::node::Inner;
use crate::transport::{NotAdmitted, Target, TransportError};
use crate::types::{Vote, io_error};
use crate::wire::{Answer, Header, Request, SnapshotHead};
use conclave_core::mutants::Mutant;
use futures::StreamExt;
use futures::stream::BoxStream;
use openraft::storage::RaftStateMachine;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// How long a member has to say that it sends its state.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);
/// How often it is looked whether the state has come, and how long nothing may be under way before another member is
/// asked.
const LOOK_EVERY: Duration = Duration::from_millis(100);
const STARTS_WITHIN: Duration = Duration::from_secs(2);

impl Inner {
    /// Whether the state lacks entries that the log no longer has.
    pub(crate) fn lacks_state(&self) -> io::Result<bool> {
        let applied = read_applied(&self.state.read())?.index();
        let is_old = applied < self.log.purged_index();
        Ok(is_old && !(applied.is_some() && Mutant::StateOfAnyAge.active()))
    }

    /// Waits until there is a state that the log goes on from.
    pub(crate) async fn rebuild_state(&self) -> io::Result<()> {
        tracing::warn!("the state of this node is lost; the node gets it from another one");
        while !self.is_stopping() {
            // Without a state, the configuration and what others tell say who is there.
            for target in peers(self)? {
                let node = target.node_id;
                if self.has_state_of(target).await? {
                    tracing::info!(node, "the state of this node was rebuilt from another one");
                    return Ok(());
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    /// Asks a member for its state, and waits as long as something comes.
    async fn has_state_of(&self, target: Target) -> io::Result<bool> {
        let Some(transport) = self.transport() else { return Ok(false) };
        let node = target.node_id;
        *self.asked_for_state.lock().await = Some(node);
        match transport.call(target, Request::SendState, ANSWERS_WITHIN).await {
            Ok(Answer::Confirmed(true)) => {}
            answer => {
                tracing::debug!(node, ?answer, "the member does not send its state");
                return Ok(false);
            }
        }
        let mut idle_since = Instant::now();
        while idle_since.elapsed() < STARTS_WITHIN && !self.is_stopping() {
            tokio::time::sleep(LOOK_EVERY).await;
            if !self.lacks_state()? {
                return Ok(true);
            }
            if self.states_arriving.load(Ordering::Relaxed) > 0 {
                idle_since = Instant::now();
            }
        }
        Ok(false)
    }

    /// Sends this member's state to one that has lost its own.
    pub(crate) async fn send_state(&self, to: &Header) -> Result<(), TransportError> {
        let lost = |error: &dyn std::fmt::Display| TransportError::NotSent(error.to_string());
        let member = self.members().into_iter().find(|member| member.member == to.member);
        let member = member.ok_or_else(|| lost(&"it is no member"))?;
        let transport = self.transport().ok_or_else(|| lost(&"this member is starting"))?;
        let current = self.machine.clone().get_current_snapshot().await;
        let snapshot = current.map_err(|error| lost(&error))?;
        let snapshot = snapshot.ok_or_else(|| lost(&"this member has no state"))?;
        let vote = stored_vote(&self.log).map_err(|error| lost(&error))?.unwrap_or_else(nobody);
        let head = SnapshotHead { vote, meta: snapshot.meta };
        let out = self.machine.snapshots().prepare(snapshot.snapshot).await;
        let out = out.map_err(|error| lost(&error))?;
        let target = target_of(member.member, &member);
        self.snapshot_audit().record(member.node_id, &head.meta, &out.file);
        // It says that it is starting, whatever came of it: its own log tells.
        let _ = transport.snapshot(target, head, out.file.clone(), SNAPSHOT_IDLE).await;
        Ok(())
    }

    /// Takes a state that this member has asked for. Whoever sends it gets no answer that consensus could take for one.
    pub(crate) async fn take_state(
        self: &Arc<Self>,
        from: u32,
        head: &SnapshotHead,
        mut chunks: BoxStream<'static, Result<Vec<u8>, NotAdmitted>>,
    ) -> io::Result<()> {
        if *self.asked_for_state.lock().await != Some(from) || !self.lacks_state()? {
            return Err(io_error("this member is starting, and has not asked for a state"));
        }
        self.states_arriving.fetch_add(1, Ordering::Relaxed);
        let taken = self.take(from, head, &mut chunks).await;
        self.states_arriving.fetch_sub(1, Ordering::Relaxed);
        taken
    }

    async fn take(
        self: &Arc<Self>,
        from: u32,
        head: &SnapshotHead,
        chunks: &mut BoxStream<'static, Result<Vec<u8>, NotAdmitted>>,
    ) -> io::Result<()> {
        let receiver = self.machine.snapshots().receive()?;
        while let Some(chunk) = chunks.next().await {
            receiver.write(chunk.map_err(io_error)?).await?;
        }
        let arrived = receiver.finish().await?;
        if !self.is_known(&arrived, from).await {
            return Err(io_error(UNKNOWN_STATE));
        }
        let covers = arrived.meta.last_log_id.map(|id| id.index);
        let is_old = covers < self.log.purged_index() && !Mutant::StateOfAnyAge.active();
        // Held to the end: that of another member may have come meanwhile, and consensus have begun.
        let asked = self.asked_for_state.lock().await;
        if *asked != Some(from) || !self.lacks_state()? || arrived.meta != head.meta || is_old {
            return Err(io_error("the state is not the one that is needed"));
        }
        let state = SnapshotData::New(arrived.state);
        self.takes_state_of(from, covers).await?;
        self.machine.clone().install_snapshot(&arrived.meta, state).await
    }
}

/// The vote of a member that has never given one.
fn nobody() -> Vote {
    Vote::new(0, 0)
}
