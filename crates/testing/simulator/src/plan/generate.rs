//! Generates a random plan from a seed.

use super::{
    Fault, LateApprovalPlan, MaintenancePlan, OffsitePlan, ScheduledFault, SimulationPlan, SitePlan,
};
use conclave_testkit::SeededRng;

/// XORed into the seed, so that plan generation and the run itself use different RNG streams.
const STREAM: u64 = 0x706C_616E_5F31_0000;

/// Of the seeds with sites, one in this many has no bucket. `EndOffsiteBackups` succeeds only there.
const EVERY_NTH_WITHOUT_BUCKET: u64 = 4;

/// Generates a random fault, or several related faults that begin at the same time.
type FaultGenerator = fn(&mut PlanGenerator) -> Vec<Fault>;

/// The fault generators, with their relative weights.
const FAULTS: [(u64, FaultGenerator); 18] = [
    (12, PlanGenerator::isolate),
    (5, PlanGenerator::split_minority),
    (4, PlanGenerator::split_without_majority),
    (8, PlanGenerator::one_way),
    (5, PlanGenerator::block_one_direction),
    (9, PlanGenerator::cut),
    (10, PlanGenerator::storm),
    (8, PlanGenerator::slow_links),
    (12, PlanGenerator::crash_one),
    (4, PlanGenerator::crash_majority),
    (3, PlanGenerator::crash_all),
    (5, PlanGenerator::restart),
    (5, PlanGenerator::fail_syncs),
    (4, PlanGenerator::disk_full),
    (7, PlanGenerator::slow_disk),
    (4, PlanGenerator::wall_jump),
    (3, PlanGenerator::drift),
    (4, |_| vec![Fault::TransferLeader]),
];

/// Range of the pause between the starts of two faults. Short enough for faults to overlap.
const PAUSE_MS: (u64, u64) = (500, 2_500);

/// Range of a network fault's duration. At the upper end, partitioned nodes need a snapshot to catch up.
const NETWORK_MS: (u64, u64) = (500, 6_000);

/// Range of the time for which a member is Byzantine.
const BYZANTINE_MS: (u64, u64) = (3_000, 10_000);

/// Range of the time for which a stopped node stays down.
const DOWN_MS: (u64, u64) = (100, 4_000);

/// Every run has a power loss on all nodes. It begins at least this long before the end of the safety phase, so that
/// the recovery can be observed.
const AFTER_POWER_LOSS_MS: u64 = 6_000;

/// Range of the duration of an isolated fault. No other random fault starts within `QUIET_MARGIN_MS` of it.
const ISOLATED_FAULT_MS: (u64, u64) = (4_000, 6_000);
const QUIET_MARGIN_MS: u64 = 1_000;

/// How long all disks are slowed before the full power loss, so that many writes are in flight.
const SLOW_BEFORE_POWER_LOSS_MS: u64 = 1_000;

/// Range of the percentage of the safety phase in which the cluster may be unavailable, drawn per run. It is limited
/// because a run without acknowledged operations finds no bugs.
const OUTAGE_PERCENT: (u64, u64) = (20, 40);

/// Maximum number of draws to find a fault that stays within the outage budget.
const REDRAWS: usize = 6;

/// Upper bounds for a wall-clock jump: five seconds, a minute, ten minutes, an hour.
const JUMPS_MS: [u64; 4] = [5_000, 60_000, 600_000, 3_600_000];

/// Range of a joint jump of all clocks: large enough to need confirmation, but below the idempotency window.
const LEAP_MS: (u64, u64) = (2 * 3_600_000, 20 * 3_600_000);

/// A huge clock jump. One arbitrarily wrong clock must be tolerated, so this always hits the same node.
const FAR_AHEAD: Fault = Fault::WallJump { node: 1, by_ms: 100 * 24 * 3_600_000 };

impl SimulationPlan {
    /// Generates the plan for a seed. Within one release, a seed gives the same plan in every process.
    pub fn from_seed(seed: u64) -> SimulationPlan {
        let mut dice = SeededRng::new(seed ^ STREAM);
        let mut site_dice = SitePlan::dice(seed);
        // With sites, five voters are the layout 2+2 with a witness, which deserves more runs.
        let is_large =
            site_dice.as_mut().map_or_else(|| dice.below(8) == 0, |dice| dice.chance(33));
        let voters = if is_large { 5 } else { 3 };
        let learners = u32::from(voters == 3 && dice.chance(40));
        let mut draw = PlanGenerator { dice, voters, nodes: voters + learners };
        let mut plan = SimulationPlan {
            seed,
            voters,
            learners,
            clients: draw.between((6, 10)) as u32,
            keys: draw.between((6, 12)) as u32,
            log_kept: draw.between((8, 32)),
            safety_ms: draw.between((30_000, 36_000)),
            liveness_ms: 15_000,
            readmission: draw.dice.chance(50),
            maintenance: MaintenancePlan::default(),
            sites: SitePlan::default(),
            offsite: None,
            late_approvals: Some(LateApprovalPlan::from_seed(seed)),
            stay_down: draw.stay_down(),
            faults: Vec::new(),
        };
        plan.maintenance = MaintenancePlan::from_seed(seed, plan.safety_ms);
        if let Some(dice) = &mut site_dice {
            plan.sites = SitePlan::generate(plan.nodes(), dice);
            let has_bucket = !seed.is_multiple_of(EVERY_NTH_WITHOUT_BUCKET);
            plan.offsite = has_bucket.then(|| OffsitePlan::generate(plan.safety_ms, dice));
        }

        let once = draw.one_off_faults(&plan);
        plan.faults.clone_from(&once);
        draw.add_random_faults(&mut plan);
        draw.add_isolated_faults(&mut plan, &once);
        plan.faults.push(draw.liar(&plan));
        plan.faults.sort_by_key(|timed| timed.at_ms);
        plan
    }
}

struct PlanGenerator {
    dice: SeededRng,
    voters: u32,
    nodes: u32,
}

impl PlanGenerator {
    /// Picks the nodes that stay down. With a learner, this is often the learner and one voter, which leaves a majority
    /// of the voters but only half of all members.
    fn stay_down(&mut self) -> Vec<u32> {
        let learner = (self.nodes > self.voters).then_some(self.nodes);
        let case = self.dice.below(100);
        let with_voter = if learner.is_some() { case < 60 } else { case < 20 };
        let with_learner = case < 50 || (60..70).contains(&case);
        let voter = with_voter.then(|| self.voter());
        voter.into_iter().chain(learner.filter(|_| with_learner)).collect()
    }

    /// Generates the one-off faults: a full power loss with slow disks, and maybe a seal, data loss or clock jump.
    fn one_off_faults(&mut self, plan: &SimulationPlan) -> Vec<ScheduledFault> {
        let window = (PAUSE_MS.1, plan.safety_ms - AFTER_POWER_LOSS_MS);
        let at_ms = self.between(window);
        let delay_ms = self.between((30, 200));
        let slow = (1..=self.nodes).map(|node| Fault::SlowDisk { node, delay_ms, for_ms: 2_000 });
        let slow =
            slow.map(|fault| ScheduledFault { at_ms: at_ms - SLOW_BEFORE_POWER_LOSS_MS, fault });
        let all = self.crash_all().into_iter().map(|fault| ScheduledFault { at_ms, fault });
        let mut once: Vec<ScheduledFault> = slow.chain(all).collect();
        if self.dice.chance(33) {
            once.push(ScheduledFault { at_ms: self.between(window), fault: Fault::Seal });
        }
        once.extend(self.losses(plan, window));
        if self.dice.chance(20) {
            let by_ms = self.between(LEAP_MS);
            once.push(ScheduledFault {
                at_ms: self.between(window),
                fault: Fault::ClocksAhead { by_ms },
            });
        }
        once
    }

    /// Generates the fault that makes one member Byzantine for a while. Every run has one.
    fn liar(&mut self, plan: &SimulationPlan) -> ScheduledFault {
        let node = 1 + self.dice.below(u64::from(self.nodes)) as u32;
        let at_ms = self.dice.below(plan.safety_ms - BYZANTINE_MS.1);
        ScheduledFault { at_ms, fault: Fault::Lie { node, for_ms: self.between(BYZANTINE_MS) } }
    }

    /// Generates at most one permanent data loss, so the other nodes keep the data. Only if no voter stays down.
    fn losses(&mut self, plan: &SimulationPlan, window: (u64, u64)) -> Option<ScheduledFault> {
        if plan.stay_down.iter().any(|node| *node <= self.voters) {
            return None;
        }
        let (node, down_ms) = (self.node(), self.between(DOWN_MS));
        if let Some(site) = plan.sites.site_of(node) {
            let nodes = plan.sites.nodes[site].iter().copied().collect();
            let fault = Fault::LoseSite { nodes, down_ms };
            return Some(ScheduledFault { at_ms: self.between(window), fault });
        }

        let fault = match self.dice.below(3) {
            0 => return None,
            1 => Fault::LoseState { node, down_ms },
            _ if down_ms % 2 == 0 => Fault::LoseSite {
                nodes: (1..=self.nodes).filter(|it| it % 3 == node % 3).collect(),
                down_ms,
            },
            _ => Fault::LoseDisk { node, down_ms },
        };
        Some(ScheduledFault { at_ms: self.between(window), fault })
    }

    fn add_random_faults(&mut self, plan: &mut SimulationPlan) {
        let most_ms = plan.safety_ms * self.between(OUTAGE_PERCENT) / 100;
        let mut at_ms = self.between(PAUSE_MS);
        while at_ms < plan.safety_ms {
            self.strike(plan, at_ms, most_ms);
            at_ms += self.between(PAUSE_MS);
        }
    }

    /// Adds two faults with little else going on. In one, a node is partitioned for so long that it returns with stale
    /// caches and needs a snapshot. In the other, slow links make a node lag while it keeps serving.
    fn add_isolated_faults(&mut self, plan: &mut SimulationPlan, once: &[ScheduledFault]) {
        let (absent, slow) = (self.node(), self.node());
        let (for_ms, delay_ms) = (self.between(ISOLATED_FAULT_MS), self.between((150, 400)));
        let mut scenes = [
            Fault::Split { side: vec![absent], for_ms },
            Fault::SlowLinks { node: slow, delay_ms, for_ms },
        ];
        if self.dice.chance(50) {
            scenes.reverse();
        }
        let half = plan.safety_ms / 2;
        for (scene, begins) in scenes.into_iter().zip([PAUSE_MS.1, half]) {
            let latest = begins + half - for_ms - QUIET_MARGIN_MS - PAUSE_MS.1;
            let at_ms = self.between((begins, latest));
            let quiet = at_ms - QUIET_MARGIN_MS..at_ms + for_ms + QUIET_MARGIN_MS;
            plan.faults.retain(|t| !quiet.contains(&t.at_ms) || once.contains(t));
            plan.faults.push(ScheduledFault { at_ms, fault: scene });
        }
    }

    /// Adds a random fault that keeps the total outage within `most_ms`. Adds none if `REDRAWS` draws fail.
    fn strike(&mut self, plan: &mut SimulationPlan, at_ms: u64, most_ms: u64) {
        let before = plan.faults.len();
        let most_ms = most_ms.max(plan.outage_ms());
        for _ in 0..REDRAWS {
            let faults = self.any_fault();
            plan.faults.extend(faults.into_iter().map(|fault| ScheduledFault { at_ms, fault }));
            if plan.outage_ms() <= most_ms {
                return;
            }
            plan.faults.truncate(before);
        }
    }

    fn any_fault(&mut self) -> Vec<Fault> {
        let mut point = self.dice.below(FAULTS.iter().map(|(weight, _)| weight).sum());
        for (weight, draw) in FAULTS {
            if point < weight {
                return draw(self);
            }
            point -= weight;
        }
        unreachable!("the point is below the sum of the weights")
    }

    fn isolate(&mut self) -> Vec<Fault> {
        let side = vec![self.node()];
        vec![Fault::Split { side, for_ms: self.between(NETWORK_MS) }]
    }

    /// Partitions off the largest possible minority of the voters, and possibly the learner.
    fn split_minority(&mut self) -> Vec<Fault> {
        let mut side = self.minority();
        if self.nodes > self.voters && self.dice.chance(50) {
            side.push(self.nodes);
        }
        vec![Fault::Split { side, for_ms: self.between(NETWORK_MS) }]
    }

    /// Partitions the voters into three groups, none with a majority. This requires two splits.
    fn split_without_majority(&mut self) -> Vec<Fault> {
        let for_ms = self.between(NETWORK_MS);
        let voters = self.some_of(self.voters, self.voters - 1);
        let (left, right) = voters.split_at(voters.len() / 2);
        let split = |side: &[u32]| Fault::Split { side: side.to_vec(), for_ms };
        vec![split(left), split(right)]
    }

    fn one_way(&mut self) -> Vec<Fault> {
        let (from, to) = self.two_nodes();
        vec![Fault::OneWay { from, to, for_ms: self.between(NETWORK_MS) }]
    }

    /// Blocks either all outgoing or all incoming messages of one node.
    fn block_one_direction(&mut self) -> Vec<Fault> {
        let (node, mute) = (self.node(), self.dice.chance(50));
        let for_ms = self.between(NETWORK_MS);
        let others = (1..=self.nodes).filter(|other| *other != node);
        let link = |other| if mute { (node, other) } else { (other, node) };
        others.map(link).map(|(from, to)| Fault::OneWay { from, to, for_ms }).collect()
    }

    fn cut(&mut self) -> Vec<Fault> {
        let (a, b) = self.two_nodes();
        vec![Fault::Cut { a, b, for_ms: self.between(NETWORK_MS) }]
    }

    fn storm(&mut self) -> Vec<Fault> {
        vec![Fault::Storm {
            loss_percent: self.between((1, 30)),
            duplicate_percent: self.between((0, 20)),
            delay_ms: self.between((10, 400)),
            for_ms: self.between(NETWORK_MS),
        }]
    }

    fn slow_links(&mut self) -> Vec<Fault> {
        vec![Fault::SlowLinks {
            node: self.node(),
            delay_ms: self.between((50, 400)),
            for_ms: self.between(NETWORK_MS),
        }]
    }

    fn crash_one(&mut self) -> Vec<Fault> {
        let nodes = vec![self.node()];
        vec![Fault::Crash { nodes, down_ms: self.between(DOWN_MS) }]
    }

    fn crash_majority(&mut self) -> Vec<Fault> {
        let nodes = self.some_of(self.voters, self.voters / 2 + 1);
        vec![Fault::Crash { nodes, down_ms: self.between(DOWN_MS) }]
    }

    fn crash_all(&mut self) -> Vec<Fault> {
        let nodes = (1..=self.nodes).collect();
        vec![Fault::Crash { nodes, down_ms: self.between(DOWN_MS) }]
    }

    fn restart(&mut self) -> Vec<Fault> {
        vec![Fault::Restart { node: self.node(), down_ms: self.between(DOWN_MS) }]
    }

    fn fail_syncs(&mut self) -> Vec<Fault> {
        vec![Fault::FailSyncs { node: self.node(), down_ms: self.between(DOWN_MS) }]
    }

    fn disk_full(&mut self) -> Vec<Fault> {
        vec![Fault::DiskFull { node: self.node(), down_ms: self.between(DOWN_MS) }]
    }

    fn slow_disk(&mut self) -> Vec<Fault> {
        vec![Fault::SlowDisk {
            node: self.node(),
            delay_ms: self.between((20, 300)),
            for_ms: self.between(NETWORK_MS),
        }]
    }

    fn wall_jump(&mut self) -> Vec<Fault> {
        if self.dice.chance(40) {
            return vec![FAR_AHEAD];
        }
        let bound = JUMPS_MS[self.dice.below(JUMPS_MS.len() as u64) as usize];
        vec![Fault::WallJump { node: self.node(), by_ms: self.signed(bound) }]
    }

    fn drift(&mut self) -> Vec<Fault> {
        vec![Fault::Drift { node: self.node(), ppm: self.signed(20_000) }]
    }

    /// Draws a number from the inclusive range.
    fn between(&mut self, (low, high): (u64, u64)) -> u64 {
        low + self.dice.below(high - low + 1)
    }

    /// Draws a number from 1 to `bound`, with a random sign.
    fn signed(&mut self, bound: u64) -> i64 {
        let size = self.between((1, bound)) as i64;
        if self.dice.chance(50) { size } else { -size }
    }

    fn node(&mut self) -> u32 {
        self.between((1, u64::from(self.nodes))) as u32
    }

    fn voter(&mut self) -> u32 {
        self.between((1, u64::from(self.voters))) as u32
    }

    fn two_nodes(&mut self) -> (u32, u32) {
        let first = self.node();
        let step = self.between((1, u64::from(self.nodes) - 1)) as u32;
        (first, (first - 1 + step) % self.nodes + 1)
    }

    fn minority(&mut self) -> Vec<u32> {
        self.some_of(self.voters, (self.voters - 1) / 2)
    }

    /// Picks `count` random nodes from 1 to `highest`, in ascending order.
    fn some_of(&mut self, highest: u32, count: u32) -> Vec<u32> {
        let mut nodes: Vec<u32> = (1..=highest).collect();
        while nodes.len() > count as usize {
            nodes.remove(self.dice.below(nodes.len() as u64) as usize);
        }
        nodes
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::ops::RangeInclusive;
    use std::sync::LazyLock;

    use super::*;

    const SEEDS: u64 = 1_000;

    static PLANS: LazyLock<Vec<SimulationPlan>> =
        LazyLock::new(|| (0..SEEDS).map(SimulationPlan::from_seed).collect());

    fn plans() -> impl Iterator<Item = &'static SimulationPlan> {
        PLANS.iter()
    }

    /// Counts how many of a thousand generated plans match `wanted`.
    fn count(wanted: impl Fn(&SimulationPlan) -> bool) -> usize {
        plans().filter(|plan| wanted(plan)).count()
    }

    fn has(plan: &SimulationPlan, wanted: impl Fn(&Fault) -> bool) -> bool {
        plan.faults.iter().any(|timed| wanted(&timed.fault))
    }

    fn is_power_loss(plan: &SimulationPlan, fault: &Fault) -> bool {
        matches!(fault, Fault::Crash { nodes, .. } if nodes.len() == plan.nodes() as usize)
    }

    #[test]
    fn a_seed_gives_one_plan_and_another_seed_another() {
        for seed in 0..100 {
            assert_eq!(SimulationPlan::from_seed(seed), SimulationPlan::from_seed(seed));
            let next = SimulationPlan { seed, ..SimulationPlan::from_seed(seed + 1) };
            assert_ne!(SimulationPlan::from_seed(seed), next);
        }
    }

    #[test]
    fn every_plan_can_be_run() {
        for plan in plans() {
            assert_eq!(plan.validate(), Ok(()), "seed {}", plan.seed);
        }
    }

    #[test]
    fn the_shapes_come_as_often_as_wanted() {
        type Case = (&'static str, fn(&SimulationPlan) -> bool, RangeInclusive<usize>);
        let cases: [Case; 12] = [
            ("sites", |plan| !plan.sites.is_empty(), 111..=111),
            ("a bucket", |plan| plan.offsite.is_some(), 83..=83),
            ("2+2 and a witness", |plan| plan.voters == 5 && !plan.sites.is_empty(), 25..=50),
            ("maintenance", |plan| plan.maintenance != MaintenancePlan::default(), 200..=200),
            ("5 voters", |plan| plan.voters == 5, 90..=160),
            ("a learner", |plan| plan.learners == 1, 310..=400),
            ("a learner beside 5 voters", |plan| plan.nodes() > 5, 0..=0),
            ("all up at the end", |plan| plan.stay_down.is_empty(), 620..=800),
            ("voter and learner down at the end", |plan| plan.stay_down.len() == 2, 130..=210),
            ("one down at the end", |plan| plan.stay_down.len() == 1, 120..=260),
            ("sealed", |plan| has(plan, |fault| *fault == Fault::Seal), 280..=380),
            ("fewer than 12 faults", |plan| plan.faults.len() < 12, 0..=0),
        ];
        for (name, wanted, range) in cases {
            let seen = count(wanted);
            assert!(range.contains(&seen), "{name}: {seen} of {SEEDS}");
        }
    }

    #[test]
    fn numbers_stay_in_their_ranges() {
        for plan in plans() {
            assert!((6..=10).contains(&plan.clients));
            assert!((6..=12).contains(&plan.keys));
            assert!((8..=32).contains(&plan.log_kept));
            assert!((30_000..=36_000).contains(&plan.safety_ms));
            assert!(plan.faults.is_sorted_by_key(|timed| timed.at_ms));
            assert!(plan.faults.iter().all(|timed| timed.at_ms < plan.safety_ms));
        }
    }

    #[test]
    fn every_run_loses_all_power_once_and_is_sealed_at_most_once() {
        for plan in plans() {
            assert!(has(plan, |fault| is_power_loss(plan, fault)), "seed {}", plan.seed);
            let seals = plan.faults.iter().filter(|timed| timed.fault == Fault::Seal).count();
            assert!(seals <= 1, "seed {}", plan.seed);
        }
    }

    #[test]
    fn twenty_seeds_have_every_kind_of_fault() {
        for twenty in PLANS.chunks(20) {
            let faults = twenty.iter().flat_map(|plan| &plan.faults);
            let mut kinds: BTreeSet<&str> = faults.map(|timed| timed.fault.kind()).collect();
            // These kinds are one-off faults and do not come from `FAULTS`.
            kinds.retain(|kind| {
                !["seal", "clocks_ahead", "lose_state", "lose_disk", "lose_site"].contains(kind)
            });
            assert_eq!(kinds.len(), 14, "seeds from {}: {kinds:?}", twenty[0].seed);
        }
    }

    #[test]
    fn every_kind_of_fault_hits_every_node() {
        let mut hit = BTreeSet::new();
        for plan in plans() {
            for timed in &plan.faults {
                hit.extend(timed.fault.nodes().into_iter().map(|node| {
                    let role = if node <= plan.voters { "voter" } else { "learner" };
                    (timed.fault.kind(), role, plan.voters, node)
                }));
            }
        }
        // Fifteen fault kinds target nodes. The targets are 3 voters and a learner, or 5 voters.
        assert_eq!(hit.len(), 15 * (3 + 1 + 5), "{hit:?}");
    }

    #[test]
    fn the_cluster_is_able_to_work_for_most_of_the_time() {
        let mut total = (0, 0);
        for plan in plans() {
            let outage = plan.outage_ms();
            let most_ms = plan.safety_ms * OUTAGE_PERCENT.1 / 100 + ISOLATED_FAULT_MS.1;
            assert!(outage <= most_ms, "seed {}", plan.seed);
            total = (total.0 + outage, total.1 + plan.safety_ms);
        }
        let percent = total.0 * 100 / total.1;
        assert!((20..=34).contains(&percent), "out for {percent} % of the time");
    }
}
