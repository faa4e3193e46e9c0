//! The nemesis that destroys a site, and its control, in which that site has the only voter.

use std::fs;
use std::time::Duration;

use crate::failure::Result;
use crate::fault_run::testbed::{RECOVERS_WITHIN, Testbed};
use crate::wait::wait_until;

/// Half of the round trip between two nodes.
const LATENCY: Duration = Duration::from_millis(40);
/// In the control, the only voter and the learner that survives it.
const VOTER: u32 = 1;
const SURVIVOR: u32 = 2;

fn site_of(node: u32) -> &'static str {
    ["c", "a", "b"][node as usize % 3]
}

fn is_control(testbed: &Testbed<'_>) -> bool {
    testbed.phase.kind.control.is_some()
}

/// Spreads the nodes over three sites.
pub(in crate::fault_run) fn place_nodes(testbed: &Testbed<'_>) -> Result<()> {
    let operator = testbed.access.cli("operator").timeout("20s");
    for node in testbed.members() {
        operator.ok(&["operator", "members", "site", &node.to_string(), site_of(node)])?;
        if is_control(testbed) && node != VOTER {
            testbed.cluster.change_members(&operator, &["demote", &node.to_string(), "--force"])?;
        }
    }
    testbed.devices.values().flat_map(|it| &it.delay).for_each(|it| it.lock().latency = LATENCY);
    Ok(())
}

/// Returns the nodes of the first site among `members` that is a minority. The control has only one site to lose.
pub(super) fn choose(testbed: &Testbed<'_>, members: &[u32]) -> Vec<u32> {
    let site = |of: &u32| {
        Vec::from_iter(members.iter().copied().filter(|it| site_of(*it) == site_of(*of)))
    };
    match is_control(testbed) {
        true => site(&VOTER),
        false => {
            members.iter().map(site).find(|it| 2 * it.len() < members.len()).unwrap_or_default()
        }
    }
}

pub(super) fn destroy(testbed: &mut Testbed<'_>, nodes: &[u32]) -> Result<()> {
    super::kill(testbed, nodes)?;
    nodes
        .iter()
        .try_for_each(|id| Ok(fs::remove_dir_all(&testbed.cluster.node(*id).config().data_dir)?))
}

/// Starts the site's nodes with empty disks, and waits until they vote again.
pub(super) fn rebuild(testbed: &mut Testbed<'_>, nodes: &[u32]) -> Result<()> {
    if is_control(testbed) {
        return recover_from_learner(testbed);
    }
    testbed.network.end_cut()?;
    let operator = testbed
        .access
        .cli("operator")
        .addr(&testbed.cluster.addresses(&testbed.cluster.others(nodes)))
        .timeout("20s");
    testbed.start_stopped()?;
    for node in nodes {
        wait_until(RECOVERS_WITHIN, &format!("`members add {node}`"), || {
            operator
                .ok(&["operator", "members", "add", &node.to_string()])
                .map_err(|it| it.to_string())
        })?;
        testbed.cluster.wait_member(&operator, *node, "voter")?;
    }
    Ok(())
}

/// Does the best that an operator can. With the learner's own ledger, the recovery disables no key.
fn recover_from_learner(testbed: &mut Testbed<'_>) -> Result<()> {
    super::kill(testbed, &testbed.members())?;
    testbed.access.members.write().retain(|id, _| *id == SURVIVOR);
    let data = testbed.cluster.node(SURVIVOR).config().data_dir.display().to_string();
    let recover = [
        "operator",
        "recover-quorum",
        "--yes",
        "--data-dir",
        &data,
        "--ledger",
        &format!("{data}/ledger"),
    ];
    testbed.cluster.cli().ok(&recover).map(drop)
}
