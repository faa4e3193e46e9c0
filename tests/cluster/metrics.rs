//! Tests that Prometheus metrics track events, and that the monitoring page documents all of them.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_client::v1;
use conclave_harness::sdk::ClusterConnector;
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Result, ensure};

use crate::common::binary;

/// The timeout for a metric to reflect an event, allowing for a debug build on a busy machine.
const FOLLOWS_WITHIN: Duration = Duration::from_secs(60);
const PAGE: &str = include_str!("../../docs/operations/monitoring.md");

#[test]
fn figures_follow_what_happens() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    shows(
        &cluster,
        &[
            "conclave_ready 1",
            "conclave_sealed 0.0",
            "conclave_failures_survivable 1.0",
            "conclave_approvals_open 0.0",
        ],
    )?;

    let cli = cluster.cli_at(1);
    cli.ok(&["key", "create", "orders"])?;
    for _ in 0..2 {
        cli.clone().stdin(b"a letter").ok(&["encrypt", "orders"])?;
    }
    cli.clone().stdin(b"a letter").refused(&["encrypt", "nobody"], 1, "NOT_FOUND")?;
    shows(
        &cluster,
        &[
            r#"conclave_operation_duration_seconds_count{operation="Encrypt",outcome="ok"} 2"#,
            r#"conclave_operation_duration_seconds_count{operation="Encrypt",outcome="refused"} 1"#,
            "conclave_keyring_misses_total 1",
            "conclave_keyring_hits_total 1",
            r#"conclave_commands_total{command="CreateKey",outcome="ok"} 1"#,
        ],
    )?;

    block_on(async {
        let rules = Some(v1::InstanceRules { metrics: Some(true), ..Default::default() });
        let request = v1::SetInstancePolicyRequest {
            instance: "default".into(),
            rules,
            ..Default::default()
        };
        ClusterConnector::new(&cluster, &[1])
            .client(FOLLOWS_WITHIN)?
            .set_instance_policy(request)
            .await
            .unwrap();
        Ok(())
    })?;
    cli.clone().stdin(b"a letter").ok(&["encrypt", "orders"])?;
    shows(&cluster, &[r#"conclave_instance_requests_total{kms_instance="default"} 1"#])?;

    cli.ok(&["principal", "create", "max"])?;
    cli.ok(&["role", "bind", "Manager", "--principal", "max"])?;
    cli.ok(&["token", "create", "max", "--token-out", "max.token"])?;
    cli.ok(&["policy", "set", "key:orders", "--preset", "dual-delete", "--yes"])?;
    let waits = cli.run(&["key", "delete", "orders", "--yes"])?;
    ensure(waits.code == 4, || waits.describe())?;
    shows(&cluster, &["conclave_approvals_open 1.0"])?;

    cluster.node(3).kill9()?;
    shows(
        &cluster,
        &[
            "conclave_failures_survivable 0.0",
            r#"conclave_alarm{kind="node_unreachable",node="3"} 1"#,
        ],
    )?;
    the_page_has_them_all(&cluster)?;

    cli.ok(&["operator", "seal", "--yes"])?;
    shows(&cluster, &[r#"conclave_ready{why="sealed"} 0"#, "conclave_sealed 1.0"])
}

/// Waits until `/metrics` of node 1 contains all of these lines.
fn shows(cluster: &Cluster, lines: &[&str]) -> Result<()> {
    cluster.wait(FOLLOWS_WITHIN, "figures", || {
        let (_, text) = cluster.probe(1, "/metrics").map_err(|failure| failure.to_string())?;
        let missing: Vec<_> =
            lines.iter().filter(|wanted| !text.lines().any(|line| line == **wanted)).collect();
        if missing.is_empty() { Ok(()) } else { Err(format!("{missing:?} missing")) }
    })
}

/// Checks that the table in the documentation lists exactly the metrics that a node exports.
fn the_page_has_them_all(cluster: &Cluster) -> Result<()> {
    let (_, text) = cluster.probe(1, "/metrics")?;
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let told: BTreeSet<String> = types
        .map(|line| match line.split_once(' ') {
            Some((name, "counter")) => format!("{name}_total"),
            Some((name, "info")) => format!("{name}_info"),
            Some((name, _)) => name.to_owned(),
            None => line.to_owned(),
        })
        .collect();
    let rows = PAGE.lines().filter_map(|line| line.strip_prefix("| `conclave_"));
    let listed: BTreeSet<String> =
        rows.filter_map(|row| Some(format!("conclave_{}", row.split_once('`')?.0))).collect();
    let differ: Vec<_> = told.symmetric_difference(&listed).collect();
    ensure(differ.is_empty(), || format!("only told or only in docs: {differ:?}"))
}
