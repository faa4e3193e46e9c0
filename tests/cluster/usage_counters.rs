//! Tests of the cluster-wide key usage counters.

use std::time::Duration;

use conclave_harness::{Cluster, Result, ensure, wait_until};

use crate::common::binary;

/// The timeout for usage counts to arrive. Members report them every five seconds.
const PATIENCE: Duration = Duration::from_secs(30);

/// Returns the cluster's total usage count for a key.
fn counted(cluster: &Cluster, key: &str) -> Result<u64> {
    let usage = cluster.cli().json(&["key", "usage", key])?;
    let days = usage["days"].as_array().into_iter().flatten();
    Ok(days.filter_map(|day| day["count"].as_u64()).sum())
}

fn encrypt(cluster: &Cluster, node: u32, times: u64) -> Result<()> {
    (0..times)
        .try_for_each(|_| cluster.cli_at(node).stdin(b"data").ok(&["encrypt", "orders"]).map(drop))
}

#[test]
fn uses_are_counted_exactly_and_a_killed_node_loses_the_last_seconds() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    cluster.cli().ok(&["key", "create", "orders"])?;
    let knows = |cluster: &Cluster, expected: u64| {
        wait_until(PATIENCE, &format!("{expected} uses"), || match counted(cluster, "orders") {
            Ok(count) if count == expected => Ok(()),
            other => Err(format!("{other:?}")),
        })
    };
    for (node, times) in [(1, 5), (2, 3), (3, 2)] {
        encrypt(&cluster, node, times)?;
    }
    knows(&cluster, 10)?;
    let impact = cluster.cli().json(&["key", "impact", "orders"])?;
    ensure(impact["recent"][0]["count"] == 10, || format!("{impact}"))?;

    // A node reports its pending counts during a graceful shutdown.
    encrypt(&cluster, 3, 4)?;
    cluster.node(3).terminate()?;
    knows(&cluster, 14)?;

    encrypt(&cluster, 2, 5)?;
    knows(&cluster, 19)?;
    encrypt(&cluster, 2, 1)?;
    cluster.node(2).kill9()?;
    cluster.node(2).start()?;
    cluster.node(3).start()?;
    cluster.unseal(1)?;
    cluster.wait_unsealed(&cluster.ids())?;
    encrypt(&cluster, 2, 7)?;
    wait_until(PATIENCE, "the uses after the kill", || match counted(&cluster, "orders") {
        Ok(26 | 27) => Ok(()),
        other => Err(format!("{other:?}")),
    })
}

#[test]
fn a_follower_reserves_uses_and_rotates_at_the_limit() -> Result<()> {
    let cluster = Cluster::unsealed(&binary()?)?;
    let admin = cluster.cli();
    admin.ok(&["key", "create", "orders"])?;
    admin.ok(&["key", "policy", "orders", "--max-uses", "2", "--at-limit", "rotate"])?;
    let leader = cluster.wait_leader(&cluster.ids())?;
    encrypt(&cluster, cluster.others(&[leader])[0], 3)?;
    let key = admin.json(&["key", "show", "orders"])?["key"].take();
    ensure(key["primary_version"] == 2, || key.to_string())
}
