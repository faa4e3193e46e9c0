//! End-to-end scenarios. Each starts a cluster, injects faults under load, and checks the outcome.

use std::fmt;

use crate::binary::BinaryUnderTest;
use crate::failure::Result;
use crate::scale::Scale;

pub mod availability;
pub mod backup_restore;
pub mod catch_up;
pub mod ceremony_cost;
pub mod ceremony_crashes;
pub mod clock_jump;
pub mod dual_control;
pub mod erasure;
pub mod fault_injector_check;
pub mod fsync_error;
pub mod kill_all;
pub mod leader_clock_skew;
pub mod membership_changes;
pub mod mutants;
pub mod partition;
pub mod revocation;
pub mod seal_unseal_cycles;
pub mod soak;
pub mod upgrade;
mod upgrade_approvals;
pub mod usage_limit;

/// The inputs of a scenario: the binaries, the scale and the seed.
pub struct ScenarioContext {
    /// The program under test.
    pub binary: BinaryUnderTest,
    /// A debug build that contains the mutants (injected bugs), for the scenarios that must detect them.
    pub mutant_binary: Option<BinaryUnderTest>,
    /// The program of an earlier release, for the run that upgrades from it.
    pub old_binary: Option<BinaryUnderTest>,
    /// The size of the run.
    pub scale: Scale,
    /// Seed for all random choices.
    pub seed: u64,
}

/// Named counts from a passing scenario, which let a reader judge how much the run exercised.
#[derive(Debug, Default)]
pub struct ScenarioReport {
    counts: Vec<(String, u64)>,
}

impl ScenarioReport {
    /// Adds a count.
    pub fn count(&mut self, what: impl Into<String>, number: u64) {
        self.counts.push((what.into(), number));
    }
}

impl fmt::Display for ScenarioReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<String> =
            self.counts.iter().map(|(what, number)| format!("{what}={number}")).collect();
        f.write_str(&words.join(" "))
    }
}

/// A named test scenario.
pub struct Scenario {
    /// The name that selects the scenario on the command line.
    pub name: &'static str,
    /// A one-line description of the property that the scenario checks.
    pub about: &'static str,
    /// Runs the scenario. The error distinguishes a violation from a harness failure.
    pub run: fn(&ScenarioContext) -> Result<ScenarioReport>,
}

/// All scenarios.
pub const ALL: &[Scenario] = &[
    Scenario {
        name: "self-test",
        about: "each fault does to ordinary programs what it says",
        run: fault_injector_check::run,
    },
    Scenario {
        name: "kill-all",
        about: "kill -9 of all nodes with commands in flight: nothing acknowledged is lost or doubled",
        run: kill_all::run,
    },
    Scenario {
        name: "restores",
        about: "after kill -9 of all nodes or a power cut, the newest scheduled backup restores with its keys Enabled",
        run: backup_restore::run,
    },
    Scenario {
        name: "revocation",
        about: "no use of a key that begins after its disable returned succeeds, on any node",
        run: revocation::run,
    },
    Scenario {
        name: "fsync-error",
        about: "a failed fdatasync ends that node, loses nothing acknowledged, the others serve on",
        run: fsync_error::run,
    },
    Scenario {
        name: "dead-leader",
        about: "after kill -9 of the leader changes go on within two seconds",
        run: availability::failover::dead_leader,
    },
    Scenario {
        name: "silent-leader",
        about: "after the leader is stopped or cut off in one direction, changes go on within 1.5 seconds",
        run: availability::failover::silent_leader,
    },
    Scenario {
        name: "node-down",
        about: "with one node of three killed or stopped, clients get at least 90% of their goodput",
        run: availability::node_down::run,
    },
    Scenario {
        name: "busy-leader",
        about: "there is no election under full load beside a compiler",
        run: availability::stable_leader::under_load,
    },
    Scenario {
        name: "distant-nodes",
        about: "there is no election with 80 ms between the nodes, until the leader is stopped",
        run: availability::stable_leader::at_a_distance,
    },
    Scenario {
        name: "hanging-disk",
        about: "a leader whose disk hangs hands leadership on; changes pause for three seconds at most",
        run: availability::disks::hanging_disk,
    },
    Scenario {
        name: "full-disk",
        about: "full disks end no node, and all go on by themselves when there is room",
        run: availability::disks::full_disk,
    },
    Scenario {
        name: "catch-up",
        about: "a member that missed many commands catches up under load, and others hardly notice",
        run: catch_up::run,
    },
    Scenario {
        name: "members",
        about: "nodes come, get a vote and leave while leaders die: nothing acknowledged is lost",
        run: membership_changes::run,
    },
    Scenario {
        name: "approvals",
        about: "one person with many credentials never deletes what takes two, while leaders die",
        run: dual_control::run,
    },
    Scenario {
        name: "partition-smoke",
        about: "a leader that is cut off serves nothing stale, and all agree after healing",
        run: partition::run,
    },
    Scenario {
        name: "fake-time-smoke",
        about: "the leader's wall clock is 100 days wrong and swings: no key is destroyed, no token ends",
        run: leader_clock_skew::run,
    },
    Scenario {
        name: "all-clocks",
        about: "all clocks ahead together destroy nothing until two people believe them; sleep needs nobody",
        run: clock_jump::run,
    },
    Scenario {
        name: "ceremony-crashes",
        about: "kill -9 at each durable step of init, rekey and rotation: one set of shares works",
        run: ceremony_crashes::run,
    },
    Scenario {
        name: "usage-limit",
        about: "three nodes encrypt and are killed: no version is used more often than its limit",
        run: usage_limit::run,
    },
    Scenario {
        name: "seal-rounds",
        about: "the cluster is sealed and unsealed again and again under load: memory stays as it is",
        run: seal_unseal_cycles::run,
    },
    Scenario {
        name: "rewrap",
        about: "with many keys a rewrap is hardly noticed, and an unseal is as fast as with few",
        run: ceremony_cost::run,
    },
    Scenario {
        name: "erasure-cost",
        about: "an erasure pass is hardly noticed, and its time and space grow linearly with the keys",
        run: erasure::cost,
    },
    Scenario {
        name: "erasure-faults",
        about: "a pass survives kill -9 at each of its file operations, and a full disk only delays it",
        run: erasure::faults,
    },
    Scenario {
        name: "soak",
        about: "keys come and go, and a webhook never answers: memory and queues stay as they are",
        run: soak::run,
    },
    Scenario {
        name: "upgrade",
        about: "a rolling upgrade under load loses no change and fails no call (needs --old-bin)",
        run: upgrade::run,
    },
    Scenario {
        name: "mutants",
        about: "revocation finds each mutant of the read path (needs --mutant-bin)",
        run: mutants::run,
    },
];
