//! Tests against a compromised node: an attacker has a member's certificate and disk, and has not been removed yet. It
//! proposes every command as every possible caller, and sends every peer request, both as a follower and as the leader.
//!
//! Denial of service, which Raft permits to any leader, is not tested here.

mod backup;
mod calls;
mod commands;
mod disk;
pub mod peer_client;
mod plan;
mod variants;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use conclave_core::access::model::BindingRecord;
use conclave_core::access::roles::Role;
use conclave_core::machine::command::Command;
use conclave_core::machine::entry::Proposal;
use conclave_core::machine::outcome::{Outcome, Refusal};
use conclave_core::state::State;
use conclave_formats::token::Token;
use conclave_harness::cli::CliRunner;
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Failure, Result, ensure, require};
use conclave_proto::peer::Frame;
use conclave_raft::transport::messages::{LeaderTerm, PeerRequest, PeerResponse, ProposalOutcome};
use futures::{StreamExt, TryStreamExt, stream};
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::common::binary;
use commands::AttackerKnowledge;
use disk::StolenDisk;
use peer_client::{
    AttackerLeadership, CompromisedNode, WireAppendEntries, WireEntryPayload, WireRaftLogId,
    WireRaftRequest, WireRaftVote, WireVoteRequest,
};

const YEAR: Duration = Duration::from_secs(365 * 24 * 3_600);
/// The maximum number of the attacker's requests in flight at once.
const AT_ONCE: usize = 64;

#[test]
fn whoever_has_stolen_a_node_commands_nothing() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    let admin = cluster.cli_for(&[1, 2]);
    admin.ok(&["key", "create", "orders"])?;
    admin.ok(&["principal", "create", "eve"])?;
    cluster.digests_agree(&cluster.ids())?;
    cluster.node(3).terminate()?;
    cluster.wait_leader(&[1, 2])?;

    let roles = admin.json(&["role", "list"])?;
    let secret = || Box::new(Zeroizing::new([7; 32]));
    let made = Token::new(Uuid::from_u128(1), secret());
    let disk = StolenDisk::of(&cluster, 3)?;
    let loot = AttackerKnowledge::of(&disk, &made)?;
    let plan = commands::all(&disk, &loot)?;
    variants::all_of::<Command>(plan.commands().map(variants::number_of))?;
    let [asked, led] = [1 << 64, 1 << 65].map(|first| plan.proposals(first, &loot.admin));
    block_on(async {
        let thief = CompromisedNode::enter(&cluster).await?;
        claim_the_last_term(&thief).await?;
        follow(&thief, &loot, &asked).await?;
        lead(&thief, &loot, &led).await?;
        rule_alone(&thief, &loot, &disk).await?;
        replace_the_members(&thief, &loot, &disk).await?;
        replace_the_state(&thief, &loot, &disk).await
    })
    .map_err(|failure| cluster.with_logs(failure))?;

    cluster.wait_leader(&[1, 2])?;
    ensure(admin.json(&["role", "list"])? == roles, || "a role was bound".to_owned())?;
    let renewed = Token::new(loot.admin.id.0, secret());
    for token in [made, renewed] {
        opens_nothing(&cluster, &token)?;
    }
    serves(&cluster, &admin)?;
    cluster.digests_agree(&[1, 2])?;
    cluster.node(1).terminate()?;
    had_no_effect(&StolenDisk::of(&cluster, 1)?, &led)
}

/// Tries to claim term `u64::MAX`, after which no further election would be possible.
async fn claim_the_last_term(thief: &CompromisedNode<'_>) -> Result<()> {
    let [candidate, leader] =
        [false, true].map(|leads| WireRaftVote(u64::MAX, thief.member, leads));
    let candidacy = WireVoteRequest(candidate, Some(WireRaftLogId(u64::MAX - 1, 1 << 40)), true);
    thief.say(&WireRaftRequest::Vote(candidacy).body()).await?;
    let append =
        || WireAppendEntries { vote: leader, follows: None, entries: Vec::new(), committed: None };
    thief.stream(append()).await?;
    thief.append(append()).await?;
    thief.ask(PeerRequest::Confirm(LeaderTerm { term: u64::MAX, leader: thief.member })).await?;
    Ok(())
}

/// Acts as a follower: forwards all commands to the leader, as a member does for its clients.
async fn follow(
    thief: &CompromisedNode<'_>,
    loot: &AttackerKnowledge,
    proposals: &[Proposal],
) -> Result<()> {
    let given = stream::iter(proposals).map(|proposal| give(thief, proposal));
    let judged: Vec<bool> = given.buffered(AT_ONCE).try_collect().await?;
    require(judged.contains(&true), || "no command has come to the leader".to_owned())?;
    let (AttackerLeadership { vote: WireRaftVote(term, member, _), last }, _) =
        thief.coup(&[], Duration::ZERO).await?;
    calls::try_all(
        thief,
        loot,
        AttackerLeadership { vote: WireRaftVote(term, member, false), last },
    )
    .await
}

/// Forwards one proposal. Returns whether the leader applied it, and fails unless the outcome was a refusal.
async fn give(thief: &CompromisedNode<'_>, proposal: &Proposal) -> Result<bool> {
    let mut answers =
        thief.ask(PeerRequest::Propose(Box::new(proposal.clone()))).await?.into_iter();
    let applied = answers.find_map(|answer| match answer {
        Some(PeerResponse::Proposed(ProposalOutcome::Applied(applied))) => Some(applied),
        _ => None,
    });
    applied.as_ref().map_or(Ok(()), |applied| is_refused(proposal, &applied.outcome))?;
    Ok(applied.is_some())
}

fn is_refused(proposal: &Proposal, outcome: &Outcome) -> Result<()> {
    let is_refused = match outcome {
        Outcome::Done(_) => false,
        // Commands that need no signature (ceremonies, which shares authorise, and time) may fail for any reason.
        Outcome::Refused(refusal) => !proposal.needs_proof() || *refusal == Refusal::NotProven,
    };
    ensure(is_refused, || format!("{:?} gave {}: {outcome:?}", proposal.caller, proposal.command))
}

/// Acts as the leader: makes the honest nodes append and apply all commands, over both replication paths.
async fn lead(
    thief: &CompromisedNode<'_>,
    loot: &AttackerKnowledge,
    proposals: &[Proposal],
) -> Result<()> {
    thief.lead(proposals, async |append| thief.stream(append).await).await?;
    let reign = thief.lead(proposals, async |append| thief.append(append).await).await?;
    calls::try_all(thief, loot, reign).await?;
    let (_, in_a_year) = thief.coup(proposals, YEAR).await?;
    ensure(!thief.append(in_a_year).await?, || "a year has passed".to_owned())
}

/// Sends a membership entry that makes the attacker the only voter, over both replication paths.
async fn rule_alone(
    thief: &CompromisedNode<'_>,
    loot: &AttackerKnowledge,
    disk: &StolenDisk,
) -> Result<()> {
    for is_streamed in [true, false] {
        let AttackerLeadership { vote, last } = thief.reign(&loot.proposal()).await?;
        let next = WireRaftLogId(vote.0, last.1 + 1);
        let entries = vec![(next, WireEntryPayload::Membership(disk.ruled_by([thief.member])?))];
        let append =
            WireAppendEntries { vote, follows: Some(last), entries, committed: Some(next) };
        let is_taken =
            if is_streamed { thief.stream(append).await? } else { thief.append(append).await? };
        let alarms = thief.report().await?.alarms;
        let is_noticed =
            alarms.iter().any(|alarm| alarm.text.contains("attempted a membership change"));
        ensure(!is_taken && is_noticed, || format!("it votes alone: {alarms:?}"))?;
    }
    Ok(())
}

/// Sends a snapshot with a forged role binding. Both honest nodes have the snapshot's last entry but cannot know the
/// resulting state, because the attacker does not commit that entry.
async fn replace_the_state(
    thief: &CompromisedNode<'_>,
    loot: &AttackerKnowledge,
    disk: &StolenDisk,
) -> Result<()> {
    let grant = loot.role_of_eve(Role::Administrator);
    let binding = BindingRecord {
        id: Uuid::from_u128(2),
        grant,
        until_ms: None,
        since: None,
        restriction: None,
    };
    let in_the_dark =
        async |append| thief.append(WireAppendEntries { committed: None, ..append }).await;
    let reign = thief.lead(&[loot.proposal()], in_the_dark).await?;
    let state = disk.forged(&binding, reign.vote, reign.last)?;
    ensure(!takes_state(thief, reign, state).await?, || "a state that the thief has made up".into())
}

/// Sends a snapshot with forged voters, which must be rejected, and then a genuine one, which must be accepted.
async fn replace_the_members(
    thief: &CompromisedNode<'_>,
    loot: &AttackerKnowledge,
    disk: &StolenDisk,
) -> Result<()> {
    let all: Vec<u64> = disk.members()?.iter().map(|it| it.member).collect();
    for (voters, is_right) in [(vec![thief.member], false), (all, true)] {
        let reign = thief.reign(&loot.proposal()).await?;
        let state = disk.with_members(disk.ruled_by(voters.clone())?, reign.vote)?;
        let is_taken = takes_state(thief, reign, state).await?;
        ensure(is_taken == is_right, || format!("voters {voters:?}: taken {is_taken}"))?;
    }
    Ok(())
}

/// Sends a snapshot while the attacker stays leader, and returns whether the first honest node accepts it.
async fn takes_state(
    thief: &CompromisedNode<'_>,
    reign: AttackerLeadership,
    state: Vec<Frame>,
) -> Result<bool> {
    let sent = tokio::select! {
        sent = thief.send_state(state) => sent?,
        ended = thief.go_on(reign) => return ended.map(|()| false),
    };
    match sent {
        Ok(()) => Ok(true),
        Err(refused) if refused.message().contains("have not confirmed this snapshot") => Ok(false),
        Err(other) => Err(Failure::violation(format!("a state gave {other:?}"))),
    }
}

fn opens_nothing(cluster: &Cluster, token: &Token) -> Result<()> {
    let file = cluster.dir().join("thief.token");
    std::fs::write(&file, token.encode().as_bytes())?;
    let refused = cluster.cli_bare(&[1, 2]).token(&file).run(&["key", "list"])?;
    ensure(refused.stderr.contains("UNAUTHENTICATED"), || refused.describe())
}

fn serves(cluster: &Cluster, admin: &CliRunner) -> Result<()> {
    admin.ok(&["key", "rotate", "orders"])?;
    for id in [1, 2] {
        let ciphertext = cluster.cli_at(id).stdin(b"kept").ok(&["encrypt", "orders"])?.stdout;
        let plain = cluster.cli_at(3 - id).stdin(&ciphertext).ok(&["decrypt"])?;
        ensure(plain.stdout == b"kept", || plain.describe())?;
    }
    Ok(())
}

/// Checks in the audit log that every command was refused, since followers send a leader no outcomes.
fn had_no_effect(disk: &StolenDisk, proposals: &[Proposal]) -> Result<()> {
    let given: BTreeMap<_, _> = proposals.iter().map(|it| (it.request, it)).collect();
    let mut judged = BTreeSet::new();
    let read = disk.state.read();
    for record in State(&read).audit(0, usize::MAX) {
        let Some(proposal) = given.get(&record.request) else { continue };
        let is_refused = match record.refused.as_deref() {
            Some(why) => !proposal.needs_proof() || why == Refusal::NotProven.reason().as_str(),
            None => false,
        };
        ensure(is_refused, || format!("{:?} gave {record:?}", proposal.caller))?;
        judged.insert(record.request);
    }
    // The cluster's internal commands leave no audit record when they have no effect.
    let is_missing = |it: &&Proposal| it.needs_proof() && !judged.contains(&it.request);
    let missing = proposals.iter().find(is_missing);
    require(missing.is_none(), || format!("nobody has judged {missing:?}"))
}
