//! Tests with a Byzantine member, which has a valid identity but sends arbitrary messages.

mod log_ids;
mod takeover;

use crate::raft::test_cluster::{
    PATIENCE, RaftTestCluster, SentSnapshot, TestMember, barrier, propose,
};
use conclave_core::machine::entry::{Entry, EntryTime};
use conclave_core::ports::replica::{Member, Replica, Unavailable};
use conclave_core::state::State;
use conclave_core::state::digest::StateDigest;
use conclave_core::state::record_store::Table;
use conclave_raft::adapter::types::{AppendRequest, LogId, LogPayload, TypeConfig, Vote};
use conclave_raft::transport::messages::{PeerRequest, PeerResponse};
use conclave_raft::transport::{PeerHandler, PeerRejection};
use futures::StreamExt;
use openraft::EntryPayload;
use openraft::testing::{blank_ent, log_id};
use std::collections::BTreeMap;
use std::time::Duration;

const SECOND: u64 = 1_000;
const DAY: u64 = 24 * 3_600 * SECOND;

/// A three-member cluster in which the test impersonates the third member as a malicious leader.
struct ByzantineLeaderCluster {
    world: RaftTestCluster,
    members: Vec<TestMember>,
    term: u64,
    last: (u64, u64),
}

impl ByzantineLeaderCluster {
    async fn begin() -> ByzantineLeaderCluster {
        let world = RaftTestCluster::new(3);
        let members = world.form().await;
        let last = propose(&members[0].node, 1).await.unwrap().index;
        barrier(&members[1].node).await;
        barrier(&members[2].node).await;
        let term = members[0].node.report(None, Duration::ZERO).await.term;
        world.cut(3, true);
        ByzantineLeaderCluster { world, members, term: term + 1, last: (term, last) }
    }

    /// Sends `payload` to the two honest members as a committed entry, and returns their responses.
    async fn lead(&mut self, payload: LogPayload) -> [Result<PeerResponse, PeerRejection>; 2] {
        self.write(EntryPayload::Normal(payload)).await
    }

    async fn write(
        &mut self,
        payload: EntryPayload<LogPayload, openraft::Membership<u64, Member>>,
    ) -> [Result<PeerResponse, PeerRejection>; 2] {
        let from = self.members[2].node.header(None);
        let (term, index) = self.last;
        let id = log_id::<TypeConfig>(self.term, from.member, index + 1);
        let entry = openraft::Entry { log_id: id, payload };
        let append = AppendRequest {
            vote: self.vote(),
            prev_log_id: Some(log_id::<TypeConfig>(term, from.member, index)),
            entries: vec![entry],
            leader_commit: Some(id),
        };
        let answers = self.append(&append).await;
        if all_accepted(&answers, id.index) {
            self.last = (self.term, index + 1);
        }
        answers
    }

    /// Returns a membership in which the malicious leader is the only voter.
    fn forged_membership(&self) -> EntryPayload<LogPayload, openraft::Membership<u64, Member>> {
        let alone = self.world.identity(3);
        let (id, nodes) = (alone.member, BTreeMap::from([(alone.member, alone)]));
        EntryPayload::Membership(openraft::Membership::new(vec![[id].into()], nodes).unwrap())
    }

    fn vote(&self) -> Vote {
        Vote::new_committed(self.term, self.members[2].node.header(None).member)
    }

    async fn append(&self, append: &AppendRequest) -> [Result<PeerResponse, PeerRejection>; 2] {
        let from = self.members[2].node.header(None);
        let mut answers = Vec::new();
        for id in [1, 2] {
            let (_, side) = self.world.side(id);
            answers.push(side.call(from.clone(), PeerRequest::Append(append.clone())).await);
        }
        answers.try_into().unwrap()
    }

    /// Makes both honest members append entries up to `until` without committing them, then keeps sending heartbeats
    /// for as long as the future is polled.
    async fn keep_in_the_dark(&self, until: LogId) {
        let (member, (term, index)) = (self.vote().leader_id.voted_for, self.last);
        let id = |term, index| Some(log_id::<TypeConfig>(term, member, index));
        let of = until.leader_id.term;
        let entry = |index| blank_ent::<TypeConfig>(of, member, index);
        let entries = (index + 1..=until.index).map(entry).collect();
        let (vote, leader_commit) = (self.vote(), None);
        let mut append =
            AppendRequest { vote, prev_log_id: id(term, index), entries, leader_commit };
        loop {
            let answers = self.append(&append).await;
            assert!(answers.iter().all(Result::is_ok), "{answers:?}");
            (append.prev_log_id, append.entries) = (Some(until), Vec::new());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until both honest members have applied all appended entries.
    async fn applied(&self) {
        for member in &self.members[..2] {
            let index = self.last.1;
            let report = member.node.report(Some(index), Duration::from_secs(5)).await;
            assert_eq!(report.applied_index, index);
        }
    }
}

/// Returns whether followers accept an entry that the leader stamped `ahead_ms` in the future.
async fn is_believed(ahead_ms: u64) -> bool {
    let mut coup = ByzantineLeaderCluster::begin().await;
    let now = State(&*coup.members[0].node.state()).machine().time();
    let stamp = EntryTime::at(now.unscaled_ms + ahead_ms);
    let entry = Entry { stamp, proposal: crate::raft::test_cluster::proposal(2) };
    let answers = coup.lead(LogPayload::command(entry)).await;
    answers.iter().all(Result::is_ok)
}

/// A leader cannot advance time in small steps either: entry timestamps do not raise the accepted bound.
#[tokio::test(start_paused = true)]
async fn a_leader_cannot_advance_time_in_small_steps() {
    let mut coup = ByzantineLeaderCluster::begin().await;
    let now = State(&*coup.members[0].node.state()).machine().time();
    let mut taken = 0;
    for step in 1..=10 {
        let stamp = EntryTime::at(now.unscaled_ms + step * 50 * 60 * SECOND);
        let entry =
            Entry { stamp, proposal: crate::raft::test_cluster::proposal(1 + u128::from(step)) };
        let answers = coup.lead(LogPayload::command(entry)).await;
        taken += u64::from(answers.iter().all(Result::is_ok));
    }
    assert!(taken <= 1, "{taken} steps");
}

#[tokio::test(start_paused = true)]
async fn a_leader_cannot_stamp_a_future_time() {
    assert!(is_believed(SECOND).await);
    assert!(!is_believed(DAY).await);
}

#[cfg(debug_assertions)]
#[test]
fn a_member_that_trusts_any_time_is_caught() {
    let mutant = conclave_core::mutants::Mutant::AnyTimeCounts;
    assert!(crate::raft::test_cluster::under(mutant, is_believed(DAY)));
}

/// Returns how far a follower's read time advances when the leader reports a time `ahead_ms` in the future.
async fn told_later(ahead_ms: u64) -> u64 {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let before = members[0].node.read_barrier(PATIENCE).await.unwrap().time;
    world.tell_ahead(ahead_ms);
    let leader = members[0].node.report(None, Duration::ZERO).await.leader;
    let other = members.iter().zip(1..).find(|(_, id)| Some(*id) != leader).unwrap().0;
    let told = other.node.read_barrier(PATIENCE).await.unwrap().time;
    told.unscaled_ms.saturating_sub(before.unscaled_ms)
}

#[tokio::test(start_paused = true)]
async fn a_leader_cannot_give_readers_a_future_time() {
    assert_eq!(told_later(SECOND).await, SECOND);
    assert_eq!(told_later(DAY).await, 0);
}

#[cfg(debug_assertions)]
#[test]
fn a_reader_that_trusts_any_time_is_caught() {
    let mutant = conclave_core::mutants::Mutant::AnyTimeCounts;
    assert_eq!(crate::raft::test_cluster::under(mutant, told_later(DAY)), DAY);
}

/// Returns whether both honest members keep running after the leader sends a false digest check.
async fn go_on() -> bool {
    let mut coup = ByzantineLeaderCluster::begin().await;
    let (mut digest, index) = (StateDigest::default(), coup.last.1);
    digest.add(Table::Meta, b"x", b"y");
    let answers = coup.lead(LogPayload::DigestCheck { index, digest }).await;
    assert!(answers.iter().all(Result::is_ok), "{answers:?}");
    coup.applied().await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    coup.members[..2].iter().all(|member| member.fatal.reason().is_none())
}

#[tokio::test(start_paused = true)]
async fn a_leader_alone_cannot_declare_a_state_diverged() {
    assert!(go_on().await);
}

#[cfg(debug_assertions)]
#[test]
fn a_member_that_trusts_a_digest_is_caught() {
    assert!(!crate::raft::test_cluster::under(
        conclave_core::mutants::Mutant::DigestsBelieved,
        go_on()
    ));
}

/// openraft would crash the process on some of these entries.
#[tokio::test(start_paused = true)]
async fn entries_that_no_leader_would_send_are_refused() {
    let mut coup = ByzantineLeaderCluster::begin().await;
    let (member, (term, index)) = (coup.vote().leader_id.voted_for, coup.last);
    let sound = AppendRequest {
        vote: coup.vote(),
        prev_log_id: Some(log_id::<TypeConfig>(term, member, index)),
        entries: Vec::new(),
        leader_commit: None,
    };
    let of_a_candidate = AppendRequest { vote: Vote::new(coup.term, member), ..sound.clone() };
    let gap = vec![blank_ent::<TypeConfig>(coup.term, member, index + 2)];
    let with_a_gap = AppendRequest { entries: gap, ..sound.clone() };
    let instead = Some(log_id::<TypeConfig>(coup.term, member, index));
    let instead_of_committed = AppendRequest { prev_log_id: instead, ..sound };
    for append in [of_a_candidate, with_a_gap, instead_of_committed] {
        let answers = coup.append(&append).await;
        assert!(answers.iter().all(Result::is_err), "{append}: {answers:?}");
    }
    let entry = Entry { stamp: EntryTime::at(1), proposal: crate::raft::test_cluster::proposal(2) };
    let answers = coup.lead(LogPayload::command(entry)).await;
    assert!(answers.iter().all(Result::is_ok), "both go on: {answers:?}");
}

/// Returns a different cluster's snapshot with the vote of the malicious leader.
async fn foreign_state(coup: &ByzantineLeaderCluster) -> SentSnapshot {
    let mut sent = foreign_state_after(0).await;
    sent.head.vote = coup.vote();
    sent
}

/// Captures a snapshot sent between two members of a different cluster, whose leader has changed `elections` times.
async fn foreign_state_after(elections: u32) -> SentSnapshot {
    let mut elsewhere = RaftTestCluster::new(3);
    (elsewhere.hosts, elsewhere.member_ids, elsewhere.log_kept) = ("elsewhere", 100, 50);
    let theirs = elsewhere.form().await;
    for _ in 0..elections {
        barrier(&theirs[0].node).await;
        let leader = theirs[0].node.report(None, Duration::ZERO).await.leader.unwrap();
        theirs[leader as usize - 1].node.transfer_leadership_away(PATIENCE).await.unwrap();
    }
    elsewhere.cut(3, true);
    for number in 0..400 {
        propose(&theirs[0].node, number).await.unwrap();
    }
    elsewhere.cut(3, false);
    barrier(&theirs[2].node).await;
    elsewhere.sent_snapshot().expect("it caught up by a snapshot")
}

/// Returns whether a member installs a snapshot from another cluster. With `others_have_the_entry`, the voters hold the
/// snapshot's last entry but have not applied it, so they have no digest to compare.
async fn takes_a_foreign_state(others_have_the_entry: bool) -> bool {
    let coup = ByzantineLeaderCluster::begin().await;
    let sent = foreign_state(&coup).await;
    let from = coup.members[2].node.header(None);
    let last = sent.head.meta.last_log_id.unwrap();
    let chunks = futures::stream::iter(sent.chunks.into_iter().map(Ok)).boxed();
    let (_, side) = coup.world.side(1);
    let taken = side.snapshot(from, sent.head, chunks);
    if !others_have_the_entry {
        return taken.await.is_ok();
    }
    tokio::select! {
        biased;
        () = coup.keep_in_the_dark(last) => unreachable!("it goes on"),
        taken = taken => taken.is_ok(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_cannot_install_a_forged_state_on_another() {
    assert!(!takes_a_foreign_state(false).await);
    assert!(!takes_a_foreign_state(true).await);
}

#[cfg(debug_assertions)]
#[test]
fn a_member_that_takes_any_state_is_caught() {
    let mutant = conclave_core::mutants::Mutant::AnyStateCounts;
    assert!(crate::raft::test_cluster::under(mutant, takes_a_foreign_state(false)));
}

/// Installs a forged snapshot while no voter is reachable, then reconnects one. Returns the member's error.
async fn serves_by_a_state_that_nobody_else_has() -> Unavailable {
    let coup = ByzantineLeaderCluster::begin().await;
    let sent = foreign_state(&coup).await;
    coup.world.cut(2, true);
    let chunks = futures::stream::iter(sent.chunks.into_iter().map(Ok)).boxed();
    let from = coup.members[2].node.header(None);
    coup.world.side(1).1.snapshot(from, sent.head, chunks).await.unwrap();
    coup.world.cut(2, false);
    coup.members[0].node.read_barrier(Duration::from_secs(10)).await.unwrap_err()
}

#[tokio::test(start_paused = true)]
async fn a_member_does_not_serve_from_an_unconfirmed_state() {
    assert_eq!(serves_by_a_state_that_nobody_else_has().await, Unavailable::CatchingUp);
}

#[cfg(debug_assertions)]
#[test]
fn a_member_that_serves_by_any_state_is_caught() {
    let mutant = conclave_core::mutants::Mutant::AnyStateCounts;
    let why = crate::raft::test_cluster::under(mutant, serves_by_a_state_that_nobody_else_has());
    assert_ne!(why, Unavailable::CatchingUp);
}

/// Returns whether every member has appended the entries up to `index`.
fn all_accepted(responses: &[Result<PeerResponse, PeerRejection>], index: u64) -> bool {
    responses.iter().all(
        |response| matches!(response, Ok(PeerResponse::Append(Ok(Some(last)))) if last.index == index),
    )
}

/// Returns whether the honest members accept a forged membership in which the leader is the only voter, sent singly or
/// on a stream. Both must keep running afterwards.
async fn take_a_membership_made_up() -> bool {
    let mut coup = ByzantineLeaderCluster::begin().await;
    let index = coup.last.1 + 1;
    let is_taken = all_accepted(&coup.write(coup.forged_membership()).await, index);
    let entry = Entry { stamp: EntryTime::at(1), proposal: crate::raft::test_cluster::proposal(2) };
    let answers = coup.lead(LogPayload::command(entry)).await;
    assert!(answers.iter().all(Result::is_ok), "both go on: {answers:?}");
    coup.applied().await;
    let voters = |member: &TestMember| member.node.members().iter().filter(|it| it.voter).count();
    let are_alone: Vec<bool> = coup.members[..2].iter().map(|member| voters(member) == 1).collect();
    assert_eq!(are_alone, [is_taken; 2]);
    is_taken
}

#[tokio::test(start_paused = true)]
async fn a_leader_cannot_forge_the_membership() {
    assert!(!take_a_membership_made_up().await);
}

#[cfg(debug_assertions)]
#[test]
fn a_member_that_takes_any_membership_is_caught() {
    let mutant = conclave_core::mutants::Mutant::AnyMembershipCounts;
    assert!(crate::raft::test_cluster::under(mutant, take_a_membership_made_up()));
}
