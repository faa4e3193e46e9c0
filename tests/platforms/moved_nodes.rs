//! Tests that nodes that keep their data can come back at other addresses.

use std::fs;
use std::time::Duration;

use conclave_harness::cluster::network::PEER_PORT;
use conclave_harness::{Cluster, Result, ensure};

use crate::common::binary;

#[test]
fn all_nodes_move_at_once_also_one_that_joined_later() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    cluster.cli().ok(&["key", "create", "orders"])?;
    let ciphertext = cluster.cli().stdin(b"order").ok(&["encrypt", "orders"])?.stdout;
    let olga = cluster.create_operator()?;
    let operator = cluster.cli().token(&olga);
    // Node 4 is in nobody's `initial_members`, and has no such list itself.
    let joined = cluster.invite_next(&operator, 1)?;
    cluster.node(joined).start()?;
    cluster.wait_member(&operator, joined, "learner")?;

    cluster.kill_all()?;
    cluster.move_all()?;
    cluster.start_all()?;
    cluster.wait_leader(&cluster.ids())?;
    cluster.unseal_each(&cluster.ids())?;
    cluster.cli().ok(&["key", "rotate", "orders"])?;
    for id in cluster.ids() {
        let plaintext = cluster.cli_at(id).stdin(&ciphertext).ok(&["decrypt"])?.stdout;
        ensure(plaintext == b"order", || format!("node {id}: {plaintext:?}"))?;
    }
    let members = cluster.cli().json(&["status"])?["nodes"].as_array().cloned().unwrap();
    let is_current = |(member, id): (&serde_json::Value, u32)| member["api"] == cluster.address(id);
    ensure(members.len() == 4 && members.iter().zip(1..).all(is_current), || format!("{members:?}"))
}

#[test]
fn one_node_moves_and_the_others_remember_where() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    let moved = cluster.wait_leader(&cluster.ids())?;
    cluster.node(moved).kill9()?;
    // Only its own `[peer]` section changes: neither its certificate, nor `initial_members`, nor another node's file.
    let (old, new) = (cluster.network().ip(moved), cluster.network().ip(100));
    let peer = |ip| format!("listen = \"{ip}:{PEER_PORT}\"\nadvertise = \"{ip}:{PEER_PORT}\"");
    let file = cluster.node(moved).config_file();
    fs::write(&file, fs::read_to_string(&file)?.replace(&peer(old), &peer(new)))?;
    cluster.node(moved).start()?;
    cluster.wait_leader(&cluster.ids())?;
    cluster.unseal_each(&[moved])?;

    let [restarted, stopped] = cluster.others(&[moved])[..] else { panic!("two others") };
    cluster.wait(Duration::from_secs(30), "the new address", || {
        let log = fs::read_to_string(cluster.dir().join(format!("node-{restarted}/log.jsonl")));
        log.ok().filter(|log| log.contains(&new.to_string())).ok_or_else(String::new)
    })?;
    cluster.node(stopped).kill9()?;
    cluster.node(restarted).kill9()?;
    cluster.node(restarted).start()?;
    cluster.wait_leader(&[moved, restarted])?;
    cluster.unseal_each(&[restarted])?;
    cluster.cli_at(restarted).ok(&["key", "create", "orders"])?;
    cluster.digests_agree(&[moved, restarted]).map(drop)
}

#[test]
fn an_announced_address_that_does_not_work_is_not_adopted() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    let leader = cluster.wait_leader(&cluster.ids())?;
    let mistaken = cluster.others(&[leader])[0];
    let nowhere = format!("{}:{PEER_PORT}", cluster.network().ip(100));
    cluster.node(mistaken).kill9()?;
    cluster.node(mistaken).set_binary(binary()?.with_env("CONCLAVE__PEER__ADVERTISE", nowhere));
    cluster.node(mistaken).start()?;
    let log = cluster.node(leader).log_file();
    cluster.wait(Duration::from_secs(30), "a warning", || {
        let log = fs::read_to_string(&log).ok();
        log.filter(|log| log.contains("cannot be reached at its new address"))
            .ok_or_else(String::new)
    })?;
    cluster.cli().ok(&["key", "create", "orders"])?;
    cluster.digests_agree(&cluster.ids()).map(drop)
}
