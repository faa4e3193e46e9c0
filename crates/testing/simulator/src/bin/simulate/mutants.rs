//! Mutation testing: ordinary runs must catch each mutant (a deliberately injected bug) within a time limit.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use conclave_core::mutants::{self, Mutant};
use conclave_simulator::plan::RequestFailure::{self, Delayed, Refused, ResponseLost};
use conclave_simulator::plan::{Fault, ScheduledFault, SimulationPlan, UploadStep};
use conclave_simulator::run;

use super::args;
use crate::output::say;
use crate::run_plan::caught;
use crate::seed_range::threads;

/// Reported in place of an invariant name when a run panicked without a report.
const PANICKED: &str = "the run panicked";

const RECOVERY: &str =
    "a run ends with its restore; the exhaustive test of `operator assess` catches it";

/// Mutants that no simulated run can trigger, with the reason. Tests in their own crates cover them. They are skipped
/// unless named on the command line.
const UNREACHABLE_MUTANTS: [(Mutant, &str); 29] = [
    (Mutant::LedgerKnowsRotations, RECOVERY),
    (Mutant::CountsOwnEntries, RECOVERY),
    (Mutant::ReplacedNodeUnseals, RECOVERY),
    (Mutant::ErasesBeforeUnseal, RECOVERY),
    (Mutant::EmptyClusterCounts, RECOVERY),
    (Mutant::LedgerHasNoAncestors, RECOVERY),
    (Mutant::RestoreDropsNamesEarly, "no client locates an object after a restore"),
    (Mutant::SuggestOnlyRecent, "no client follows a role suggestion; the test of years does"),
    (Mutant::IgnoreUnusedCredentials, "no invariant reads the calendar; the test of years does"),
    (Mutant::AnyApproverMakes, "no KeyAdmin approves a proposal; the tests of manifests catch it"),
    (Mutant::OneIssuesTokens, "no client tries to gain access alone under dual-control"),
    (Mutant::OneWidensBindings, "no client tries to gain access alone under dual-control"),
    (
        Mutant::ExportLockIgnored,
        "no client tries to unlock a key, or exports one after a restore; the random tests of the state machine catch it",
    ),
    (
        Mutant::StaleFront,
        "queues grow at their end only: nothing is due before the time that a tick has reached",
    ),
    (Mutant::RemoveBetween, "no run removes many records of a table between two syncs"),
    (Mutant::TornFrame, "a write takes no time here: no crash comes in the middle of one"),
    (Mutant::ForeignFloor, "no run lasts for as long as a request is remembered"),
    (Mutant::DeadTokensCount, "no principal of a run comes near the limit of tokens"),
    (Mutant::ToldAhead, "nobody looks in the milliseconds between two leaders' clocks"),
    (Mutant::OldProofsCount, "the member that lies replays no signed command"),
    (Mutant::SharesUnsigned, "the member that lies opens no ceremony"),
    (Mutant::AnyStateCounts, "the member that lies sends no states"),
    (Mutant::AnyMembershipCounts, "the member that lies makes up no membership"),
    (
        Mutant::NotedBeforeTold,
        "no delivery fails in a run, and no invariant reads the notifications",
    ),
    (Mutant::IntentUnsigned, "nobody in a run reuses the signature of a share for another intent"),
    (Mutant::RewriteMissesChanges, "states are small here, so a sync rarely falls into a rewrite"),
    (Mutant::WatchMissesExpiry, "no binding of a client that watches keys expires in a run"),
    (Mutant::SubjectVetoes, "no client resists its own removal"),
    (Mutant::RecoversAtOnce, "no recovery in a run gets a threshold of shares"),
];

/// Seeds that have caught rarely triggered mutants, and are therefore tried first. If a code change makes such a seed
/// ineffective, the search continues with the usual seeds.
const KNOWN_CATCHING_SEEDS: [(Mutant, u64); 13] = [
    (Mutant::ConfirmBlindly, 5),
    (Mutant::ClaimNeverEnds, 3),
    (Mutant::KeepCacheOnInstall, 8),
    (Mutant::StateOfAnyAge, 34),
    (Mutant::ForgetsItsWord, 13),
    (Mutant::AcceptedTwice, 23),
    (Mutant::ReadmitsInSecret, 54),
    (Mutant::AnyTimeCounts, 4),
    (Mutant::DigestsBelieved, 4),
    (Mutant::AnyKeysOpen, 213),
    (Mutant::ReportsCountTwice, 3),
    (Mutant::RewrapsOnePage, 35),
    (Mutant::RebuildsFailedIncrement, 93),
];

/// How mutants are hunted.
#[derive(Args)]
pub(super) struct MutantTestArgs {
    /// Only these [default: all that runs can meet]
    #[arg(value_parser = parser())]
    mutants: Vec<Mutant>,
    /// First seed; each mutant is tried with this one, then the next ones. One that has caught it before comes first
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    from: u64,
    /// Seconds of wall time in which each must be caught
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    within: u64,
    /// Threads, one mutant each at a time [default: one for each processor]
    #[arg(long, value_name = "N", value_parser = args::threads())]
    jobs: Option<usize>,
}

/// Returns the argument parser for a mutant name.
pub(super) fn parser() -> impl TypedValueParser<Value = Mutant> {
    PossibleValuesParser::new(Mutant::ALL.map(Mutant::name)).try_map(|name| Mutant::named(&name))
}

/// The result of searching for a seed that catches one mutant.
struct MutantTestResult {
    mutant: Mutant,
    seeds: u64,
    last: u64,
    took: Duration,
    /// The violated invariants. Empty if the mutant was not caught.
    caught_by: Vec<&'static str>,
}

/// Tests the selected mutants and prints a table of results. Returns true if all were caught.
pub(super) fn run(options: &MutantTestArgs) -> bool {
    let (mut chosen, mut left_out) = (options.mutants.clone(), Vec::new());
    if chosen.is_empty() {
        (left_out, chosen) = Mutant::ALL.into_iter().partition(|one| out_of_reach(*one).is_some());
    }
    let next = AtomicUsize::new(0);
    let hunts = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..threads(options.jobs) {
            scope.spawn(|| {
                while let Some(mutant) = chosen.get(next.fetch_add(1, Ordering::SeqCst)) {
                    let hunt = hunt(*mutant, options);
                    let how = if hunt.caught_by.is_empty() { "NOT caught" } else { "caught" };
                    eprintln!("{}: {how} by seed {}", mutant.name(), hunt.last);
                    hunts.lock().unwrap().push(hunt);
                }
            });
        }
    });
    let mut hunts = hunts.into_inner().unwrap();
    hunts.sort_by_key(|hunt| Mutant::ALL.iter().position(|mutant| *mutant == hunt.mutant));
    say(format_args!("{:<28} {:>5} {:>8}  caught by", "mutant", "seeds", "seconds"));
    for MutantTestResult { mutant, seeds, took, caught_by, .. } in &hunts {
        let by = if caught_by.is_empty() { "NOT CAUGHT".to_owned() } else { caught_by.join(", ") };
        say(format_args!("{:<28} {seeds:>5} {:>8.1}  {by}", mutant.name(), took.as_secs_f64()));
    }
    for mutant in left_out {
        let why = out_of_reach(mutant).unwrap_or_default();
        say(format_args!("{:<28} not hunted: {why}", mutant.name()));
    }
    hunts.iter().all(|hunt| !hunt.caught_by.is_empty())
}

/// Returns the reason why no run can trigger `mutant`, or `None` if runs can.
fn out_of_reach(mutant: Mutant) -> Option<&'static str> {
    UNREACHABLE_MUTANTS.into_iter().find(|(known, _)| *known == mutant).map(|(_, why)| why)
}

/// Whether `plan` can trigger the mutant, that is, make it behave differently from the correct code.
fn can_trigger(mutant: Mutant, plan: &SimulationPlan) -> bool {
    let has = |wanted: fn(&Fault) -> bool| plan.faults.iter().any(|timed| wanted(&timed.fault));
    match mutant {
        Mutant::StateOfAnyAge => has(|fault| matches!(fault, Fault::LoseState { .. })),
        Mutant::ForgetsItsWord => {
            has(|fault| matches!(fault, Fault::LoseDisk { .. } | Fault::LoseSite { .. }))
        }
        Mutant::AcceptedTwice => has(|fault| matches!(fault, Fault::ClocksAhead { .. })),
        Mutant::OwnClock | Mutant::SilentClocksAgree | Mutant::MiddleClock => {
            has(|fault| matches!(fault, Fault::WallJump { .. }))
        }
        // This mutant only has a visible effect once the cluster has been sealed.
        Mutant::ReadmitsInSecret => plan.readmission && has(|fault| *fault == Fault::Seal),
        Mutant::AnyKeysOpen => plan.readmission && restarts_during_byzantine_fault(plan),
        Mutant::BlocksCountOnce => plan.maintenance.usage_limit.is_some(),
        Mutant::SwitchesEarly | Mutant::RewrapsOnePage => !plan.maintenance.renewals.is_empty(),
        Mutant::AttestsBeforeErasing | Mutant::RewriteMissesChanges => {
            plan.maintenance.erasure.is_some()
        }
        Mutant::PurgedComesBack => plan.maintenance.backups.is_some(),
        Mutant::IgnoresPreferredSite | Mutant::JoinerFoundsCluster => !plan.sites.is_empty(),
        Mutant::ForecastCountsDownVoters => !plan.sites.is_empty() && !plan.stay_down.is_empty(),
        Mutant::WitnessGetsKeys => !plan.sites.witnesses.is_empty(),
        Mutant::ClearsAnyClaim => plan.offsite.is_some(),
        Mutant::SkipsFailedIncrement => fails_increment(plan, &[Refused, ResponseLost, Delayed]),
        Mutant::RebuildsFailedIncrement => fails_increment(plan, &[ResponseLost, Delayed]),
        _ => true,
    }
}

fn fails_increment(plan: &SimulationPlan, failures: &[RequestFailure]) -> bool {
    let mut faults = plan.offsite.iter().flat_map(|offsite| &offsite.faults);
    faults.any(|fault| fault.step == UploadStep::PutIncrement && failures.contains(&fault.failure))
}

/// Whether a node restarts, and so requests the keys from its peers, while another node is Byzantine.
fn restarts_during_byzantine_fault(plan: &SimulationPlan) -> bool {
    let mut lies = plan.faults.iter().filter_map(|timed| match timed.fault {
        Fault::Lie { node, for_ms } => Some((node, timed.at_ms..timed.at_ms + for_ms)),
        _ => None,
    });
    let back = |timed: &ScheduledFault| match timed.fault {
        Fault::Crash { down_ms, .. } | Fault::Restart { down_ms, .. } => {
            Some(timed.at_ms + down_ms)
        }
        _ => None,
    };
    lies.any(|(liar, during)| {
        plan.faults.iter().any(|timed| {
            let is_other = !timed.fault.nodes().contains(&liar);
            is_other && back(timed).is_some_and(|at_ms| during.contains(&at_ms))
        })
    })
}

fn hunt(mutant: Mutant, options: &MutantTestArgs) -> MutantTestResult {
    let begun = Instant::now();
    let known =
        KNOWN_CATCHING_SEEDS.iter().find(|(known, _)| *known == mutant).map(|(_, seed)| *seed);
    let mut next = known.into_iter().chain(options.from..);
    let (mut seeds, mut last) = (0, options.from);
    let mut caught_by = Vec::new();
    while caught_by.is_empty() && begun.elapsed() < Duration::from_secs(options.within) {
        last = next.next().unwrap_or(last);
        let plan = SimulationPlan::from_seed(last);
        seeds += 1;
        if !can_trigger(mutant, &plan) {
            continue;
        }
        let result = mutants::with(mutant, || caught(plan.seed, || run::run(&plan, false)));
        let by: BTreeSet<_> = match &result {
            Ok(report) => report.violations.iter().map(|violation| violation.invariant).collect(),
            Err(_) => BTreeSet::from([PANICKED]),
        };
        caught_by = by.into_iter().collect();
    }
    MutantTestResult { mutant, seeds, last, took: begun.elapsed(), caught_by }
}
