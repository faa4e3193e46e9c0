//! A malicious leader sends log ids that name no entry. The honest members must keep running and elect a new leader.

use super::ByzantineLeaderCluster;
use crate::raft::test_cluster::{barrier, digests, in_virtual_time, propose};
use conclave_core::ports::replica::Replica;
use conclave_raft::adapter::types::{AppendRequest, LogId, TypeConfig, Vote};
use conclave_testkit::{SeededRng, scale};
use openraft::testing::blank_ent;
use std::time::Duration;

/// A term, counted from the last honest leader's, and an index, counted from that leader's last entry.
type Position = (u64, i64);

/// An append request from the malicious leader.
#[derive(Clone, Copy, Debug)]
struct Request<'a> {
    term: u64,
    prev: Position,
    entries: &'a [Position],
    commit: Option<Position>,
    /// Whether the last entry is a membership change that nobody requested.
    forges_membership: bool,
}

/// The malicious leader appends three entries in term 1 and commits the first.
const START: Request = Request {
    term: 1,
    prev: (0, 0),
    entries: &[(1, 1), (1, 2), (1, 3)],
    commit: Some((1, 1)),
    forges_membership: false,
};
const HEARTBEAT: Request = Request { prev: (1, 3), entries: &[], ..START };

/// Sends `requests` to the honest members, then checks that they agree and accept writes, also after a restart.
async fn honest_members_survive(requests: &[Request<'_>]) {
    let mut coup = ByzantineLeaderCluster::begin().await;
    let (member, (term, index)) = (coup.vote().leader_id.voted_for, coup.last);
    let id = |at: Position| LogId {
        leader_id: (term + at.0).into(),
        index: index.checked_add_signed(at.1).unwrap(),
    };
    let entry = |at: &Position| blank_ent::<TypeConfig>(term + at.0, member, id(*at).index);
    for request in requests {
        let mut append = AppendRequest {
            vote: Vote::new_committed(term + request.term, member),
            prev_log_id: Some(id(request.prev)),
            entries: request.entries.iter().map(entry).collect(),
            leader_commit: request.commit.map(id),
        };
        if let Some(last) = append.entries.last_mut().filter(|_| request.forges_membership) {
            last.payload = coup.forged_membership();
        }
        // Members may reject the request or ignore its false part.
        let _responses = coup.append(&append).await;
        // Time is paused, so this returns once the members have processed the request.
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    coup.members.truncate(2);
    let (world, mut members) = (coup.world, coup.members);
    let cluster = members[0].node.report(None, Duration::ZERO).await.cluster_id;
    for round in [10, 20] {
        for (number, member) in (round..).zip(&members) {
            assert_eq!(member.fatal.reason(), None);
            propose(&member.node, number).await.unwrap();
            barrier(&member.node).await;
        }
        let all = digests(&members).await;
        assert_eq!(all[0], all[1]);
        let killed = (1..).zip(members.drain(..)).map(|(id, member)| world.kill(id, member, 1));
        for (id, disk) in (1..).zip(killed.collect::<Vec<_>>()) {
            members.push(world.start(id, disk, cluster).await);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_id_past_the_log_does_not_block_the_next_leader() {
    let false_commit = Request { commit: Some((1, 4)), ..HEARTBEAT };
    let next_leader = Request { term: 2, entries: &[(2, 4)], ..false_commit };
    honest_members_survive(&[START, false_commit, next_leader]).await;
}

#[tokio::test(start_paused = true)]
async fn a_commit_id_of_an_older_term_with_a_large_index_stops_no_member() {
    let start = Request { commit: None, ..START };
    honest_members_survive(&[start, Request { commit: Some((0, 1_000)), ..HEARTBEAT }]).await;
}

#[tokio::test(start_paused = true)]
async fn a_commit_id_with_the_wrong_term_stops_no_member() {
    for commit in [(0, 2), (1, -2), (2, -2), (2, 2)] {
        let entries = &[(1, 1), (1, 2), (1, 3), (2, 4)];
        honest_members_survive(&[Request { term: 2, entries, commit: Some(commit), ..START }])
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_conflicts_with_the_log_commits_nothing() {
    // The false previous id truncates the log from index 2, which removes the entry that the request commits.
    for term in [1, 2] {
        let prev = (2 * (term - 1), 2);
        let conflict = Request { term, prev, commit: Some((1, 3)), ..HEARTBEAT };
        honest_members_survive(&[START, conflict]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_does_not_follow_the_log_commits_nothing() {
    let gap = Request { prev: (1, 4), commit: Some((1, 4)), ..HEARTBEAT };
    honest_members_survive(&[START, gap]).await;
    let entries = &[(1, 3), (1, 4)];
    let conflict = Request { term: 2, prev: (0, 2), entries, commit: Some((1, 4)), ..START };
    let replacement = Request { term: 2, prev: (1, 1), entries: &[(2, 2)], commit: None, ..START };
    honest_members_survive(&[START, conflict, replacement]).await;
}

#[tokio::test(start_paused = true)]
async fn an_entry_that_is_being_replaced_is_not_committed() {
    let replacement =
        Request { term: 2, prev: (1, 1), entries: &[(2, 2)], commit: Some((1, 3)), ..START };
    honest_members_survive(&[START, replacement]).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_cannot_remove_its_own_entries() {
    let conflict = Request { prev: (0, 2), commit: None, ..HEARTBEAT };
    let commit = Request { prev: (1, 1), commit: Some((1, 3)), ..HEARTBEAT };
    honest_members_survive(&[START, conflict, commit]).await;
}

#[tokio::test(start_paused = true)]
async fn an_older_term_cannot_follow_a_committed_entry() {
    let older = Request { prev: (0, 1), entries: &[(0, 2)], ..START };
    honest_members_survive(&[START, older]).await;
}

#[tokio::test(start_paused = true)]
async fn a_rejected_membership_change_is_not_committed() {
    let commit = Some((1, 4));
    let forged = Request { entries: &[(1, 4)], commit, forges_membership: true, ..HEARTBEAT };
    let next_leader = Request { term: 2, entries: &[(2, 4)], commit, ..HEARTBEAT };
    honest_members_survive(&[START, forged, next_leader]).await;
}

#[tokio::test(start_paused = true)]
async fn the_id_before_a_membership_change_is_not_committed_unless_it_is_in_the_log() {
    let next_leader = Request { term: 2, entries: &[(2, 4)], commit: None, ..HEARTBEAT };
    let (prev, entries, commit) = ((1, 1_000), &[(2, 1_001)], Some((2, 4)));
    let forged = Request { term: 2, prev, entries, commit, forges_membership: true };
    honest_members_survive(&[START, next_leader, forged]).await;
}

#[tokio::test(start_paused = true)]
async fn a_rejected_request_of_a_later_term_does_not_let_the_leader_replace_its_entries() {
    let sent = Request { term: 3, entries: &[(2, 4)], commit: None, ..HEARTBEAT };
    let rejected = Request { term: 4, prev: (0, 1), entries: &[], ..sent };
    let replacement = Request { entries: &[(1, 4)], ..sent };
    honest_members_survive(&[START, sent, rejected, replacement]).await;
}

/// Returns a random position, which is usually one that an earlier request named.
fn position(rng: &mut SeededRng, named: &[Position]) -> Position {
    if rng.chance(70) {
        return named[rng.below(named.len() as u64) as usize];
    }
    (rng.below(4), rng.below(7) as i64 - 1)
}

#[test]
fn random_log_ids_stop_no_member() {
    for seed in 0..scale::pick(20, 1_000) {
        let mut rng = SeededRng::new(seed);
        let (mut named, mut term) = (vec![(0, 0)], 1);
        let mut plans = Vec::new();
        for _ in 0..10 {
            term = if rng.chance(25) { 1 + rng.below(3) } else { term };
            let prev = position(&mut rng, &named);
            let (mut last, mut entries) = (prev, Vec::new());
            for _ in 0..rng.below(4) {
                last = ((last.0 + rng.below(2)).min(term), last.1 + 1);
                entries.push(last);
            }
            named.extend(&entries);
            let commit = rng.chance(40).then(|| position(&mut rng, &named));
            let forges_membership = rng.chance(15);
            plans.push((Request { term, prev, entries: &[], commit, forges_membership }, entries));
        }
        let requests: Vec<_> =
            plans.iter().map(|(request, entries)| Request { entries, ..*request }).collect();
        println!("seed {seed}: {requests:?}");
        // A runtime per seed, since a cluster's tasks run until their runtime is dropped.
        in_virtual_time(honest_members_survive(&requests));
    }
}
