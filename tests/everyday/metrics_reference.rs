//! Tests that Prometheus metrics track events, and generates `docs/reference/metrics.md` from the scrapes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use conclave_client::v1;
use conclave_harness::sdk::ClusterConnector;
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Result, ensure};

use crate::common::binary;
use conclave_testkit::generated_pages::{cell, check_page};

/// The timeout for a metric to reflect an event, allowing for a debug build on a busy machine.
const FOLLOWS_WITHIN: Duration = Duration::from_secs(60);
const INTRODUCTION: &str = "# Metrics

This page lists every Prometheus metric of a node. [Monitoring](../operations/monitoring.md) explains how to scrape them and
which alerts to set up. The [Kubernetes plugin](../clients/kubernetes.md#health-and-metrics) has metrics of its own.

If you watch only a few metrics, choose `conclave_ready`, `conclave_failures_survivable` and `conclave_alarm`.

Counters start at 0 when the node restarts. A histogram has the usual series that end in `_bucket`, `_sum` and `_count`. Each
scrape examines at most 1,000 keys and 1,000 approval requests, so in a large cluster their counts take several scrapes to update.

| Metric | Type | Labels | Meaning |
|---|---|---|---|
";

#[test]
fn figures_follow_what_happens() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    let scrapes = Scrapes::default();
    scrapes.wait_for(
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
    scrapes.wait_for(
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
    scrapes
        .wait_for(&cluster, &[r#"conclave_instance_requests_total{kms_instance="default"} 1"#])?;

    cli.ok(&["principal", "create", "max"])?;
    cli.ok(&["role", "bind", "Manager", "--principal", "max"])?;
    cli.ok(&["token", "create", "max", "--token-out", "max.token"])?;
    cli.ok(&["policy", "set", "key:orders", "--preset", "dual-delete", "--yes"])?;
    let waits = cli.run(&["key", "delete", "orders", "--yes"])?;
    ensure(waits.code == 4, || waits.describe())?;
    scrapes.wait_for(&cluster, &["conclave_approvals_open 1.0"])?;

    cluster.node(3).kill9()?;
    scrapes.wait_for(
        &cluster,
        &[
            "conclave_failures_survivable 0.0",
            r#"conclave_alarm{kind="node_unreachable",node="3"} 1"#,
        ],
    )?;
    scrapes.wait_for_a_sample_of_each(&cluster)?;

    cli.ok(&["operator", "seal", "--yes"])?;
    scrapes.wait_for(&cluster, &[r#"conclave_ready{why="sealed"} 0"#, "conclave_sealed 1.0"])?;
    check_page("docs/reference/metrics.md", &scrapes.page());
    Ok(())
}

/// What all scrapes so far have shown of each metric, by the name of its family.
#[derive(Default)]
struct Scrapes(RefCell<BTreeMap<String, Metric>>);

#[derive(Default)]
struct Metric {
    help: String,
    kind: String,
    labels: BTreeSet<String>,
    has_sample: bool,
}

impl Scrapes {
    /// Waits until `/metrics` of node 1 contains all of these lines.
    fn wait_for(&self, cluster: &Cluster, lines: &[&str]) -> Result<()> {
        cluster.wait(FOLLOWS_WITHIN, "figures", || {
            let text = self.scrape(cluster)?;
            let missing: Vec<_> =
                lines.iter().filter(|wanted| !text.lines().any(|line| line == **wanted)).collect();
            if missing.is_empty() { Ok(()) } else { Err(format!("{missing:?} missing")) }
        })
    }

    /// Only samples show a metric's labels, so this test must make every metric have one.
    fn wait_for_a_sample_of_each(&self, cluster: &Cluster) -> Result<()> {
        cluster.wait(FOLLOWS_WITHIN, "a sample of each metric", || {
            self.scrape(cluster)?;
            let metrics = self.0.borrow();
            let missing: Vec<_> =
                metrics.iter().filter(|it| !it.1.has_sample).map(|it| it.0).collect();
            if missing.is_empty() { Ok(()) } else { Err(format!("{missing:?} missing")) }
        })
    }

    fn scrape(&self, cluster: &Cluster) -> std::result::Result<String, String> {
        let (_, text) = cluster.probe(1, "/metrics").map_err(|failure| failure.to_string())?;
        for family in text.split("# HELP ").skip(1) {
            let mut lines = family.lines();
            let (name, help) = lines.next().unwrap().split_once(' ').unwrap();
            let mut metrics = self.0.borrow_mut();
            let metric = metrics.entry(name.to_owned()).or_default();
            help.clone_into(&mut metric.help);
            lines.next().unwrap().rsplit(' ').next().unwrap().clone_into(&mut metric.kind);
            for sample in lines.filter(|it| !it.starts_with('#')) {
                metric.has_sample = true;
                let pairs = sample.split(['{', ',']).filter_map(|it| it.split_once("=\""));
                metric.labels.extend(pairs.map(|it| it.0.to_owned()).filter(|it| it != "le"));
            }
        }
        Ok(text)
    }

    fn page(&self) -> String {
        let row = |(name, Metric { help, kind, labels, .. }): (&String, &Metric)| {
            assert!(help.contains(char::is_alphabetic), "{name} needs a help text");
            let suffix = match kind.as_str() {
                "counter" => "_total",
                "info" => "_info",
                _ => "",
            };
            let labels: Vec<_> = labels.iter().map(|it| format!("`{it}`")).collect();
            format!("| `{name}{suffix}` | {kind} | {} | {} |\n", labels.join(", "), cell(help))
        };
        INTRODUCTION.to_owned() + &self.0.borrow().iter().map(row).collect::<String>()
    }
}
