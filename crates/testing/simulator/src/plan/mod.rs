//! The plan of a simulation run, generated from a seed or read from a file.

mod generate;
mod late_approvals;
mod maintenance;
mod offsite;
mod outage_estimate;
mod sites;
mod validate;

use serde::{Deserialize, Serialize};

pub use late_approvals::{ApprovalStep, LateApprovalPlan, LateRequest};
pub use maintenance::{
    MaintenancePlan, PassInterruption, PlannedBackups, PlannedRenewal, RenewalKind,
};
pub use offsite::{BucketFault, OffsitePlan, RequestFailure, UploadStep};
pub use sites::SitePlan;
pub use validate::{InvalidFaultError, MAX_NODES, PlanError};

/// The description of a simulation run. Together with the code, it fully determines the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SimulationPlan {
    /// Seed for everything that the plan does not specify: delays, client behaviour and entropy.
    pub seed: u64,
    /// Number of voters. They are nodes 1 to `voters`.
    pub voters: u32,
    /// Number of learners (non-voting members). Their node IDs follow those of the voters.
    pub learners: u32,
    /// Number of concurrent clients. Each runs one operation at a time.
    pub clients: u32,
    /// Number of keys that the clients share.
    pub keys: u32,
    /// Number of applied entries kept in the log. A member that lags further behind is sent a snapshot.
    pub log_kept: u64,
    /// Duration of the safety phase, in which faults are injected, in milliseconds of simulated time.
    pub safety_ms: u64,
    /// Time that the cluster has to show that it works once the faults are healed, in milliseconds.
    pub liveness_ms: u64,
    /// Whether peer-assisted unseal is on: a restarted node gets the wrapping keys from an unsealed one.
    #[serde(default)]
    pub readmission: bool,
    /// Usage limits, renewals and backups.
    #[serde(default)]
    pub maintenance: MaintenancePlan,
    /// The sites and witnesses.
    #[serde(default)]
    pub sites: SitePlan,
    /// The off-site backups, if the cluster has a bucket.
    #[serde(default)]
    pub offsite: Option<OffsitePlan>,
    /// The delayed approvals that follow the run.
    #[serde(default)]
    pub late_approvals: Option<LateApprovalPlan>,
    /// Nodes that stay down in the liveness phase: any learners, and at most a minority of the voters.
    pub stay_down: Vec<u32>,
    /// The faults to inject, in time order.
    pub faults: Vec<ScheduledFault>,
}

/// A fault and the time at which it is injected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledFault {
    /// Injection time, in milliseconds since the cluster was first unsealed.
    pub at_ms: u64,
    /// The fault to inject.
    pub fault: Fault,
}

/// A fault that the nemesis injects. Network faults heal automatically after their duration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// Partitions the nodes into two groups that cannot reach each other. Clients still reach all nodes.
    Split {
        /// The nodes on one side of the partition.
        side: Vec<u32>,
        /// Duration of the partition.
        for_ms: u64,
    },
    /// Blocks messages from one node to another. The reverse direction stays open.
    OneWay {
        /// The node whose messages are blocked.
        from: u32,
        /// The node that does not receive the messages.
        to: u32,
        /// Duration of the one-way partition.
        for_ms: u64,
    },
    /// Cuts the link between two nodes. Both still reach all other nodes (a partial partition).
    Cut {
        /// The node at one end of the cut link.
        a: u32,
        /// The node at the other end of the cut link.
        b: u32,
        /// How long the link stays cut.
        for_ms: u64,
    },
    /// All links between nodes lose, duplicate and delay messages. Client messages are lost too, but not delayed.
    Storm {
        /// Percentage of messages that are lost.
        loss_percent: u64,
        /// Percentage of messages that are delivered twice.
        duplicate_percent: u64,
        /// Maximum extra delay of each message.
        delay_ms: u64,
        /// How long the links stay degraded.
        for_ms: u64,
    },
    /// Delays all messages to and from one node, which stays up but lags behind the others.
    SlowLinks {
        /// The node whose links are slow.
        node: u32,
        /// Maximum extra delay of each message.
        delay_ms: u64,
        /// How long the links stay slow.
        for_ms: u64,
    },
    /// Nodes lose power at the same moment.
    Crash {
        /// The nodes that lose power.
        nodes: Vec<u32>,
        /// How long the nodes stay down before they restart.
        down_ms: u64,
    },
    /// A node is shut down gracefully and started again.
    Restart {
        /// The node to restart.
        node: u32,
        /// How long the node stays down before it restarts.
        down_ms: u64,
    },
    /// Every sync on a node's disk fails until the node restarts.
    FailSyncs {
        /// The node whose disk fails.
        node: u32,
        /// How long the node stays down after it has stopped on the disk error.
        down_ms: u64,
    },
    /// A node's disk is full until the node restarts.
    DiskFull {
        /// The node whose disk is full.
        node: u32,
        /// How long the node stays down after it has stopped on the disk error.
        down_ms: u64,
    },
    /// Adds latency to each log commit on a node's disk.
    SlowDisk {
        /// The node whose disk is slow.
        node: u32,
        /// Extra latency of each commit.
        delay_ms: u64,
        /// How long the disk stays slow.
        for_ms: u64,
    },
    /// A node's wall clock jumps, and is never corrected.
    WallJump {
        /// The node whose clock jumps.
        node: u32,
        /// Size of the jump. A negative value sets the clock back.
        by_ms: i64,
    },
    /// A node's wall clock starts to run fast or slow.
    Drift {
        /// The node whose clock drifts.
        node: u32,
        /// Drift rate in parts per million. A negative value makes the clock slow.
        ppm: i64,
    },
    /// All wall clocks jump ahead together. Later, two people confirm the jump with `AcceptTime`, twice.
    ClocksAhead {
        /// Size of the forward jump.
        by_ms: u64,
    },
    /// An operator seals the cluster; custodians unseal it afterwards.
    Seal,
    /// A node loses power and its state file.
    LoseState {
        /// The node that loses its state file.
        node: u32,
        /// How long the node stays down before it restarts.
        down_ms: u64,
    },
    /// A node loses power and all its data. An operator adds it back to the cluster as a new member.
    LoseDisk {
        /// The node that loses its disk.
        node: u32,
        /// How long the node stays down before it restarts.
        down_ms: u64,
    },
    /// All nodes of one of three sites lose power and all their data at once. An operator adds them back.
    LoseSite {
        /// The nodes of the site.
        nodes: Vec<u32>,
        /// How long they stay down before they restart.
        down_ms: u64,
    },
    /// An operator transfers leadership to another node.
    TransferLeader,
    /// A node turns Byzantine: an attacker with its identity sends forged commands and impossible terms.
    Lie {
        /// The node whose identity is compromised.
        node: u32,
        /// How long the node stays Byzantine.
        for_ms: u64,
    },
}

impl SimulationPlan {
    /// Serializes the plan as pretty-printed JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("a plan has only numbers, lists and names")
    }

    /// Parses a plan from JSON and validates it.
    pub fn from_json(text: &str) -> Result<SimulationPlan, PlanError> {
        let plan: SimulationPlan =
            serde_json::from_str(text).map_err(|error| PlanError::NotAPlan(error.to_string()))?;
        plan.validate()?;
        Ok(plan)
    }

    /// Returns the number of faults, which is reported as the plan's size when shrinking.
    pub fn size(&self) -> usize {
        self.faults.len()
    }

    /// Returns the total number of voters and learners.
    pub fn nodes(&self) -> u32 {
        self.voters + self.learners
    }

    /// Whether half of the voters other than witnesses stay down, so that no new wrapping key may be activated.
    pub fn blocks_key_switch(&self) -> bool {
        let holders = (1..=self.voters).filter(|node| !self.sites.witnesses.contains(node));
        let down = holders.clone().filter(|node| self.stay_down.contains(node));
        2 * down.count() >= holders.count()
    }

    /// Returns the number of voters needed to commit an entry.
    pub fn majority(&self) -> u32 {
        self.voters / 2 + 1
    }
}

impl Fault {
    /// Returns the name of the fault's kind, as written in a plan file.
    pub fn kind(&self) -> &'static str {
        match self {
            Fault::Split { .. } => "split",
            Fault::OneWay { .. } => "one_way",
            Fault::Cut { .. } => "cut",
            Fault::Storm { .. } => "storm",
            Fault::SlowLinks { .. } => "slow_links",
            Fault::Crash { .. } => "crash",
            Fault::Restart { .. } => "restart",
            Fault::FailSyncs { .. } => "fail_syncs",
            Fault::DiskFull { .. } => "disk_full",
            Fault::SlowDisk { .. } => "slow_disk",
            Fault::WallJump { .. } => "wall_jump",
            Fault::Drift { .. } => "drift",
            Fault::ClocksAhead { .. } => "clocks_ahead",
            Fault::Seal => "seal",
            Fault::LoseState { .. } => "lose_state",
            Fault::LoseDisk { .. } => "lose_disk",
            Fault::LoseSite { .. } => "lose_site",
            Fault::TransferLeader => "transfer_leader",
            Fault::Lie { .. } => "lie",
        }
    }

    /// Returns the nodes that the fault targets, or none if it affects the whole cluster.
    pub fn nodes(&self) -> Vec<u32> {
        match self {
            Fault::Split { side: nodes, .. }
            | Fault::Crash { nodes, .. }
            | Fault::LoseSite { nodes, .. } => nodes.clone(),
            Fault::OneWay { from: a, to: b, .. } | Fault::Cut { a, b, .. } => vec![*a, *b],
            Fault::Restart { node, .. }
            | Fault::FailSyncs { node, .. }
            | Fault::DiskFull { node, .. }
            | Fault::LoseState { node, .. }
            | Fault::LoseDisk { node, .. }
            | Fault::SlowDisk { node, .. }
            | Fault::SlowLinks { node, .. }
            | Fault::WallJump { node, .. }
            | Fault::Drift { node, .. }
            | Fault::Lie { node, .. } => vec![*node],
            Fault::Storm { .. }
            | Fault::ClocksAhead { .. }
            | Fault::Seal
            | Fault::TransferLeader => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_round_trips_through_its_file() {
        for seed in 0..50 {
            let plan = SimulationPlan::from_seed(seed);
            assert_eq!(SimulationPlan::from_json(&plan.to_json()), Ok(plan));
        }
    }

    #[test]
    fn a_kind_is_called_as_in_a_file() {
        for timed in (0..20).flat_map(|seed| SimulationPlan::from_seed(seed).faults) {
            let name = match serde_json::to_value(&timed.fault).unwrap() {
                serde_json::Value::Object(fields) => fields.keys().next().cloned(),
                value => value.as_str().map(str::to_owned),
            };
            assert_eq!(name.as_deref(), Some(timed.fault.kind()));
        }
    }
}
