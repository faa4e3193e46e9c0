//! Fast failover: followers replace a leader that is dead or silent without waiting for openraft's timers, which take
//! three to four election timeouts.
//!
//! A leader is dead when its append stream has closed and its address refuses connections, or when it introduces itself
//! after a restart. It is silent when it has sent nothing, and not answered a probe, for half an election timeout: its
//! host lost power, its process hangs, or packets are dropped. In both cases a follower drops the leader's lease and
//! campaigns. A live leader is unaffected, because followers that hear it refuse pre-votes.

use super::PeerTracker;
use super::scheduling_load::SchedulingLoad;
use crate::adapter::types::{RaftRoleMetrics, Vote};
use crate::transport::messages::{PeerRequest, PeerResponse};
use crate::transport::{TransportError, target_of};
use conclave_core::ports::replica::NodeRole;
use openraft::raft::TransferLeaderRequest;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Number of probes of the leader's address. A dying process does not close all its sockets at once.
const TRIES: u32 = 10;
/// Delay before each probe of the leader's address.
const PAUSE: Duration = Duration::from_millis(50);

/// The leader counts as silent after this many checks without a message. Counting checks instead of time means that a
/// pause of this process, or of a machine that it shares with the leader, does not count against the leader.
const SILENT_CHECKS: u32 = 15;
/// After this many checks a heartbeat is overdue, and the follower probes the leader.
const OVERDUE_CHECKS: u32 = 7;
/// After this many checks the follower supports other candidates. Fewer than [`SILENT_CHECKS`], because the followers
/// received their last heartbeats at slightly different times.
const DOUBTFUL_CHECKS: u32 = 12;

/// Answered probes that may stand in for heartbeats. A leader with a hung disk stops them in order to be replaced.
const MAX_ANSWERED_PROBES: u32 = 4;

/// Time that each voter gets to campaign before the next one starts: a few round trips and disk syncs.
const TURN: Duration = Duration::from_millis(150);
/// Between sites, a turn lasts this many round trips: for the pre-vote, the vote and the first heartbeat.
const ROUND_TRIPS_PER_TURN: u32 = 3;
/// Between sites, a leader may be silent for this many round trips, so that it can answer the probe.
const ROUND_TRIPS_OF_SILENCE: u32 = 4;
/// Number of times that each voter campaigns before falling back to the normal election timeout.
const CAMPAIGNS: u32 = 3;

/// What a follower needs to notice that the leader is gone, and to decide when to campaign.
#[derive(Default)]
pub(crate) struct FailoverState {
    /// Number of open inbound append streams.
    pub(crate) append_streams: AtomicU64,
    /// Incarnation number of the leader that opened the most recent inbound append stream.
    pub(crate) leader_incarnation: AtomicU64,
    /// Whether another voter is fit to lead while this one is not (sealed, skewed clock or unhealthy disk).
    pub(crate) is_less_fit: AtomicBool,
    /// Number of checks since the last message from the leader.
    silent_checks: AtomicU32,
    /// Number of probes that the leader has answered since its last append request.
    answered_probes: AtomicU32,
    /// The round-trip time to the farthest voter. It is zero unless members have sites.
    pub(crate) round_trip: parking_lot::Mutex<Duration>,
}

impl FailoverState {
    fn round_trip(&self) -> Duration {
        *self.round_trip.lock()
    }

    fn turn(&self) -> Duration {
        TURN.max(self.round_trip() * ROUND_TRIPS_PER_TURN)
    }
}

/// Watches for a silent leader until the member stops.
pub(crate) async fn watch_leader(peers: Arc<PeerTracker>) {
    let (local, silent_checks) = (&peers.local, &peers.failover.silent_checks);
    let silence = (local.config.election / 2).max(3 * local.config.heartbeat);
    let (mut watched, mut load) = (None, SchedulingLoad::default());
    while !local.is_stopping() {
        let silence = silence.max(peers.failover.round_trip() * ROUND_TRIPS_OF_SILENCE);
        // On an overloaded machine a healthy process can wait for a processor as long as a silent leader is given.
        let silence = if load.is_overloaded() { 2 * silence } else { silence };
        let due = Instant::now() + silence / SILENT_CHECKS;
        tokio::time::sleep_until(due).await;
        load.note_wakeup(due.elapsed());
        let followed = peers.followed();
        if std::mem::replace(&mut watched, followed) != followed {
            silent_checks.store(0, Ordering::Relaxed);
        }
        let Some(leader) = followed else {
            // The checks would be a third of an idle leader's wakeups.
            local.leadership_ends().await;
            continue;
        };
        let peers = peers.clone();
        match silent_checks.fetch_add(1, Ordering::Relaxed).wrapping_add(1) {
            OVERDUE_CHECKS => drop(tokio::spawn(peers.probe_overdue(leader, silence))),
            SILENT_CHECKS => drop(tokio::spawn(async move { peers.campaign(leader).await })),
            _ => {}
        }
    }
}

impl PeerTracker {
    /// Returns the member id of the leader, unless this member leads or knows no leader.
    fn followed(&self) -> Option<u64> {
        self.local.leader_id().filter(|leader| *leader != self.local.id())
    }

    /// Notes an append request from `member`, which matters only if it is the leader.
    pub(crate) fn heard_from(&self, member: u64) {
        if self.followed() == Some(member) {
            self.failover.answered_probes.store(0, Ordering::Relaxed);
            self.failover.silent_checks.store(0, Ordering::Relaxed);
        }
    }

    /// Asks a leader whose heartbeat is overdue whether it is merely busy.
    async fn probe_overdue(self: Arc<Self>, leader: u64, timeout: Duration) {
        if let Some(Ok(PeerResponse::Report(report))) = self.probe(leader, timeout).await
            && report.role == NodeRole::Leader
            && self.followed() == Some(leader)
            && self.failover.answered_probes.fetch_add(1, Ordering::Relaxed) < MAX_ANSWERED_PROBES
        {
            self.failover.silent_checks.store(0, Ordering::Relaxed);
        }
    }

    /// Requests a status report from `member`. Returns `None` if it is no longer the leader.
    async fn probe(
        &self,
        member: u64,
        timeout: Duration,
    ) -> Option<Result<PeerResponse, TransportError>> {
        let (_, node) = self.local.leader().filter(|(leader, _)| *leader == member)?;
        let request = PeerRequest::Report(None, 0);
        Some(self.local.transport()?.call(target_of(member, &node), request, timeout).await)
    }

    /// Returns whether a pre-vote request may be passed to openraft. A lease that was dropped stays dropped for the rest
    /// of the term, so openraft alone would not protect a leader that has become audible again.
    pub(crate) async fn admits_pre_vote(&self) -> bool {
        let Some(leader) = self.followed() else { return true };
        if !self.doubts_leader() {
            return false;
        }
        self.drop_lease(leader).await;
        true
    }

    /// Returns whether this member follows a leader that it has heard from lately.
    pub(super) fn hears_leader(&self) -> bool {
        self.followed().is_some() && !self.doubts_leader()
    }

    fn doubts_leader(&self) -> bool {
        self.failover.silent_checks.load(Ordering::Relaxed) >= DOUBTFUL_CHECKS
    }

    /// Called when the last append stream from `member` has closed. Starts a failover if that leader is dead.
    pub(crate) async fn on_append_streams_closed(&self, member: u64) {
        for _ in 0..TRIES {
            tokio::time::sleep(PAUSE).await;
            if self.failover.append_streams.load(Ordering::Relaxed) > 0 || self.local.is_stopping()
            {
                return;
            }
            match self.probe(member, self.failover.turn()).await {
                Some(Err(TransportError::Refused(_))) => return self.replace_leader(member).await,
                Some(Err(_)) => {}
                // The leader is still alive, or has been replaced.
                Some(Ok(_)) | None => return,
            }
        }
    }

    /// Replaces the leader `gone`, whose process has exited.
    pub(crate) async fn replace_leader(&self, gone: u64) {
        let was_silent = self.followed() != Some(gone)
            || self.failover.silent_checks.fetch_max(SILENT_CHECKS, Ordering::Relaxed)
                >= SILENT_CHECKS;
        if !was_silent {
            self.campaign(gone).await;
        }
    }

    /// Expires the lease of the leader `gone`. Returns its vote, or `None` if it is no longer the leader.
    async fn drop_lease(&self, gone: u64) -> Option<Vote> {
        let led = |now: &RaftRoleMetrics| (now.current_leader == Some(gone)).then_some(now.vote);
        let vote = self.local.server(led)??;
        // A transfer to the leader itself elects no member; it only expires the lease.
        let end_of_lease = TransferLeaderRequest::new(vote, gone, None);
        self.local.consensus()?.handle_transfer_leader(end_of_lease).await.ok().map(|_| vote)
    }

    /// Campaigns, taking turns with the other voters, until `gone` is replaced or heard again.
    async fn campaign(&self, gone: u64) {
        let local = &self.local;
        let Some(raft) = local.consensus() else { return };
        let Some((turn, voters)) = self.turn_after(gone) else { return };
        let Some(vote) = self.drop_lease(gone).await else { return };
        // A voter that is unfit to lead lets all the others campaign first. A witness already has its place in the order.
        let is_witness = local.desired_members().layout().is_witness(local.config.member.node_id);
        let turn = if self.failover.is_less_fit.load(Ordering::Relaxed) && !is_witness {
            turn + voters
        } else {
            turn
        };
        tracing::info!(
            leader = format!("{gone:016x}"),
            turn_ms = self.failover.turn().as_millis() as u64,
            "lost contact with the leader: electing a new one"
        );
        tokio::time::sleep(self.failover.turn() * turn).await;
        for _ in 0..CAMPAIGNS {
            let is_open =
                local.server(|now| now.vote == vote) == Some(true) && self.doubts_leader();
            if !is_open || local.is_stopping() || raft.trigger().elect(true).await.is_err() {
                return;
            }
            tokio::time::sleep(self.failover.turn() * voters).await;
        }
    }

    /// Returns this member's position among the voters other than `gone`, and the number of those voters.
    fn turn_after(&self, gone: u64) -> Option<(u32, u32)> {
        let membership = self.local.server(|now| now.membership_config.clone())?;
        let left = membership.membership().voter_ids().filter(|voter| *voter != gone);
        let mut left: Vec<u64> = left.collect();
        // The leader's whole site may be gone, so its voters come last. A witness comes before them, since it may be the only
        // survivor with the newest entries.
        let desired = self.local.desired_members();
        let node_of = |voter| membership.membership().get_node(&voter).map_or(0, |it| it.node_id);
        let site_of = |voter| desired.layout().site_of(node_of(voter));
        left.sort_unstable_by_key(|&voter| {
            (site_of(voter) == site_of(gone), desired.layout().is_witness(node_of(voter)), voter)
        });
        let turn = left.iter().position(|voter| *voter == self.local.id())?;
        Some((u32::try_from(turn).ok()?, u32::try_from(left.len()).ok()?))
    }
}
