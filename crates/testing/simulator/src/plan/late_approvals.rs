//! The requests whose approval a plan delays, and what happens in the meantime.

use conclave_testkit::SeededRng;
use serde::{Deserialize, Serialize};

/// XORed into the seed, so that these steps and the faults use independent RNG streams.
const STREAM: u64 = 0x6C61_7465_5F31_0000;

/// Steps on a second cluster, which has an approval policy. It starts with three voters, and a fourth joins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateApprovalPlan {
    /// The preset of the cluster's policy.
    pub preset: String,
    /// Whether each node has a site of its own.
    pub has_sites: bool,
    /// The steps, in order.
    pub steps: Vec<ApprovalStep>,
}

/// One step. Restarts and stops leave out the nodes that are not members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ApprovalStep {
    /// Opens a request.
    Request(LateRequest),
    /// Approves an earlier request.
    Approve(LateRequest),
    /// Adds, promotes and unseals the fourth node, with prompt approvals.
    Join,
    /// Turns the key's `deletion_allowed` off.
    ForbidDeletion,
    /// Restarts all nodes but this one. They stay sealed.
    RestartAllBut(u32),
    /// Stops a node.
    Stop(u32),
    /// Seals the cluster.
    Seal,
    /// Starts and unseals all members.
    Repair,
}

/// A change whose approval is delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LateRequest {
    /// Invites the fourth node as a witness.
    Witness,
    /// Deletes the key as the transit front end does.
    Deletion,
    /// Takes a node's vote.
    Departure {
        /// The node.
        node: u32,
        /// Whether it is removed rather than demoted.
        removes: bool,
        /// Whether the check of the sites is waived.
        force: bool,
    },
}

impl LateApprovalPlan {
    /// The ID of the node that joins.
    pub const LAST_NODE: u32 = 4;

    pub(super) fn from_seed(seed: u64) -> Self {
        use ApprovalStep::*;

        let mut dice = SeededRng::new(seed ^ STREAM);
        let nodes = Vec::from_iter(1..=Self::LAST_NODE);
        let first = *dice.pick(&nodes);
        let departures = [first, first % Self::LAST_NODE + 1].map(|node| LateRequest::Departure {
            node,
            removes: dice.chance(50),
            force: dice.chance(20),
        });

        let mut steps = vec![Request(LateRequest::Witness), Request(LateRequest::Deletion), Join];
        steps.extend(departures.map(Request));
        steps.extend(dice.chance(70).then_some(ForbidDeletion));

        let mut open = [[LateRequest::Witness, LateRequest::Deletion], departures].concat();
        while !open.is_empty() {
            let request = open.swap_remove(dice.below(open.len() as u64) as usize);
            if let LateRequest::Departure { node, .. } = request {
                let any = *dice.pick(&nodes);
                steps.push(*dice.pick(&[
                    RestartAllBut(node),
                    RestartAllBut(any),
                    Stop(any),
                    Seal,
                    Repair,
                ]));
            }
            steps.push(Approve(request));
        }

        let preset = if dice.chance(50) { "dual-control" } else { "dual-destructive" };
        Self { preset: preset.to_owned(), has_sites: dice.chance(50), steps }
    }
}
