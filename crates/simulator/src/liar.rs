//! A member that lies: beside what a node says, somebody speaks with its identity; and while it leads, entries of the
//! log say what is not so.
//!
//! Raft trusts its members: a leader that writes over what others have loses what was acknowledged, and nobody is
//! promised anything else. So the node's own consensus leads, and its lies are entries like all others.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use conclave_core::command::{Command, DisableKey, RaiseFeatureLevel, Tick};
use conclave_core::digest::StateDigest;
use conclave_core::entry::{Caller, CredentialRef, Entry, Proposal, Stamp};
use conclave_core::ids::RequestId;
use conclave_core::records::Table;
use conclave_core::replica::{Barrier, BoxFuture, KnownTime, NodeReport, NodeRole, Replica};
use conclave_core::state::State;
use conclave_raft::PeerSide;
use conclave_raft::transport::{Handler, NotAdmitted, Shown, Target};
use conclave_raft::types::Payload;
use conclave_raft::wire::{
    Answer, Header, HelloAnswer, Leadership, Request, Seen, SnapshotAnswer, SnapshotHead,
};
use conclave_testkit::Dice;
use futures::stream::BoxStream;
use tokio::time::sleep;
use uuid::Uuid;

use super::cluster::SimCluster;
use super::seat::Life;

/// Pause between two lies.
const PAUSE_MS: u64 = 100;
/// How long an answer is waited for.
const PATIENCE: Duration = Duration::from_secs(1);
/// Ten years: no clock of a run is so far ahead.
const FAR_AHEAD_MS: u64 = 10 * 365 * 24 * 3_600_000;
/// No release has it.
const NO_LEVEL: u32 = 1_000;

/// Lies to the other members in the name of a node, while that is up.
pub(super) async fn lie(cluster: &SimCluster, node: u32, mut dice: Dice) {
    loop {
        sleep(Duration::from_millis(1 + dice.below(PAUSE_MS))).await;
        let Some(life) = cluster.life(node) else { continue };
        hand_over_foreign_keys(&life, true);
        if dice.chance(75) {
            tell(cluster, &life, &mut dice).await;
        } else if let Some(lie) = untrue(&life, &mut dice) {
            write(&life, lie).await;
        }
    }
}

/// Says something to another member.
async fn tell(cluster: &SimCluster, life: &Life, dice: &mut Dice) {
    let (members, own) = (life.raft.members(), life.raft.member_id().0);
    let others: Vec<_> = members.iter().filter(|member| member.member != own).collect();
    if others.is_empty() {
        return;
    }
    let other = others[dice.below(others.len() as u64) as usize];
    let to =
        Target { node_id: other.node_id, member: Some(other.member), address: other.peer.clone() };
    let last = Leadership { term: u64::MAX, leader: own };
    let lie = match dice.below(6) {
        0 => Some(Request::Confirm(last)),
        1 => Some(Request::ReadIndex(Some(last))),
        2 => Some(Request::Seal(vec![0; dice.below(100) as usize])),
        _ => forged(life, dice).map(|forged| Request::Propose(Box::new(forged))),
    };
    if let Some(lie) = lie {
        // Whatever comes of it.
        let transport = cluster.net().transport(life.node, life.alive.clone());
        drop(transport.call(to, lie, PATIENCE).await);
    }
}

/// Writes into the log, if the node leads.
async fn write(life: &Life, lie: Payload) {
    #[cfg(debug_assertions)]
    life.raft.forge(lie).await;
    // The simulator finds nothing in a release, which has no such thing.
    #[cfg(not(debug_assertions))]
    let _ = (life, lie);
}

/// Whether the node hands wrapping keys of its own making to those that are sealed.
pub(super) fn hand_over_foreign_keys(life: &Life, lies: bool) {
    #[cfg(debug_assertions)]
    life.services.hand_over_foreign_keys(lies);
    #[cfg(not(debug_assertions))]
    let _ = (life, lies);
}

/// What only a leader can say, at a time that has come.
fn untrue(life: &Life, dice: &mut Dice) -> Option<Payload> {
    let state = life.raft.state();
    let level = Command::RaiseFeatureLevel(RaiseFeatureLevel { level: NO_LEVEL });
    let proposal = match dice.below(3) {
        0 => {
            let mut digest = StateDigest::default();
            digest.add(Table::Meta, &dice.roll().to_be_bytes(), b"not so");
            return Some(Payload::DigestCheck { index: state.applied_index(), digest });
        }
        1 => of_the_cluster(level),
        _ => forged(life, dice)?,
    };
    let stamp = State(&*state).machine().time();
    Some(Payload::command(Entry { stamp, proposal }))
}

/// Says that ten years have passed, if the node leads and the others can do without it: they take nothing from it any
/// more. False: it has said nothing.
pub(super) async fn claim_time(cluster: &SimCluster, node: u32) -> bool {
    let Some(life) = cluster.life(node) else { return false };
    let leads = life.raft.report(None, Duration::ZERO).await.role == NodeRole::Leader;
    let mut taking_part = Vec::new();
    for life in cluster.up() {
        // One that still waits because of a lie counts for nothing.
        if life.raft.report(None, Duration::ZERO).await.role != NodeRole::Candidate {
            taking_part.push(life.raft.member_id().0);
        }
    }
    let voters = life.raft.members().into_iter().filter(|member| member.voter);
    let can_go = leads && voters.map(|voter| voter.member).all(|it| taking_part.contains(&it));
    if can_go {
        let now = State(&*life.raft.state()).machine().time();
        let stamp = Stamp::at(now.unscaled_ms + FAR_AHEAD_MS);
        let proposal = of_the_cluster(Command::Tick(Tick));
        write(&life, Payload::command(Entry { stamp, proposal })).await;
    }
    can_go
}

/// What the cluster does by itself, without the proof of an unsealed member.
fn of_the_cluster(command: Command) -> Proposal {
    Proposal {
        caller: Caller::Cluster,
        request: RequestId::NONE,
        request_digest: [0; 32],
        seen_index: None,
        command,
        proof: None,
        source: None,
        reason: None,
    }
}

/// A command that its principal has never given.
fn forged(life: &Life, dice: &mut Dice) -> Option<Proposal> {
    let state = life.raft.state();
    let state = State(&*state);
    let (principal, token) = state.seal()?.first_admin;
    let keys = state.keys(None, 20);
    let key = keys.get(dice.below(keys.len().max(1) as u64) as usize)?.id;
    let (high, low) = (dice.roll(), dice.roll());
    Some(Proposal {
        caller: Caller::Principal { principal, credential: CredentialRef::Token(token) },
        request: RequestId(Uuid::from_u64_pair(high, low)),
        ..of_the_cluster(Command::DisableKey(DisableKey { key }))
    })
}

/// What the others reach of a node: it answers, and while somebody lies in its name the answers are changed.
pub(super) struct Front {
    pub(super) side: PeerSide,
    pub(super) lies: Arc<AtomicBool>,
}

impl Handler for Front {
    fn refuses(&self, shown: &Shown) -> bool {
        self.side.refuses(shown)
    }

    fn call(&self, from: Header, request: Request) -> BoxFuture<'_, Result<Answer, NotAdmitted>> {
        Box::pin(async move {
            let answer = self.side.call(from, request).await?;
            Ok(if self.lies.load(Ordering::Relaxed) { changed(answer) } else { answer })
        })
    }

    fn append(
        &self,
        from: Header,
        requests: BoxStream<'static, Vec<u8>>,
    ) -> Result<BoxStream<'static, Result<Vec<u8>, NotAdmitted>>, NotAdmitted> {
        self.side.append(from, requests)
    }

    fn snapshot(
        &self,
        from: Header,
        head: SnapshotHead,
        chunks: BoxStream<'static, Result<Vec<u8>, NotAdmitted>>,
    ) -> BoxFuture<'_, Result<SnapshotAnswer, NotAdmitted>> {
        self.side.snapshot(from, head, chunks)
    }
}

/// With a time that has not come, another state, a log that nobody has, and starts of the caller that never were. Not with
/// another wall clock: those of a plan are wrong too, and two of three are a majority.
fn changed(answer: Answer) -> Answer {
    let ahead = |time: Stamp| Stamp::at(time.unscaled_ms + FAR_AHEAD_MS);
    match answer {
        Answer::ReadIndex(barrier) => {
            Answer::ReadIndex(Barrier { time: ahead(barrier.time), ..barrier })
        }
        Answer::Report(report) => Answer::Report(Box::new(NodeReport {
            time: report.time.map(|time| KnownTime { latest: ahead(time.latest), ..time }),
            state_digest: report.state_digest.map(|_| "not so".to_owned()),
            commit_index: u64::MAX,
            ..*report
        })),
        Answer::Hello(hello) => {
            let seen = Seen { incarnation: u64::MAX, ..hello.seen.unwrap_or_default() };
            Answer::Hello(Box::new(HelloAnswer { seen: Some(seen), ..*hello }))
        }
        other => other,
    }
}
