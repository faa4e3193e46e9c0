//! Tests a compromised leader that blocks all commands, including its own removal. Operators recover by listing it in
//! `peer.refuse` on the other nodes.

use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Sender};
use std::thread;
use std::time::Duration;

use conclave_harness::cli::CliRunner;
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Failure, Result, ensure};

use super::compromised_node::peer_client::{AttackerLeadership, CompromisedNode};
use crate::common::binary;

const SOON: Duration = Duration::from_secs(60);

#[test]
fn a_leader_that_drops_its_own_removal_is_removed() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    let token = cluster.create_operator()?;
    cluster.node(3).terminate()?;
    cluster.wait_leader(&[1, 2])?;
    let honest = [1, 2].map(|id| (cluster.node(id).config_file(), cluster.node(id).pid()));
    let cluster = cluster;
    // Use a single node, so that status comes from the same node that forwarded the removal.
    let olga = cluster.cli_at(1).token(&token);
    let is_over = AtomicBool::new(false);
    let (leads, has_begun) = mpsc::channel();
    thread::scope(|scope| {
        let thief = scope.spawn(|| block_on(reign(&cluster, &is_over, leads)));
        let done = (|| {
            has_begun.recv_timeout(SOON).map_err(|error| Failure::harness(error.to_string()))?;
            names_the_leader(&cluster, &olga)?;
            for (file, pid) in honest {
                let text = std::fs::read_to_string(&file)?;
                std::fs::write(&file, text.replace("[peer]\n", "[peer]\nrefuse = [3]\n"))?;
                let hangup = format!("kill -HUP {}", pid?);
                let told = Command::new("/bin/sh").args(["-c", &hangup]).status()?;
                ensure(told.success(), || "the node was not told".to_owned())?;
            }
            cluster.wait(SOON, "the others remove the node", || {
                let removed = remove(&olga).map_err(|failure| failure.to_string())?;
                if removed.code == 0 { Ok(()) } else { Err(removed.describe()) }
            })?;
            olga.json(&["status"])
        })();
        is_over.store(true, Ordering::Relaxed);
        thief.join().map_err(|_| Failure::harness("the thief has panicked"))??;
        let status = done?;
        let left = status["nodes"].as_array().map(Vec::len);
        ensure(left == Some(2), || status.to_string())
    })
    .map_err(|failure| cluster.with_logs(failure))?;
    cluster.cli_for(&[1, 2]).ok(&["key", "create", "orders"])?;
    cluster.digests_agree(&[1, 2]).map(|_| ())
}

/// Holds leadership as the compromised node until `is_over`, claiming the next term whenever it is deposed.
async fn reign(cluster: &Cluster, is_over: &AtomicBool, leads: Sender<()>) -> Result<()> {
    let thief = CompromisedNode::enter(cluster).await?;
    let mut beats = tokio::time::interval(Duration::from_millis(50));
    let mut reign: Option<AttackerLeadership> = None;
    while !is_over.load(Ordering::Relaxed) {
        beats.tick().await;
        let (now, append) = match reign {
            Some(now) => (now, now.heartbeat()),
            // This fails once all peers refuse the compromised node, which can then no longer query the current term.
            None => match thief.coup(&[], Duration::ZERO).await {
                Ok(coup) => coup,
                Err(_) => continue,
            },
        };
        reign = thief.append(append).await?.then_some(now);
        if reign.is_some() {
            // Ignore send errors: the test only waits for the first notification.
            let _ = leads.send(());
        }
    }
    Ok(())
}

fn remove(olga: &CliRunner) -> Result<conclave_harness::CliOutput> {
    olga.run(&["--timeout", "10s", "operator", "members", "remove", "3", "--yes"])
}

/// Checks that the removal gets no response, and that an alarm names the compromised leader.
fn names_the_leader(cluster: &Cluster, olga: &CliRunner) -> Result<()> {
    cluster.wait(SOON, "an alarm names the leader", || {
        let removed = remove(olga).map_err(|failure| failure.to_string())?;
        if removed.code == 0 {
            return Err("the thief did not lead, and was removed".to_owned());
        }
        // `status` exits with code 3 while nothing can be committed, so ignore its exit code.
        let status = olga.run(&["status", "-o", "json"]).map_err(|failure| failure.to_string())?;
        let status: serde_json::Value =
            serde_json::from_slice(&status.stdout).map_err(|error| error.to_string())?;
        let alarms = status["cluster"]["alarms"].as_array().cloned().unwrap_or_default();
        let text =
            |alarm: &serde_json::Value| alarm["text"].as_str().unwrap_or_default().to_owned();
        let names = |alarm: &&serde_json::Value| {
            alarm["kind"] == "peer_suspect" && text(alarm).starts_with("node 3 ")
        };
        alarms.iter().find(names).map(|_| ()).ok_or_else(|| status.to_string())
    })
}
