//! The nemesis that destroys a site, and its control, in which that site has the only voter.

use std::fs;
use std::time::Duration;

use crate::failure::Result;
use crate::fault_run::history::{Recorder, Success};
use crate::fault_run::testbed::{RECOVERS_WITHIN, Testbed};
use crate::wait::wait_until;

/// Half of the round trip between two nodes.
const LATENCY: Duration = Duration::from_millis(40);
/// In the control, the only voter and the two learners that survive it.
const VOTER: u32 = 1;
const SURVIVOR: u32 = 2;
const OTHER_LEARNER: u32 = 3;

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
/// The site of a witness is spared, so that the survivors always need its vote.
pub(super) fn choose(testbed: &Testbed<'_>, members: &[u32]) -> Vec<u32> {
    let site = |of: &u32| {
        Vec::from_iter(members.iter().copied().filter(|it| site_of(*it) == site_of(*of)))
    };
    match is_control(testbed) {
        true => site(&VOTER),
        false => {
            let key_holders = members.iter().filter(|id| testbed.phase.kind.witness != Some(**id));
            key_holders.map(site).find(|nodes| 2 * nodes.len() < members.len()).unwrap_or_default()
        }
    }
}

pub(super) fn destroy(testbed: &mut Testbed<'_>, nodes: &[u32]) -> Result<()> {
    super::kill(testbed, nodes)?;
    nodes
        .iter()
        .try_for_each(|id| Ok(fs::remove_dir_all(&testbed.cluster.node(*id).config().data_dir)?))
}

/// Waits until the other sites change and use keys without the `lost` nodes, and without an operator.
pub(super) fn wait_for_service(
    testbed: &Testbed<'_>,
    lost: &[u32],
    recorder: &Recorder,
) -> Result<()> {
    if is_control(testbed) {
        return Ok(());
    }

    let since = recorder.now();
    let survivors = testbed.key_holders().into_iter().filter(|id| !lost.contains(id));
    let mut wanted: Vec<_> = survivors.map(Success::UseAt).chain([Success::Change]).collect();
    wait_until(RECOVERS_WITHIN, &format!("service without nodes {lost:?}"), || {
        wanted.retain(|success| !recorder.has_succeeded(*success, since));
        if wanted.is_empty() { Ok(()) } else { Err(format!("no {wanted:?}")) }
    })
}

/// Starts the site's nodes with empty disks, and waits until they vote again.
pub(super) fn rebuild(testbed: &mut Testbed<'_>, nodes: &[u32]) -> Result<()> {
    if is_control(testbed) {
        return recover_from_learner(testbed);
    }
    testbed.network.end_cut()?;

    let mut survivors = testbed.key_holders();
    survivors.retain(|id| !nodes.contains(id));
    let operator =
        testbed.access.cli("operator").addr(&testbed.cluster.addresses(&survivors)).timeout("20s");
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

/// Does the best that an operator can. With another node's ledger the recovery disables no key, so the checker finds
/// only the lost changes.
fn recover_from_learner(testbed: &mut Testbed<'_>) -> Result<()> {
    super::kill(testbed, &testbed.members())?;
    testbed.access.members.write().retain(|id, _| *id == SURVIVOR);
    let data = testbed.cluster.node(SURVIVOR).config().data_dir.display().to_string();
    let ledger = testbed.cluster.node(OTHER_LEARNER).config().data_dir.join("ledger");

    let recover = [
        "operator",
        "recover-quorum",
        "--yes",
        "--accept-data-loss",
        "--data-dir",
        &data,
        "--ledger",
        &ledger.to_string_lossy(),
    ];
    testbed.cluster.cli().ok(&recover).map(drop)
}
