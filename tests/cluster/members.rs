//! Membership tests, in which nodes lose their data and rejoin with one command each.

use std::fs;
use std::path::Path;
use std::time::Duration;

use conclave_harness::sdk::ClusterConnector;
use conclave_harness::{CliOutput, CliRunner, Cluster, Failure, Result, ensure};
use serde_json::Value;

use super::restarts::EncryptDecryptLoad;
use crate::common::binary;

/// The timeout for a node to start, catch up and become a voter, allowing for a debug build on a busy machine.
const BACK_WITHIN: Duration = Duration::from_secs(60);
const REMOVAL_ID: &str = "5f0c1d52-7a0e-4c3b-9d41-2b6e8a7c3f19";

pub fn add(cli: &CliRunner, id: u32) -> Result<CliOutput> {
    cli.run(&["operator", "members", "add", &id.to_string()])
}

/// Wipes and starts a stopped node, and waits until it logs the command that admits it.
pub fn is_forced_new(cluster: &mut Cluster, id: u32) -> Result<()> {
    fs::remove_dir_all(&cluster.node(id).config().data_dir)?;
    cluster.node(id).spawn()?;
    let log_file = cluster.node(id).log_file();
    let says = format!("conclave operator members add {id}");
    cluster.wait(BACK_WITHIN, "the node says what it waits for", || {
        let log = fs::read_to_string(&log_file).map_err(|error| error.to_string())?;
        if log.contains(&says) { Ok(()) } else { Err(log) }
    })
}

/// Waits until the cluster has three reachable voters, including node `id`.
pub fn votes_again(cluster: &Cluster, asked: &CliRunner, id: u32) -> Result<()> {
    cluster.wait(BACK_WITHIN, &format!("node {id} votes again"), || {
        let status = asked.json(&["status"]).map_err(|error| error.to_string())?;
        let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
        let is_voter = |node: &&Value| node["role"] == "voter" && node["state"] != "unreachable";
        let all_vote = nodes.len() == 3 && nodes.iter().filter(is_voter).count() == 3;
        if all_vote { Ok(()) } else { Err(status.to_string()) }
    })
}

/// Adds the next node by way of node `through`, and waits until it has caught up as a learner.
fn comes(cluster: &mut Cluster, operator: &CliRunner, through: u32) -> Result<u32> {
    let id = cluster.invite_next(operator, through)?;
    cluster.node(id).start()?;
    cluster.wait_member(operator, id, "learner")?;
    Ok(id)
}

/// Grows one node to three and five, then shrinks to three and one, under client load and with leaders killed.
#[test]
fn a_cluster_grows_and_shrinks_under_load() -> Result<()> {
    let mut cluster = Cluster::builder(&binary()?).members(1).readmits().start()?;
    cluster.init()?;
    cluster.unseal(1)?;
    cluster.cli().ok(&["key", "create", "orders"])?;
    let token = cluster.create_operator()?;
    for _ in 0..2 {
        let olga = cluster.cli_for(&[1]).token(&token);
        let id = comes(&mut cluster, &olga, 1)?;
        cluster.change_members(&olga, &["promote", &id.to_string()])?;
    }
    cluster.wait_unsealed(&[2, 3])?;

    let access = ClusterConnector::new(&cluster, &cluster.ids());
    EncryptDecryptLoad::during(&access, 2, |load| {
        let olga = cluster.cli().token(&token);
        for _ in 0..2 {
            let leader = cluster.wait_leader(&cluster.ids())?;
            let through = cluster.others(&[leader])[0];
            let id = comes(&mut cluster, &olga, through)?;
            let promote = ["operator", "members", "promote", &id.to_string()];
            // Kill the leader right after the desired membership is committed; its successor must finish the promotion.
            olga.ok(&promote)?;
            cluster.node(leader).kill9()?;
            cluster.wait_member(&olga, id, "voter")?;
            cluster.node(leader).start()?;
            cluster.wait_unsealed(&[leader])?;
            load.goes_on(&cluster)?;
        }
        a_wrong_address_gets_no_vote(&mut cluster, &olga)?;

        // Remove the current leader, twice.
        for _ in 0..2 {
            let left = cluster.voters(&olga)?;
            let leader = cluster.wait_leader(&left)?;
            let answer =
                cluster.change_members(&olga, &["remove", &leader.to_string(), "--yes"])?;
            let is_gone = answer["members"].as_array().is_some_and(|all| {
                all.len() == left.len() - 1 && all.iter().all(|it| it["id"] != leader)
            });
            ensure(is_gone, || answer.to_string())?;
            cluster.node(leader).kill9()?;
            load.goes_on(&cluster)?;
        }
        Ok(())
    })?;
    only_what_is_safe_is_done(&mut cluster, &token)
}

/// A node that is unreachable at its advertised address is not promoted to voter, and is removed again.
fn a_wrong_address_gets_no_vote(cluster: &mut Cluster, olga: &CliRunner) -> Result<()> {
    let id = cluster.invite_next(olga, 1)?;
    let nowhere = format!("{}:9", cluster.network().ip(id));
    let binary = cluster.binary().clone().with_env("CONCLAVE__PEER__ADVERTISE", nowhere);
    cluster.node(id).set_binary(binary);
    cluster.node(id).start()?;
    cluster.wait(BACK_WITHIN, "the node with a wrong address is listed", || {
        let members = cluster.members(olga).map_err(|failure| failure.to_string())?;
        if members.iter().any(|it| it["id"] == id) { Ok(()) } else { Err(format!("{members:?}")) }
    })?;
    let promoted = olga.run(&["operator", "members", "promote", &id.to_string(), "-o", "json"])?;
    promoted.refused(1, "INVALID_ARGUMENT")?;
    cluster.change_members(olga, &["remove", &id.to_string(), "--yes"])?;
    cluster.node(id).kill9()
}

/// Shrinks three voters to one. Removing the last voter, or leaving no live majority, must be refused.
fn only_what_is_safe_is_done(cluster: &mut Cluster, token: &Path) -> Result<()> {
    let olga = cluster.cli().token(token);
    let left = cluster.voters(&olga)?;
    let leader = cluster.wait_leader(&left)?;
    let [one, other] = left.iter().copied().filter(|id| *id != leader).collect::<Vec<_>>()[..]
    else {
        return Err(Failure::violation(format!("three voters were to be left: {left:?}")));
    };
    let remove = |id: u32| {
        let id = id.to_string();
        olga.run(&["operator", "members", "remove", &id, "--yes", "-o", "json"])
    };
    cluster.node(one).kill9()?;
    remove(other)?.refused(1, "INVALID_ARGUMENT")?;
    // The retry gets the first result, although the node is no longer a member.
    let removal = ["remove", &one.to_string(), "--yes", "--request-id", REMOVAL_ID];
    let first = cluster.change_members(&olga, &removal)?;
    let retry = cluster.change_members(&olga, &removal)?;
    let is_replayed = retry["replayed"] == true && retry["log_index"] == first["log_index"];
    ensure(is_replayed, || format!("{first}, then {retry}"))?;
    remove(one)?.refused(1, "NOT_FOUND")?;
    cluster.change_members(&olga, &["transfer-leader", &other.to_string()])?;
    cluster.wait_leader_among(&[leader, other], &[other])?;
    cluster.change_members(&olga, &["remove", &leader.to_string(), "--yes"])?;
    remove(other)?.refused(1, "INVALID_ARGUMENT")?;
    let again = ["operator", "members", "add", &one.to_string(), "--token-out", "@", "-o", "json"];
    olga.run(&again)?.refused(1, "INVALID_ARGUMENT")?;
    cluster.cli_at(other).stdin(b"late").ok(&["encrypt", "orders"]).map(drop)
}

#[test]
fn a_node_joins_with_a_token_that_needed_approval() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    let (admin, olga) = (cluster.cli(), cluster.cli().token(&cluster.create_operator()?));
    admin.ok(&["role", "bind", "Manager", "--principal", "olga"])?;
    admin.ok(&["policy", "set", "cluster", "--preset", "dual-destructive", "--yes"])?;
    let invite = |file| {
        let id = "0b5e4f2a-6c1d-4e7b-9a3f-2d8c5b1e7f40";
        olga.run(&["operator", "members", "add", "4", "--token-out", file, "--request-id", id])
    };
    let (first, token) = (invite("join")?, cluster.dir().join("join"));
    ensure(first.code == 4 && token.exists(), || first.describe())?;
    let retry = invite("again")?;
    ensure(retry.code == 4 && retry.describe().contains("withdraw the request"), || {
        retry.describe()
    })?;
    ensure(!cluster.dir().join("again").exists(), || retry.describe())?;

    let open = admin.json(&["approval", "list", "--state", "open"])?["requests"].take();
    ensure(open[1].is_null(), || open.to_string())?;
    admin.ok(&["approval", "approve", open[0]["id"].as_str().unwrap_or_default(), "--yes"])?;
    let id = cluster.prepare_next(1, &token)?;
    cluster.node(id).start()?;
    cluster.wait_member(&olga, id, "learner")?;

    let add = ["operator", "members", "add", "4", "5", "--token-dir=.", "-o", "json"];
    repeat_and_approve(&olga, &admin, &add, 1)?;
    let id = cluster.prepare_next(1, &cluster.dir().join("join-5.token"))?;
    cluster.node(id).start()?;

    let promote = ["operator", "members", "promote", "4", "5", "-o", "json"];
    repeat_and_approve(&olga, &admin, &promote, 1)?;
    olga.ok(&promote)?;
    cluster.wait_member(&olga, 4, "voter")?;
    cluster.wait_member(&olga, 5, "voter")?;

    a_late_removal_waits_for_another_unsealed_node(&mut cluster, &olga, &admin)
}

fn a_late_removal_waits_for_another_unsealed_node(
    cluster: &mut Cluster,
    olga: &CliRunner,
    admin: &CliRunner,
) -> Result<()> {
    let remove = ["operator", "members", "remove", "3", "--yes", "--force"];
    let asked = olga.run(&remove)?;
    ensure(asked.code == 4, || asked.describe())?;
    let open = admin.json(&["approval", "list", "--state", "open"])?["requests"].take();
    ensure(open[1].is_null() && open[0].to_string().contains("(--force)"), || open.to_string())?;

    for id in [1, 2] {
        cluster.node(id).terminate()?;
        cluster.node(id).start()?;
    }
    admin.ok(&["approval", "approve", open[0]["id"].as_str().unwrap_or_default(), "--yes"])?;
    let shows = |cluster: &Cluster, command: &[&str], phrase: &str| {
        cluster.wait(BACK_WITHIN, phrase, || {
            let output = olga.run(command).map_err(|failure| failure.to_string())?;
            let text = output.text() + &output.stderr;
            if text.contains(phrase) { Ok(()) } else { Err(text) }
        })
    };
    let reason = "the removal of node 3 waits: node 3 is the only unsealed node";
    shows(cluster, &["status"], reason)?;
    shows(cluster, &["operator", "members", "list"], reason)?;

    cluster.unseal(1)?;
    shows(cluster, &remove, "already been removed")?;
    let open = admin.json(&["approval", "list", "--state", "open"])?["requests"].take();
    ensure(open[0].is_null(), || open.to_string())
}

/// Checks that a repeated command waits for the same `count` requests, and approves them.
fn repeat_and_approve(
    olga: &CliRunner,
    admin: &CliRunner,
    command: &[&str],
    count: usize,
) -> Result<()> {
    let first = olga.run(command)?;
    let second = olga.run(command)?;
    let approvals = first.json()?["approvals"].take();
    ensure(second.code == 4 && second.json()?["approvals"] == approvals, || second.describe())?;

    let ids: Vec<_> =
        approvals.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    ensure(first.code == 4 && ids.len() == count, || first.describe())?;
    ids.into_iter().try_for_each(|id| admin.ok(&["approval", "approve", id, "--yes"]).map(drop))
}

/// Wipes each node in turn, until no founding member remains, and checks that no data is lost.
#[test]
fn every_node_loses_its_data_one_after_the_other() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    let admin = cluster.cli();
    admin.ok(&["key", "create", "orders"])?;
    let cipher = admin.clone().stdin(b"kept").ok(&["encrypt", "orders"])?.stdout;
    let token = cluster.create_operator()?;
    for id in cluster.ids() {
        cluster.node(id).kill9()?;
        let others = cluster.others(&[id]);
        cluster.wait_leader(&others)?;
        is_forced_new(&mut cluster, id)?;
        let added = add(&cluster.cli_for(&others).token(&token), id)?;
        ensure(added.code == 0, || added.describe())?;
        votes_again(&cluster, &cluster.cli_for(&others), id)?;
        // Only unsealed nodes accept the next command.
        cluster.unseal_all()?;
    }
    let plain = admin.clone().stdin(&cipher).ok(&["decrypt"])?.stdout;
    ensure(plain == b"kept", || String::from_utf8_lossy(&plain).into_owned())
}
