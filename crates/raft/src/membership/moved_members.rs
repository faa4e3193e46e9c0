//! Adopts the new address of a member that has moved, once the member can be reached there.
//!
//! Until then the old address stays in use, so that a wrong `advertise` setting cannot cut a member off.

use super::PeerTracker;
use crate::transport::PeerTarget;
use crate::transport::messages::PeerRequest;
use conclave_core::ports::replica::Member;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// How long a member has to respond at its new address.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay between checks, which doubles up to [`MAX_CHECK_PAUSE`].
const FIRST_CHECK_PAUSE: Duration = Duration::from_millis(100);
const MAX_CHECK_PAUSE: Duration = Duration::from_secs(2);

impl PeerTracker {
    /// Handles the addresses that the member `known` has announced in an authenticated introduction.
    pub(super) async fn note_addresses(
        self: &Arc<Self>,
        known: &Member,
        announced: Member,
    ) -> io::Result<()> {
        if self.local.addresses.current(known).peer == announced.peer {
            if let Some(moving) = self.nodes.moving.lock().get_mut(&known.member) {
                *moving = None;
            }
            return self.local.addresses.learn(known, &announced).await;
        }
        if self.nodes.moving.lock().insert(known.member, Some(announced)).is_none() {
            tokio::spawn(self.clone().follow_move(known.clone()));
        }
        Ok(())
    }

    /// Tries a member's latest announced address until it responds there, or withdraws the address.
    async fn follow_move(self: Arc<Self>, known: Member) {
        let mut pause = FIRST_CHECK_PAUSE;
        while let Some(announced) = self.next_to_check(known.member) {
            if self.responds_at(&announced).await
                && self.local.addresses.learn(&known, &announced).await.is_ok()
            {
                if let Some(moving) = self.nodes.moving.lock().get_mut(&known.member) {
                    moving.take_if(|latest| *latest == announced);
                }
                continue;
            }
            if pause < MAX_CHECK_PAUSE && 2 * pause >= MAX_CHECK_PAUSE {
                tracing::warn!(
                    node = known.node_id,
                    announced = announced.peer,
                    in_use = self.local.addresses.current(&known).peer,
                    "a member cannot be reached at its new address; check its peer.advertise"
                );
            }
            tokio::time::sleep(pause).await;
            pause = (2 * pause).min(MAX_CHECK_PAUSE);
        }
    }

    /// Returns the announcement to check. If there is none, notes that the member's task has ended.
    fn next_to_check(&self, member: u64) -> Option<Member> {
        let is_wanted =
            !self.local.is_stopping() && self.local.members().iter().any(|it| it.member == member);
        let mut moving = self.nodes.moving.lock();
        let announced = moving.get(&member).cloned().flatten().filter(|_| is_wanted);
        if announced.is_none() {
            moving.remove(&member);
        }
        announced
    }

    async fn responds_at(&self, announced: &Member) -> bool {
        // With a member id, the request would go to the address in use.
        let to = PeerTarget {
            node_id: announced.node_id,
            member: None,
            address: announced.peer.clone(),
        };
        let Some(transport) = self.local.transport() else { return false };
        transport.call(to, PeerRequest::Report(None, 0), CHECK_TIMEOUT).await.is_ok()
    }
}
