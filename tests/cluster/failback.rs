//! Failback with join tokens and `operator rejoin`, where no node's configuration names the recovered node.

use crate::common::binary;
use conclave_harness::{CliOutput, CliRunner, Cluster, Result, ensure};
use std::fs;
use std::time::Duration;

/// Time for a node to start or stop, with a debug build on a busy machine.
const WITHIN: Duration = Duration::from_secs(60);

fn operator(cli: &CliRunner, line: &str) -> Result<CliOutput> {
    cli.run(&["operator"].into_iter().chain(line.split_whitespace()).collect::<Vec<_>>())
}

fn rejoin(cli: &CliRunner, id: u32, token: &str, options: &str) -> Result<CliOutput> {
    operator(
        cli,
        &format!(
            "rejoin --config node-{id}/conclave.toml --join-token-file {token} --yes {options}"
        ),
    )
}

fn says(output: &CliOutput, code: i32, phrase: &str) -> Result<()> {
    let text = output.text() + &output.stderr;
    ensure(output.code == code && text.contains(phrase), || {
        format!("expected {phrase:?}: {}", output.describe())
    })
}

/// Nodes 1 and 2 found the cluster, and nodes 3 and 4 join through node 1. The first site is lost, and node 3 is promoted.
#[test]
fn all_nodes_return_to_a_promoted_node_that_was_added_later() -> Result<()> {
    let mut cluster = Cluster::builder(&binary()?).members(2).start()?;
    cluster.init()?;
    cluster.unseal_all()?;
    let token = cluster.create_operator()?;
    let olga = cluster.cli().token(&token);
    for _ in [3, 4] {
        let id = cluster.invite_next(&olga, 1)?;
        cluster.node(id).spawn()?;
    }
    operator(&olga, "members promote 3 4")?.done()?;
    for site in ["1 north", "2 north", "3 south", "4 south"] {
        operator(&olga, &format!("members site {site}"))?.done()?;
    }
    cluster.cli().ok(&["key", "create", "orders"])?;
    let cipher = cluster.cli().stdin(b"kept").ok(&["encrypt", "orders"])?.stdout;

    promote_node_3(&mut cluster)?;
    let olga = cluster.cli().token(&token);
    operator(&olga, "members add 4 --token-dir .")?.done()?;
    says(
        &operator(&olga, "members add 4 1 2 --token-dir .")?,
        0,
        "Kept the join token for node 4",
    )?;
    wrong_tokens_change_nothing(&mut cluster, &olga)?;

    // Node 1 follows the steps of release 0.2.0. Node 2 has come back with its old data, and node 4 is retired.
    let data_dir = cluster.node(1).config().data_dir.clone();
    fs::rename(&data_dir, data_dir.with_extension("old"))?;
    let token_file = cluster.dir().join("join-1.token");
    cluster
        .node(1)
        .set_binary(binary()?.with_env("CONCLAVE__CLUSTER__JOIN_TOKEN_FILE", token_file));
    cluster.node(2).start()?;
    says(&rejoin(&olga, 2, "join-2.token", "")?, 1, "--stop")?;
    says(&rejoin(&olga, 2, "join-2.token", "--stop")?, 0, "erasure does not reach")?;
    cluster.node(2).gone(WITHIN)?;
    rejoin(&olga, 4, "join-4.token", "--stop")?.done()?;
    says(&operator(&olga, "members promote 1 2 4 --wait 0s")?, 1, "has not joined")?;

    cluster.node(3).pause()?;
    for id in [1, 2, 4] {
        cluster.node(id).start()?;
    }
    node_1_says_whom_it_cannot_find(&mut cluster)?;
    cluster.node(3).resume()?;

    // On its own, the second promotion would be refused, because it gives the north a majority.
    operator(&olga, "members promote 1 2 4")?.done()?;
    says(&operator(&olga, "members promote 1 2 4")?, 0, "Node 4 is already a voter")?;
    says(&rejoin(&olga, 2, "join-2.token", "--stop --replace")?, 0, "nothing was changed")?;
    says(&rejoin(&olga, 1, "join-1.token", "--stop")?, 1, "already belongs")?;
    ensure(cluster.voters(&olga)? == [1, 2, 3, 4], || "not all nodes vote".to_owned())?;
    cluster.unseal_all()?;
    for id in cluster.ids() {
        says(&cluster.cli_at(id).stdin(&cipher).run(&["decrypt"])?, 0, "kept")?;
    }

    a_token_replaces_a_voter(&mut cluster, &olga)
}

fn promote_node_3(cluster: &mut Cluster) -> Result<()> {
    // Node 4 stops first, and node 3 acknowledges another change, so that its log is the newer one.
    cluster.node(4).terminate()?;
    cluster.cli_for(&[1, 2]).ok(&["key", "create", "late"])?;
    for id in [1, 2, 3] {
        cluster.node(id).kill9()?;
    }

    let cli = cluster.cli();
    let record = operator(&cli, "retire --data-dir node-4/data --yes")?.done()?;
    fs::write(cluster.dir().join("4.record"), record.stdout)?;
    operator(
        &cli,
        "recover-quorum --data-dir node-3/data --retired 4.record --accept-split-brain-risk --yes",
    )?
    .done()?;

    // The token with which node 3 joined the old cluster is still configured.
    cluster.node(3).start()?;
    cluster.unseal(3)
}

fn wrong_tokens_change_nothing(cluster: &mut Cluster, olga: &CliRunner) -> Result<()> {
    for (token, phrase) in [
        ("join-4.token", "is for node 4"),
        ("join-3", "token may be outdated"),
        ("olga.token", "not a join token"),
    ] {
        says(&rejoin(olga, 3, token, "--stop")?, 1, phrase)?;
    }
    ensure(cluster.node(3).is_running(), || "a refused rejoin stopped the node".to_owned())?;

    fs::copy(cluster.dir().join("olga.token"), cluster.dir().join("join-6.token"))?;
    says(&operator(olga, "members add 5 6 --token-dir .")?, 2, "join-6.token exists")?;
    says(&operator(olga, "members promote 5")?, 1, "node 5 is not a member")
}

fn node_1_says_whom_it_cannot_find(cluster: &mut Cluster) -> Result<()> {
    let phrase = "node 2 is waiting to join a cluster with a join token, node 3 is unreachable";
    let address = format!("node 3 at {}:", cluster.network().ip(3));
    let log_file = cluster.node(1).log_file();
    cluster.wait(WITHIN, "node 1 logs whom it cannot find", || {
        let log = fs::read_to_string(&log_file).map_err(|error| error.to_string())?;
        if log.contains(phrase) && log.contains(&address) { Ok(()) } else { Err(log) }
    })?;

    for cli in [cluster.cli_at(1), cluster.cli_bare(&[1]), cluster.cli_operator(1)] {
        let status = cli.run(&["status"])?;
        says(&status, 3, phrase)?;
        ensure(!status.describe().contains("operator init"), || status.describe())?;
    }
    Ok(())
}

fn a_token_replaces_a_voter(cluster: &mut Cluster, olga: &CliRunner) -> Result<()> {
    cluster.node(2).terminate()?;
    says(&operator(olga, "members add 2 --token-dir .")?, 0, "Wrote")?;
    says(&rejoin(olga, 2, "join-2.token", "")?, 1, "--replace")?;
    says(&rejoin(olga, 2, "join-2.token", "--replace")?, 0, "old-2")?;

    let old_data = cluster.node(2).config().data_dir.join("old-2");
    let on_old_data = binary()?.with_env("CONCLAVE__NODE__DATA_DIR", old_data);
    let start = CliRunner::new(on_old_data, cluster.dir()).run(&[
        "server",
        "--config",
        "node-2/conclave.toml",
    ])?;
    says(&start, 1, "never starts again")?;

    cluster.node(2).start()?;
    cluster.wait_member(olga, 2, "voter")
}

#[test]
fn a_rejoin_stops_at_changes_that_the_recovered_cluster_lacks() -> Result<()> {
    let mut cluster = Cluster::builder(&binary()?).members(1).start()?;
    cluster.init()?;
    cluster.unseal(1)?;
    let token = cluster.create_operator()?;
    let olga = cluster.cli().token(&token);
    cluster.invite_next(&olga, 1)?;

    // Without its directions, the token is one of release 0.2.0.
    let file = cluster.dir().join("join-2");
    fs::write(&file, fs::read_to_string(&file)?.split('.').next().unwrap_or_default())?;
    cluster.node(2).start()?;
    cluster.wait_member(&olga, 2, "learner")?;
    cluster.wait_digests(&[1, 2])?;
    cluster.node(2).terminate()?;
    cluster.cli_at(1).ok(&["key", "create", "late"])?;
    cluster.node(1).terminate()?;

    let olga = cluster.cli().token(&token);
    operator(&olga, "recover-quorum --data-dir node-2/data --yes")?.done()?;
    cluster.node(2).start()?;
    cluster.unseal(2)?;
    operator(&olga, "members add 1 --token-dir .")?.done()?;

    says(&rejoin(&olga, 1, "join-1.token", "--replace")?, 1, "holds changes that cluster")?;
    let accepted = rejoin(&olga, 1, "join-1.token", "--accept-data-loss")?.done()?;
    ensure(accepted.text().starts_with("warning: the old data holds changes"), || {
        accepted.describe()
    })?;

    // The late key can still be recovered from the old data.
    let old_data = cluster.node(1).config().data_dir.join("old-1");
    operator(&olga, "recover-quorum --data-dir node-1/data/old-1 --rehearsal --yes")?.done()?;
    cluster.node(1).set_binary(binary()?.with_env("CONCLAVE__NODE__DATA_DIR", old_data));
    cluster.node(1).start()?;
    cluster.unseal(1)?;
    cluster.cli_at(1).ok(&["key", "show", "late"]).map(drop)
}
