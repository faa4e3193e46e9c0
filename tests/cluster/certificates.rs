//! Tests certificate rotation under load: no legitimate request fails, and no node becomes sealed.

use std::fs;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use conclave_harness::cluster::pki::Pki;
use conclave_harness::{Cluster, Result, ensure};
use serde_json::Value;

use crate::common::binary;

/// The timeout for a reload, which only reads a few small files.
const RELOADS_WITHIN: Duration = Duration::from_secs(20);

#[test]
fn all_certificates_and_the_authority_are_replaced_under_load() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    cluster.cli().ok(&["key", "create", "orders"])?;
    let olga = cluster.create_operator()?;
    let (old, ids) = (cluster.pki().clone(), cluster.ids());
    let new = Pki::init(cluster.cli_bare(&[1]), &cluster.dir().join("pki-2"), cluster.name())?;
    let authorities = [&old, &new].map(|pki| fs::read_to_string(pki.cert("ca")));
    let [before, after] = authorities;
    let (before, after) = (before?, after?);

    // Each request opens a new connection, and each caller uses a different node.
    let (over, calls) = (AtomicBool::new(false), AtomicU64::new(0));
    let callers = ids.iter().map(|id| cluster.cli_at(*id).stdin(b"order")).collect::<Vec<_>>();
    thread::scope(|scope| {
        let (over, calls) = (&over, &calls);
        let load = callers.into_iter().map(|caller| {
            scope.spawn(move || -> Result<()> {
                while !over.load(Ordering::Relaxed) {
                    caller.ok(&["encrypt", "orders"])?;
                    calls.fetch_add(1, Ordering::Relaxed);
                }
                Ok(())
            })
        });
        let load: Vec<_> = load.collect();
        let mut replace = || -> Result<()> {
            write_trusted_cas(&old, &format!("{before}{after}"))?;
            reload(&mut cluster, 1)?;
            for id in &ids {
                let (name, host) = (format!("node-{id}"), cluster.network().ip(*id).to_string());
                new.issue_node(*id, &host)?;
                fs::copy(old.cert(&name), old.cert(&format!("former-{id}")))?;
                fs::copy(new.cert(&name), old.cert(&name))?;
                fs::copy(new.key(&name), old.key(&name))?;
            }
            reload(&mut cluster, 2)?;
            // Revoke the old certificates, which open connections still use. Do so one at a time, because a node also
            // reconnects when its peer's certificate is revoked.
            for id in &ids {
                let former = old.cert(&format!("former-{id}")).to_string_lossy().into_owned();
                let revoke = ["operator", "revoke-certificate", &former, "--yes"];
                cluster.cli().token(&olga).ok(&revoke)?;
                cluster.wait(RELOADS_WITHIN, &format!("node {id} reaches the others"), || {
                    let status = cluster.cli_at(*id).json(&["status"]);
                    let status = status.map_err(|error| error.to_string())?;
                    let reaches = status["cluster"]["failures_survivable"] == 1;
                    if reaches { Ok(()) } else { Err(status.to_string()) }
                })?;
            }
            write_trusted_cas(&old, &after)?;
            reload(&mut cluster, 3)?;
            let seen = calls.load(Ordering::Relaxed);
            cluster.wait(RELOADS_WITHIN, "calls go on", || {
                let now = calls.load(Ordering::Relaxed);
                if now > seen + 5 { Ok(()) } else { Err(format!("{now} calls")) }
            })
        };
        let replaced = replace();
        over.store(true, Ordering::Relaxed);
        for caller in load {
            caller.join().expect("a caller ends")?;
        }
        replaced
    })?;

    let status = cluster.cli().json(&["status"])?;
    ensure(status["cluster"]["sealed"] == false, || status.to_string())?;
    let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
    let answers = |node: &Value| node["sealed"] == false && node["state"] != "unreachable";
    ensure(nodes.iter().all(answers), || status.to_string())?;
    // A certificate from the old CA is rejected, while members can still reconnect to each other.
    let refused = cluster.cli_operator(1).run(&["status"])?;
    ensure(refused.code != 0, || refused.describe())?;
    let follower = cluster.others(&[cluster.wait_leader(&ids)?])[0];
    cluster.node(follower).kill9()?;
    cluster.node(follower).start()?;
    cluster.wait(RELOADS_WITHIN, "the node follows again", || {
        let status = cluster.cli().json(&["status"]).map_err(|error| error.to_string())?;
        let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
        let follows = nodes.iter().any(|it| it["id"] == follower && it["state"] == "follower");
        if follows { Ok(()) } else { Err(status.to_string()) }
    })
}

/// Atomically replaces the CA bundle that all nodes and clients trust.
fn write_trusted_cas(pki: &Pki, authorities: &str) -> Result<()> {
    let next = pki.dir().join("ca.next");
    fs::write(&next, authorities)?;
    Ok(fs::rename(next, pki.cert("ca"))?)
}

/// Makes all nodes reload their TLS files. `time` counts the reloads so far, including this one.
fn reload(cluster: &mut Cluster, time: usize) -> Result<()> {
    for id in cluster.ids() {
        cluster.node(id).reload()?;
        let log_file = cluster.node(id).log_file();
        cluster.wait(RELOADS_WITHIN, &format!("node {id} reads its files"), || {
            let log = fs::read_to_string(&log_file).map_err(|error| error.to_string())?;
            let done = log.matches("SIGHUP: reloaded the certificate, CAs and settings").count();
            if done == time { Ok(()) } else { Err(format!("{done} of {time}")) }
        })?;
    }
    Ok(())
}
