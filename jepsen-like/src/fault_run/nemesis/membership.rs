//! The membership nemesis. In turn it adds a node, promotes it, and removes one.

use std::thread::{self, JoinHandle};

use crate::cli::CliRunner;
use crate::failure::{Failure, Result};
use crate::fault_run::testbed::{RECOVERS_WITHIN, Testbed};
use crate::wait::wait_until;

/// A change that has been requested, and that proceeds beside the other faults of its round.
pub(super) struct MembershipChange {
    pub(super) node: u32,
    pub(super) verb: &'static str,
    request: Option<JoinHandle<()>>,
}

impl MembershipChange {
    /// Begins the next step. `victim` is the node to remove, if that is due.
    pub(super) fn begin(testbed: &mut Testbed<'_>, victim: u32) -> Result<Self> {
        let (operator, members) =
            (testbed.access.cli("operator").timeout("20s"), testbed.members());
        if members.len() == testbed.phase.nodes as usize {
            let node = testbed.cluster.invite_next(&operator, victim)?;
            testbed.network.add_node(node)?;
            testbed.equip(node)?;
            testbed.cluster.node(node).spawn()?;
            return Ok(Self { node, verb: "add", request: None });
        }
        let voters = testbed.cluster.voters(&operator)?;
        let (node, verb) = members
            .into_iter()
            .find(|id| !voters.contains(id))
            .map_or((victim, "remove"), |id| (id, "promote"));
        if verb == "remove" {
            testbed.may_stop.insert(node);
        }
        Ok(Self {
            node,
            verb,
            request: Some(thread::spawn(move || request(&operator, verb, node))),
        })
    }

    /// Repeats the request until it has taken effect. No other fault may be active.
    pub(super) fn complete(self, testbed: &mut Testbed<'_>) -> Result<()> {
        let Self { node, verb, request: first } = self;
        if verb == "remove" {
            testbed.access.members.write().remove(&node);
        }
        testbed.recover()?;
        first
            .map(JoinHandle::join)
            .transpose()
            .map_err(|_| Failure::harness("a request panicked"))?;
        let operator = testbed.access.cli("operator");
        let role = [("add", "learner"), ("promote", "voter")]
            .into_iter()
            .find(|it| it.0 == verb)
            .map(|it| it.1);
        wait_until(RECOVERS_WITHIN, &format!("`members {verb} {node}`"), || {
            let members =
                testbed.cluster.members(&operator).map_err(|failure| failure.to_string())?;
            if members.iter().find(|it| it["id"] == node).and_then(|it| it["role"].as_str()) == role
            {
                return Ok(());
            }
            if verb != "add" {
                request(&operator, verb, node);
            }
            Err(format!("{members:?}"))
        })?;
        if verb == "remove" && testbed.cluster.node(node).is_running() {
            // It may stop by itself at this moment.
            let _ = testbed.cluster.node(node).kill9();
        }
        Ok(())
    }
}

/// Whether it has worked shows in the list of members.
fn request(operator: &CliRunner, verb: &str, node: u32) {
    let (node, confirmation) = (node.to_string(), (verb == "remove").then_some("--yes"));
    let _ = operator.run(
        &["operator", "members", verb, &node].into_iter().chain(confirmation).collect::<Vec<_>>(),
    );
}
