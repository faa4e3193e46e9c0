//! Validates plans, which can also be written or edited as files.

use std::collections::BTreeSet;
use std::fmt;

use super::{Fault, ScheduledFault, SimulationPlan};

/// Maximum number of nodes in a plan. A simulated node costs about as much as a real one.
pub const MAX_NODES: u32 = 9;

/// Why a plan cannot be run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlanError {
    /// The input is not a plan in JSON. Holds the parser's error.
    NotAPlan(String),
    /// The plan has no voters.
    NoVoters,
    /// The plan has this many nodes, which is more than `MAX_NODES`.
    TooManyNodes(u64),
    /// The named count or duration is zero but must be positive.
    Zero(&'static str),
    /// `stay_down` lists a node that the plan does not have.
    UnknownStaysDown(u32),
    /// `stay_down` leaves no majority of the voters, so the cluster cannot recover.
    MajorityStaysDown,
    /// `sites` or `offsite` breaks this rule.
    Layout(&'static str),
    /// One of the plan's faults is invalid.
    Fault {
        /// Position of the fault in the list, starting at 1.
        number: usize,
        /// The fault's scheduled time.
        at_ms: u64,
        /// Why the fault is invalid.
        error: InvalidFaultError,
    },
}

/// Why a fault in a plan is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidFaultError {
    /// The fault is scheduled earlier than the one listed before it.
    OutOfOrder,
    /// The fault is scheduled after the end of the safety phase.
    TooLate,
    /// The fault targets a node that the plan does not have.
    UnknownNode(u32),
    /// The fault lists the same node twice.
    NodeTwice(u32),
    /// The fault targets no node, so it would have no effect.
    NoNodes,
    /// All nodes are on one side of a split.
    OneSide,
    /// A loss or duplication percentage is above 100.
    Percent(u64),
    /// The drift is a million ppm or more in either direction. A clock that slow would stop or run backwards.
    Drift(i64),
}

impl SimulationPlan {
    /// Checks that the plan can be run. A plan generated from a seed always passes.
    pub fn validate(&self) -> Result<(), PlanError> {
        self.validate_shape()?;
        self.validate_stay_down()?;
        self.sites
            .validate(self.nodes())
            .and(self.validate_offsite())
            .map_err(PlanError::Layout)?;

        let mut earlier_ms = 0;
        for (number, timed) in (1..).zip(&self.faults) {
            let at_ms = timed.at_ms;
            self.validate_fault(timed, earlier_ms).map_err(|error| PlanError::Fault {
                number,
                at_ms,
                error,
            })?;
            earlier_ms = at_ms;
        }
        Ok(())
    }

    fn validate_shape(&self) -> Result<(), PlanError> {
        if self.voters == 0 {
            return Err(PlanError::NoVoters);
        }
        let nodes = u64::from(self.voters) + u64::from(self.learners);
        if nodes > u64::from(MAX_NODES) {
            return Err(PlanError::TooManyNodes(nodes));
        }
        let positive = [
            ("clients", u64::from(self.clients)),
            ("keys", u64::from(self.keys)),
            ("log_kept", self.log_kept),
            ("safety_ms", self.safety_ms),
            ("liveness_ms", self.liveness_ms),
            ("usage_limit", self.maintenance.usage_limit.unwrap_or(1)),
        ];
        match positive.iter().find(|(_, number)| *number == 0) {
            Some((name, _)) => Err(PlanError::Zero(name)),
            None => Ok(()),
        }
    }

    fn validate_stay_down(&self) -> Result<(), PlanError> {
        let down: BTreeSet<u32> = self.stay_down.iter().copied().collect();
        if let Some(node) = down.iter().find(|node| !self.has(**node)) {
            return Err(PlanError::UnknownStaysDown(*node));
        }
        let voters_left = (1..=self.voters).filter(|voter| !down.contains(voter)).count();
        if voters_left < self.majority() as usize {
            return Err(PlanError::MajorityStaysDown);
        }
        Ok(())
    }

    fn validate_offsite(&self) -> Result<(), &'static str> {
        let Some(offsite) = &self.offsite else { return Ok(()) };

        if offsite.every_ms == 0 || offsite.part_bytes == 0 {
            return Err("offsite.every_ms and offsite.part_bytes must be positive");
        }
        if offsite
            .uploaders
            .iter()
            .any(|node| !self.has(*node) || self.sites.witnesses.contains(node))
        {
            return Err("offsite.uploaders may list only nodes of the plan that are not witnesses");
        }
        if offsite.uploaders.iter().all(|node| self.stay_down.contains(node)) {
            return Err("offsite.uploaders must list a node that does not stay down");
        }
        Ok(())
    }

    fn validate_fault(
        &self,
        timed: &ScheduledFault,
        earlier_ms: u64,
    ) -> Result<(), InvalidFaultError> {
        if timed.at_ms < earlier_ms {
            return Err(InvalidFaultError::OutOfOrder);
        }
        if timed.at_ms > self.safety_ms {
            return Err(InvalidFaultError::TooLate);
        }
        self.validate_nodes(&timed.fault.nodes())?;
        match &timed.fault {
            Fault::Split { side, .. } if side.len() == self.nodes() as usize => {
                Err(InvalidFaultError::OneSide)
            }
            Fault::Split { side: nodes, .. } | Fault::Crash { nodes, .. } if nodes.is_empty() => {
                Err(InvalidFaultError::NoNodes)
            }
            Fault::Storm { loss_percent, duplicate_percent, .. } => {
                let percent = *loss_percent.max(duplicate_percent);
                if percent > 100 { Err(InvalidFaultError::Percent(percent)) } else { Ok(()) }
            }
            Fault::Drift { ppm, .. } if ppm.unsigned_abs() >= 1_000_000 => {
                Err(InvalidFaultError::Drift(*ppm))
            }
            _ => Ok(()),
        }
    }

    fn validate_nodes(&self, nodes: &[u32]) -> Result<(), InvalidFaultError> {
        let mut seen = BTreeSet::new();
        for node in nodes {
            if !self.has(*node) {
                return Err(InvalidFaultError::UnknownNode(*node));
            }
            if !seen.insert(node) {
                return Err(InvalidFaultError::NodeTwice(*node));
            }
        }
        Ok(())
    }

    fn has(&self, node: u32) -> bool {
        (1..=self.nodes()).contains(&node)
    }
}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PlanError::NotAPlan(error) => write!(f, "this is not a plan: {error}"),
            PlanError::NoVoters => write!(f, "a plan needs at least one voter"),
            PlanError::TooManyNodes(nodes) => {
                write!(f, "{nodes} nodes are too many: at most {MAX_NODES}")
            }
            PlanError::Zero(name) => write!(f, "{name} is 0; it has to be positive"),
            PlanError::UnknownStaysDown(node) => {
                write!(f, "stay_down names node {node}, which the plan does not have")
            }
            PlanError::MajorityStaysDown => {
                write!(f, "stay_down leaves no majority of the voters; leave more of them up")
            }
            PlanError::Layout(rule) => f.write_str(rule),
            PlanError::Fault { number, at_ms, error } => {
                write!(f, "fault {number}, at {at_ms} ms: {error}")
            }
        }
    }
}

impl fmt::Display for InvalidFaultError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            InvalidFaultError::OutOfOrder => write!(f, "it is listed after a later one"),
            InvalidFaultError::TooLate => write!(f, "it comes after the safety phase (safety_ms)"),
            InvalidFaultError::UnknownNode(node) => write!(f, "the plan has no node {node}"),
            InvalidFaultError::NodeTwice(node) => write!(f, "it names node {node} twice"),
            InvalidFaultError::NoNodes => write!(f, "it names no node"),
            InvalidFaultError::OneSide => write!(f, "all nodes are on one side; leave one out"),
            InvalidFaultError::Percent(percent) => write!(f, "{percent} percent are more than all"),
            InvalidFaultError::Drift(ppm) => {
                write!(f, "{ppm} ppm are too much; stay below a million either way")
            }
        }
    }
}

impl std::error::Error for PlanError {}

impl std::error::Error for InvalidFaultError {}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a valid plan with three voters, a learner and two faults.
    fn plan() -> SimulationPlan {
        SimulationPlan {
            seed: 7,
            voters: 3,
            learners: 1,
            clients: 6,
            keys: 3,
            log_kept: 100,
            safety_ms: 30_000,
            liveness_ms: 15_000,
            readmission: false,
            maintenance: Default::default(),
            sites: Default::default(),
            offsite: None,
            late_approvals: None,
            stay_down: vec![4, 2],
            faults: vec![
                ScheduledFault {
                    at_ms: 1_000,
                    fault: Fault::Crash { nodes: vec![1, 4], down_ms: 500 },
                },
                ScheduledFault { at_ms: 1_000, fault: Fault::Cut { a: 1, b: 3, for_ms: 500 } },
            ],
        }
    }

    fn refused(change: impl Fn(&mut SimulationPlan)) -> String {
        let mut plan = plan();
        change(&mut plan);
        let error = plan.validate().unwrap_err();
        assert_eq!(SimulationPlan::from_json(&plan.to_json()), Err(error.clone()));
        error.to_string()
    }

    #[test]
    fn a_valid_plan_is_accepted() {
        assert_eq!(plan().validate(), Ok(()));
    }

    #[test]
    fn an_invalid_plan_is_rejected_with_the_reason() {
        type Case = (fn(&mut SimulationPlan), &'static str);
        let cases: [Case; 9] = [
            (|plan| plan.voters = 0, "a plan needs at least one voter"),
            (|plan| plan.voters = u32::MAX, "4294967296 nodes are too many: at most 9"),
            (|plan| plan.clients = 0, "clients is 0; it has to be positive"),
            (|plan| plan.keys = 0, "keys is 0; it has to be positive"),
            (|plan| plan.log_kept = 0, "log_kept is 0; it has to be positive"),
            (|plan| plan.liveness_ms = 0, "liveness_ms is 0; it has to be positive"),
            (
                |plan| plan.stay_down = vec![5],
                "stay_down names node 5, which the plan does not have",
            ),
            (
                |plan| plan.stay_down = vec![1, 2],
                "stay_down leaves no majority of the voters; leave more of them up",
            ),
            (
                |plan| plan.faults[1].at_ms = 999,
                "fault 2, at 999 ms: it is listed after a later one",
            ),
        ];
        for (change, message) in cases {
            assert_eq!(refused(change), message);
        }
    }

    #[test]
    fn an_impossible_layout_is_rejected_with_the_reason() {
        type Case = (fn(&mut SimulationPlan), &'static str);
        let cases: [Case; 6] = [
            (|plan| plan.learners += 1, "each node of the plan once"),
            (|plan| plan.sites.witnesses = [1].into(), "cannot be node 1"),
            (|plan| plan.sites.preferred = Some("d".to_owned()), "sites.preferred"),
            (|plan| plan.sites.witnesses = [2].into(), "that are not witnesses"),
            (|plan| plan.offsite.as_mut().unwrap().uploaders.clear(), "does not stay down"),
            (|plan| plan.offsite.as_mut().unwrap().part_bytes = 0, "must be positive"),
        ];

        for (change, rule) in cases {
            let message = refused(|plan| {
                *plan = SimulationPlan::from_seed(3);
                plan.sites.preferred = None;
                change(plan);
            });
            assert!(message.contains(rule), "{message}");
        }
    }

    #[test]
    fn an_impossible_fault_is_rejected_with_the_reason() {
        let storm = |loss_percent, duplicate_percent| Fault::Storm {
            loss_percent,
            duplicate_percent,
            delay_ms: 1,
            for_ms: 1,
        };
        let cases = [
            (Fault::Split { side: vec![], for_ms: 1 }, "it names no node"),
            (
                Fault::Split { side: vec![1, 2, 3, 4], for_ms: 1 },
                "all nodes are on one side; leave one out",
            ),
            (Fault::Crash { nodes: vec![], down_ms: 1 }, "it names no node"),
            (Fault::Crash { nodes: vec![1, 1], down_ms: 1 }, "it names node 1 twice"),
            (Fault::OneWay { from: 2, to: 2, for_ms: 1 }, "it names node 2 twice"),
            (Fault::Cut { a: 0, b: 2, for_ms: 1 }, "the plan has no node 0"),
            (Fault::Restart { node: 5, down_ms: 1 }, "the plan has no node 5"),
            (storm(101, 0), "101 percent are more than all"),
            (storm(100, 400), "400 percent are more than all"),
            (
                Fault::Drift { node: 1, ppm: -1_000_000 },
                "-1000000 ppm are too much; stay below a million either way",
            ),
        ];
        for (fault, message) in cases {
            let at_the_end = ScheduledFault { at_ms: 30_000, fault: fault.clone() };
            let told = refused(|plan| plan.faults.push(at_the_end.clone()));
            assert_eq!(told, format!("fault 3, at 30000 ms: {message}"));
        }
        let late = ScheduledFault { at_ms: 30_001, fault: Fault::Seal };
        assert_eq!(
            refused(|plan| plan.faults.push(late.clone())),
            "fault 3, at 30001 ms: it comes after the safety phase (safety_ms)"
        );
    }

    #[test]
    fn a_parse_error_gives_its_position() {
        let text = plan().to_json().replace("\"voters\"", "\"foters\"");
        let error = SimulationPlan::from_json(&text).unwrap_err().to_string();
        assert!(error.starts_with("this is not a plan: missing field `voters`"), "{error}");
    }
}
