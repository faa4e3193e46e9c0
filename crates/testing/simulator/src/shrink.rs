//! Shrinks a failing plan to a smaller one that still fails: first fewer faults, then a simpler cluster.

use super::plan::{Fault, MaintenancePlan, ScheduledFault, SimulationPlan, SitePlan};

/// How long a shortened run continues past the violation. With fewer faults, the same failure may occur slightly later.
const SLACK_MS: u64 = 1_000;

/// The client and key counts to try, smallest first.
const FEWER: [u32; 4] = [1, 2, 3, 5];

/// Searches for a smaller plan that still fails, using at most `budget` runs.
///
/// `fails` runs a plan and returns the time of its first violation, in milliseconds on the same scale as
/// [`ScheduledFault::at_ms`], or `None` if the plan passed or failed in a different way. The search is deterministic, and the
/// returned plan fails unless the original did not.
///
/// If the budget suffices, the result is minimal: removing any single fault makes it pass.
pub fn shrink(
    plan: &SimulationPlan,
    fails: impl FnMut(&SimulationPlan) -> Option<u64>,
    budget: usize,
) -> SimulationPlan {
    let mut search = PlanShrinker {
        fails,
        budget,
        tried: Vec::new(),
        best: plan.clone(),
        violated_ms: u64::MAX,
    };
    if search.run(plan.clone()) {
        search.exhaust();
    }
    search.best
}

struct PlanShrinker<F> {
    fails: F,
    /// Number of runs left.
    budget: usize,
    /// The plans that were already run, so that none runs twice.
    tried: Vec<SimulationPlan>,
    /// The smallest plan that failed.
    best: SimulationPlan,
    /// The time of the violation in `best`.
    violated_ms: u64,
}

impl<F: FnMut(&SimulationPlan) -> Option<u64>> PlanShrinker<F> {
    /// Repeats all shrinking steps until none makes progress, since each step may enable the others.
    fn exhaust(&mut self) {
        loop {
            let before = self.best.clone();
            self.shorten();
            self.drop_faults();
            self.simplify();
            if self.best == before {
                return;
            }
        }
    }

    /// Runs `candidate`. If it also fails, keeps it as the best plan and returns true.
    fn run(&mut self, candidate: SimulationPlan) -> bool {
        if self.budget == 0 || self.tried.contains(&candidate) {
            return false;
        }
        self.budget -= 1;
        let violated_ms = (self.fails)(&candidate);
        self.tried.push(candidate.clone());
        let Some(violated_ms) = violated_ms else {
            return false;
        };
        self.violated_ms = violated_ms;
        self.best = candidate;
        true
    }

    /// Tries dropping all faults after the violation and ending the run shortly after it.
    fn shorten(&mut self) {
        let mut prefix = self.best.clone();
        prefix.faults.retain(|timed| timed.at_ms <= self.violated_ms);
        prefix.safety_ms = prefix.safety_ms.min(self.violated_ms.saturating_add(SLACK_MS));
        self.run(prefix);
    }

    /// Delta debugging: tries removing ever smaller groups of faults, down to single faults.
    fn drop_faults(&mut self) {
        let mut parts = 2;
        while !self.best.faults.is_empty() {
            let length = self.best.faults.len().div_ceil(parts);
            if self.drop_one_part(length) {
                parts = (parts - 1).max(2);
            } else if length == 1 {
                return;
            } else {
                parts *= 2;
            }
        }
    }

    /// Tries removing each group of `length` consecutive faults. Returns true if the plan still fails without one.
    fn drop_one_part(&mut self, length: usize) -> bool {
        // Start at the front, because the last faults before the violation are its likeliest cause.
        (0..self.best.faults.len()).step_by(length).any(|start| {
            let mut candidate = self.best.clone();
            let end = (start + length).min(candidate.faults.len());
            candidate.faults.drain(start..end);
            self.run(candidate)
        })
    }

    fn simplify(&mut self) {
        let removals: [fn(&mut MaintenancePlan); 4] = [
            |plan| plan.erasure = None,
            |it| it.usage_limit = None,
            |it| it.renewals.clear(),
            |it| it.backups = None,
        ];
        for remove in removals {
            let mut candidate = self.best.clone();
            remove(&mut candidate.maintenance);
            self.run(candidate);
        }
        self.run(SimulationPlan { stay_down: Vec::new(), ..self.best.clone() });
        self.run(SimulationPlan { sites: SitePlan::default(), ..self.best.clone() });
        self.simplify_bucket();

        // Sites and uploaders depend on the numbers of the nodes.
        if self.best.sites.is_empty() && self.best.offsite.is_none() {
            self.run(without_learners(&self.best));
            self.run(with_three_voters(&self.best));
        }
        self.fewer(self.best.clients, |plan, clients| plan.clients = clients);
        self.fewer(self.best.keys, |plan, keys| plan.keys = keys);
    }

    /// Tries removing the bucket, and otherwise each of its faults.
    fn simplify_bucket(&mut self) {
        self.run(SimulationPlan { offsite: None, ..self.best.clone() });

        for fault in self.best.offsite.clone().into_iter().flat_map(|offsite| offsite.faults) {
            let mut candidate = self.best.clone();
            if let Some(offsite) = &mut candidate.offsite {
                offsite.faults.retain(|other| *other != fault);
            }
            self.run(candidate);
        }
    }

    fn fewer(&mut self, now: u32, set: fn(&mut SimulationPlan, u32)) {
        FEWER.into_iter().take_while(|few| *few < now).any(|few| {
            let mut candidate = self.best.clone();
            set(&mut candidate, few);
            self.run(candidate)
        });
    }
}

fn without_learners(plan: &SimulationPlan) -> SimulationPlan {
    let voters: Vec<u32> = (1..=plan.voters).collect();
    with_nodes(plan, &voters)
}

/// Reduces the plan to its learners and the three voters that the faults target most often.
fn with_three_voters(plan: &SimulationPlan) -> SimulationPlan {
    let named = |voter: &u32| {
        plan.faults.iter().filter(|timed| timed.fault.nodes().contains(voter)).count()
    };
    let mut kept: Vec<u32> = (1..=plan.voters).collect();
    kept.sort_by_key(|voter| std::cmp::Reverse(named(voter)));
    kept.truncate(3);
    kept.sort_unstable();
    kept.extend(plan.voters + 1..=plan.nodes());
    with_nodes(plan, &kept)
}

/// Restricts the plan to the nodes in `kept` (ascending) and renumbers them. Drops faults that no longer affect any node.
fn with_nodes(plan: &SimulationPlan, kept: &[u32]) -> SimulationPlan {
    let voters = kept.iter().filter(|node| **node <= plan.voters).count() as u32;
    let faults = plan.faults.iter().filter_map(|timed| {
        let fault = among(&timed.fault, kept)?;
        Some(ScheduledFault { at_ms: timed.at_ms, fault })
    });
    let mut smaller = SimulationPlan {
        voters,
        learners: kept.len() as u32 - voters,
        stay_down: renumbered(&plan.stay_down, kept),
        faults: faults.collect(),
        ..plan.clone()
    };
    if smaller.validate().is_err() {
        // Two of five voters may stay down, but two of three would leave no majority.
        smaller.stay_down.clear();
    }
    smaller
}

fn renumbered(nodes: &[u32], kept: &[u32]) -> Vec<u32> {
    nodes.iter().filter_map(|node| new_number(*node, kept)).collect()
}

fn new_number(node: u32, kept: &[u32]) -> Option<u32> {
    (1..).zip(kept).find(|(_, old)| **old == node).map(|(new, _)| new)
}

/// Restricts a fault to the nodes in `kept` and renumbers them. Returns `None` if no effect remains.
fn among(fault: &Fault, kept: &[u32]) -> Option<Fault> {
    let number = |node: &mut u32| new_number(*node, kept).map(|new| *node = new);
    let mut fault = fault.clone();
    match &mut fault {
        Fault::Split { side, .. } => {
            *side = renumbered(side, kept);
            (!side.is_empty() && side.len() < kept.len()).then_some(())?;
        }
        Fault::Crash { nodes, .. } | Fault::LoseSite { nodes, .. } => {
            *nodes = renumbered(nodes, kept);
            (!nodes.is_empty()).then_some(())?;
        }
        Fault::OneWay { from: a, to: b, .. } | Fault::Cut { a, b, .. } => {
            number(a)?;
            number(b)?;
        }
        Fault::Restart { node, .. }
        | Fault::FailSyncs { node, .. }
        | Fault::DiskFull { node, .. }
        | Fault::LoseState { node, .. }
        | Fault::LoseDisk { node, .. }
        | Fault::SlowDisk { node, .. }
        | Fault::SlowLinks { node, .. }
        | Fault::WallJump { node, .. }
        | Fault::Drift { node, .. }
        | Fault::Lie { node, .. } => number(node)?,
        Fault::Storm { .. } | Fault::ClocksAhead { .. } | Fault::Seal | Fault::TransferLeader => {}
    }
    Some(fault)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLENTY: usize = 10_000;

    /// A fake failure that needs a fault of `kind` on `node` followed by any crash. Returns when it occurs.
    fn needs(plan: &SimulationPlan, kind: &str, node: u32) -> Option<u64> {
        assert_eq!(plan.validate(), Ok(()));
        let first = plan
            .faults
            .iter()
            .position(|timed| timed.fault.kind() == kind && timed.fault.nodes().contains(&node))?;
        let crash = plan.faults[first..].iter().find(|timed| timed.fault.kind() == "crash")?;
        // A run that ends earlier misses the failure.
        (crash.at_ms + 300 < plan.safety_ms).then_some(crash.at_ms + 300)
    }

    fn kinds(plan: &SimulationPlan) -> Vec<&'static str> {
        plan.faults.iter().map(|timed| timed.fault.kind()).collect()
    }

    #[test]
    fn two_faults_that_are_needed_together_are_all_that_is_left() {
        let mut shrunk = 0;
        for kind in ["split", "one_way", "cut", "slow_disk", "drift"] {
            for seed in 0..100 {
                let plan = SimulationPlan::from_seed(seed);
                let Some(violated_ms) = needs(&plan, kind, 2) else { continue };
                let small = shrink(&plan, |plan| needs(plan, kind, 2), PLENTY);
                assert_eq!(kinds(&small), [kind, "crash"], "seed {seed}");
                assert!(needs(&small, kind, 2).is_some(), "seed {seed}");
                let learner = small.voters + 1;
                let named = small.faults.iter().any(|t| t.fault.nodes().contains(&learner));
                assert_eq!(small.learners > 0, named, "seed {seed}");
                assert_eq!((small.clients, small.keys), (1, 1), "seed {seed}");
                assert_eq!(small.stay_down, [0; 0], "seed {seed}");
                assert!(small.safety_ms <= violated_ms + SLACK_MS, "seed {seed}");
                shrunk += 1;
            }
        }
        assert!(shrunk > 150, "{shrunk}");
    }

    #[test]
    fn shrinking_keeps_what_the_failure_needs() {
        let of_5 = (0..)
            .map(SimulationPlan::from_seed)
            .find(|plan| plan.voters == 5 && plan.sites.is_empty())
            .unwrap();
        let plan =
            SimulationPlan { learners: 1, stay_down: vec![2, 5, 6], clients: 9, keys: 5, ..of_5 };
        let needed = |small: &SimulationPlan| {
            let holds = small.voters == 5
                && small.learners == 1
                && small.stay_down.contains(&6)
                && small.clients >= 4
                && small.keys >= 2;
            holds.then_some(small.safety_ms + 1)
        };
        let small = shrink(&plan, needed, PLENTY);
        let maintenance = MaintenancePlan::default();
        let expected =
            SimulationPlan { clients: 5, keys: 2, faults: Vec::new(), maintenance, ..plan };
        assert_eq!(small, expected);
    }

    #[test]
    fn the_budget_is_the_number_of_runs() {
        let plan = SimulationPlan::from_seed(3);
        for budget in 0..60 {
            let mut runs = 0;
            let mut last_failed = plan.clone();
            let small = shrink(
                &plan,
                |plan| {
                    runs += 1;
                    let violated = needs(plan, "split", 2);
                    if violated.is_some() {
                        last_failed = plan.clone();
                    }
                    violated
                },
                budget,
            );
            assert!(runs <= budget, "{runs} runs of {budget}");
            assert_eq!(small, last_failed, "budget {budget}");
        }
    }

    #[test]
    fn shrinking_needs_few_runs_and_repeats_none() {
        for seed in 0..50 {
            let mut runs = Vec::new();
            let run = |plan: &SimulationPlan| {
                assert!(!runs.contains(plan), "seed {seed}: run {} again", runs.len());
                runs.push(plan.clone());
                needs(plan, "split", 2)
            };
            let small = shrink(&SimulationPlan::from_seed(seed), run, PLENTY);
            assert!(runs.len() <= 30, "seed {seed}: {} runs to {}", runs.len(), small.size());
        }
    }

    #[test]
    fn a_plan_that_does_not_fail_is_run_once_and_returned() {
        let plan = SimulationPlan::from_seed(1);
        let mut runs = 0;
        let same = shrink(
            &plan,
            |_| {
                runs += 1;
                None
            },
            PLENTY,
        );
        assert_eq!((same, runs), (plan, 1));
    }

    #[test]
    fn a_violation_that_shows_only_in_the_whole_phase_keeps_it() {
        let plan = SimulationPlan::from_seed(1);
        let late = |small: &SimulationPlan| (small.safety_ms == plan.safety_ms).then_some(9_000);
        let small = shrink(&plan, late, PLENTY);
        assert_eq!((small.safety_ms, small.size()), (plan.safety_ms, 0));
    }

    #[test]
    fn of_five_voters_the_three_that_the_faults_name_stay() {
        let crash = |at_ms, nodes: &[u32]| {
            let fault = Fault::Crash { nodes: nodes.to_vec(), down_ms: 100 };
            ScheduledFault { at_ms, fault }
        };
        let plan = SimulationPlan {
            voters: 5,
            learners: 1,
            stay_down: vec![4, 6],
            faults: vec![
                crash(1, &[2, 4]),
                crash(2, &[4, 6]),
                crash(3, &[5, 1]),
                crash(4, &[3]),
                crash(5, &[5]),
                ScheduledFault { at_ms: 6, fault: Fault::Cut { a: 1, b: 5, for_ms: 1 } },
                ScheduledFault { at_ms: 7, fault: Fault::Cut { a: 5, b: 6, for_ms: 1 } },
                ScheduledFault { at_ms: 8, fault: Fault::Split { side: vec![2, 3], for_ms: 1 } },
                ScheduledFault { at_ms: 9, fault: Fault::Split { side: vec![3], for_ms: 1 } },
                ScheduledFault {
                    at_ms: 9,
                    fault: Fault::Split { side: vec![1, 2, 5, 6], for_ms: 1 },
                },
            ],
            ..SimulationPlan::from_seed(1)
        };
        // Node 5 is targeted five times, and nodes 1, 2 and 3 three times each. Nodes 1 and 2 win the tie.
        let smaller = with_three_voters(&plan);
        let expected = SimulationPlan {
            voters: 3,
            stay_down: vec![4],
            faults: vec![
                crash(1, &[2]),
                crash(2, &[4]),
                crash(3, &[3, 1]),
                crash(5, &[3]),
                ScheduledFault { at_ms: 6, fault: Fault::Cut { a: 1, b: 3, for_ms: 1 } },
                ScheduledFault { at_ms: 7, fault: Fault::Cut { a: 3, b: 4, for_ms: 1 } },
                ScheduledFault { at_ms: 8, fault: Fault::Split { side: vec![2], for_ms: 1 } },
            ],
            ..plan.clone()
        };
        assert_eq!(smaller, expected);

        // Of three voters only one may stay down.
        let two_down = SimulationPlan { stay_down: vec![1, 2], ..plan };
        assert_eq!(with_three_voters(&two_down).stay_down, [0; 0]);
    }
}
