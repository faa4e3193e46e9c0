//! Tests the checkers on histories with a known verdict: generated from a correct model, deliberately corrupted, or
//! small enough for brute force.

mod brute_force;
mod conditional;
pub(super) mod generator;
mod injected_violations;

use super::{concurrency_stats, linearizability, *};
use crate::history::{ObservedKeyState, ObservedResponse};
use conclave_testkit::SeededRng;
use generator::{GeneratedHistory, HistoryParams};
use injected_violations::{ExpectedDetector, InjectionTarget, PLANTS, ViolationInjector};
use std::collections::BTreeMap;

const HISTORIES: u64 = 1_000;

/// Picks random history parameters, varying unknown outcomes, contention and timestamp ties.
fn shape(dice: &mut SeededRng) -> HistoryParams {
    HistoryParams {
        clients: 2 + dice.below(5) as u32,
        operations: 8 + dice.below(8) as u32,
        keys: 1 + dice.below(2) as u32,
        tokens: 1,
        unknown_percent: [0, 10, 30][dice.below(3) as usize],
        longest: [20, 200, 2_000][dice.below(3) as usize],
        grain: [1, 50][dice.below(2) as usize],
    }
}

#[test]
fn histories_of_a_correct_cluster_are_accepted() {
    let mut overlap = concurrency_stats::ConcurrencyStats::default();
    for seed in 0..HISTORIES {
        let mut dice = SeededRng::new(seed);
        let shape = shape(&mut dice);
        let run = GeneratedHistory::draw(&mut dice, &shape);
        let violations = check_history(&run.history, Some(&run.orders));
        assert!(violations.is_empty(), "seed {seed}, {shape:?}: {}", text(&violations));
        let of_run = concurrency_stats::ConcurrencyStats::of(&run.history);
        overlap.on_keys += of_run.on_keys;
        overlap.overlapping += of_run.overlapping;
        overlap.operations += of_run.operations;
        overlap.unknown += of_run.unknown;
    }
    assert!(overlap.overlap_percent() > 50.0 && overlap.unknown_percent() > 8.0, "{overlap}");
}

#[test]
fn impossible_histories_are_rejected() {
    for seed in 0..HISTORIES {
        let plant = &PLANTS[seed as usize % PLANTS.len()];
        let site = planted(plant, seed);
        let by_search = check_history(&site.run.history, None);
        let operations: Vec<_> = site.run.on_key(site.key).collect();
        let by_oracle = version_oracle::check(&site.run.orders[&site.key], &operations);
        let seen = (!by_search.is_empty(), !by_oracle.is_empty());
        let expected =
            (plant.seen != ExpectedDetector::Oracle, plant.seen != ExpectedDetector::Search);
        let texts = (text(&by_search), text(&by_oracle));
        assert_eq!(seen, expected, "seed {seed}, {}: {} {}", plant.name, texts.0, texts.1);
        let undecided = by_search.iter().any(|violation| violation.invariant == UNDECIDED);
        assert!(!undecided, "seed {seed}, {}: {}", plant.name, texts.0);
    }
}

/// Generates a history with this violation injected. Retries, because not every history allows it.
fn planted(plant: &ViolationInjector, seed: u64) -> InjectionTarget {
    let mut dice = SeededRng::new(seed);
    for _ in 0..200 {
        let shape = shape(&mut dice);
        let run = GeneratedHistory::draw(&mut dice, &shape);
        let key = dice.below(shape.keys.into()) as KeyNo;
        let mut site = InjectionTarget { run, dice: SeededRng::new(dice.roll()), key };
        if (plant.plant)(&mut site) {
            return site;
        }
    }
    panic!("seed {seed}: no place for {}", plant.name);
}

#[test]
fn the_search_agrees_with_brute_force() {
    let mut verdicts = BTreeMap::from([(false, 0), (true, 0)]);
    for seed in 0..2 * HISTORIES {
        let run = small(seed);
        for (key, operations) in by(&run.history, Action::key) {
            let telling =
                operations.iter().filter(|operation| reveals_state::<KeyModel>(operation));
            let mut calls: Vec<_> = telling.map(|operation| call(operation)).collect();
            if seed % 2 == 0 {
                calls.iter_mut().for_each(|call| call.rank = None);
            }
            let expected = brute_force::is_linearizable::<KeyModel>(&calls);
            let verdict = linearizability::check::<KeyModel>(&calls, BUDGET);
            let found = verdict == LinearizabilityVerdict::Linearizable;
            assert_eq!(found, expected, "seed {seed}, key {key}: {verdict:?} of {calls:#?}");
            *verdicts.get_mut(&expected).unwrap() += 1;
        }
    }
    assert!(verdicts.values().all(|count| *count > 500), "{verdicts:?}");
}

#[test]
fn the_oracle_agrees_with_brute_force_in_log_order() {
    let mut verdicts = BTreeMap::from([(false, 0), (true, 0)]);
    for seed in 0..2 * HISTORIES {
        let run = small(seed);
        let operations: Vec<_> = run.on_key(0).collect();
        let order = &run.orders[&0];
        let expected = brute_force::follows(order, &operations);
        let violations = version_oracle::check(order, &operations);
        let texts = text(&violations);
        assert_eq!(violations.is_empty(), expected, "seed {seed}: {texts} {run:#?}");
        // If the history fits the log order, the search must also find a linearization.
        let searched = search::<KeyModel>("key 0", &operations, BUDGET);
        assert!(!expected || searched.is_none(), "seed {seed}: {searched:?}");
        *verdicts.get_mut(&expected).unwrap() += 1;
    }
    assert!(verdicts.values().all(|count| *count > 500), "{verdicts:?}");
}

/// Generates at most seven mostly concurrent operations on one key, then applies up to four corruptions, which may or
/// may not cause a violation.
fn small(seed: u64) -> GeneratedHistory {
    let mut dice = SeededRng::new(seed);
    let (clients, operations) = [(7, 1), (3, 2), (2, 3), (1, 7)][dice.below(4) as usize];
    let shape = HistoryParams {
        clients,
        operations,
        keys: 1,
        tokens: 0,
        unknown_percent: 20,
        longest: 40,
        grain: [1, 10][dice.below(2) as usize],
    };
    let mut run = GeneratedHistory::draw(&mut dice, &shape);
    for _ in 0..dice.below(5) {
        spoil(&mut run, &mut dice);
    }
    run
}

fn spoil(run: &mut GeneratedHistory, dice: &mut SeededRng) {
    let place = dice.below(run.history.operations.len() as u64) as usize;
    let operation = &mut run.history.operations[place];
    match dice.below(8) {
        0 => operation.outcome = Outcome::Unknown,
        1 => {
            let reasons = ["KEY_STATE", "NOT_FOUND", "ALREADY_EXISTS", "CIPHERTEXT_INVALID"];
            let reasons = reasons.into_iter().chain(["VERSION_STATE"]);
            let reason = reasons.collect::<Vec<_>>()[dice.below(5) as usize];
            operation.outcome = Outcome::Refused(reason.to_owned());
        }
        2 => {
            let answer = ObservedResponse {
                index: run.index,
                version: 1,
                state: ObservedKeyState::Enabled,
                ..ObservedResponse::default()
            };
            operation.outcome = Outcome::Done(answer);
        }
        3 => {
            operation.invoked = operation.invoked.saturating_sub(dice.below(60));
            operation.returned -= (operation.returned - operation.invoked) / 2;
        }
        4 => {
            operation.returned += dice.below(60);
            operation.invoked += (operation.returned - operation.invoked) / 2;
        }
        5 => {
            let order = run.orders.get_mut(&0).unwrap();
            let at = dice.below(order.len().max(1) as u64) as usize;
            if at + 1 < order.len() {
                order.swap(at, at + 1);
            } else {
                order.pop();
            }
        }
        _ => spoil_answer(operation, dice),
    }
}

fn spoil_answer(operation: &mut Operation, dice: &mut SeededRng) {
    let Outcome::Done(answer) = &mut operation.outcome else { return };
    let sign = if dice.chance(50) { 1 } else { -1 };
    match dice.below(5) {
        3 => answer.off = answer.off.set(1, dice.chance(50)),
        0 => answer.version = answer.version.saturating_add_signed(sign),
        1 => answer.revision = answer.revision.saturating_add_signed(sign.into()),
        2 => {
            let states = [
                ObservedKeyState::Enabled,
                ObservedKeyState::Disabled,
                ObservedKeyState::PendingDeletion,
            ];
            answer.state = states[dice.below(3) as usize];
        }
        _ => answer.index = answer.index.saturating_add_signed(sign.into()),
    }
}

/// Generates a history like that of a one-minute run: 10,000 operations, one in seven with unknown outcome.
fn long(dice: &mut SeededRng) -> GeneratedHistory {
    let shape = HistoryParams {
        clients: 20,
        operations: 500,
        keys: 4,
        tokens: 1,
        unknown_percent: 15,
        longest: 200_000,
        grain: 1,
    };
    GeneratedHistory::draw(dice, &shape)
}

#[test]
fn a_long_history_takes_a_few_steps_an_operation() {
    for seed in 0..3 {
        let run = long(&mut SeededRng::new(seed));
        assert_eq!(check_history(&run.history, Some(&run.orders)), [], "seed {seed}");
        for (key, operations) in by(&run.history, Action::key) {
            let steps = 10 * operations.len() as u64;
            let found = search::<KeyModel>("", &operations, steps);
            assert_eq!(found, None, "seed {seed}, key {key}");
        }
    }
}

#[test]
fn a_violation_in_a_long_history_is_decided() {
    let is_searched = |plant: &&ViolationInjector| plant.seen == ExpectedDetector::Both;
    let mut planted = 0;
    for (seed, plant) in (0..).zip(PLANTS.iter().filter(is_searched)) {
        let mut sites = (0..8).map(|attempt| {
            let mut dice = SeededRng::new(1_000 * attempt + seed);
            InjectionTarget { run: long(&mut dice), dice, key: 0 }
        });
        let Some(site) = sites.find_map(|mut site| (plant.plant)(&mut site).then_some(site)) else {
            continue;
        };
        let operations: Vec<_> = site.run.on_key(0).collect();
        let found = search::<KeyModel>("", &operations, BUDGET).map(|found| found.invariant);
        assert_eq!(found, Some(KeyModel::INVARIANT), "seed {seed}, {}", plant.name);
        planted += 1;
    }
    // Two of the injections need a key without unknown outcomes, and this history has none.
    assert_eq!(planted, PLANTS.iter().filter(is_searched).count() - 2);
}

#[test]
fn a_search_without_an_end_is_no_success() {
    let mut dice = SeededRng::new(7);
    let shape = shape(&mut dice);
    let run = GeneratedHistory::draw(&mut dice, &shape);
    let operations: Vec<_> = run.on_key(0).collect();
    let undecided = search::<KeyModel>("key 0", &operations, 10).unwrap();
    assert_eq!(undecided.invariant, UNDECIDED);
    assert_eq!(search::<KeyModel>("key 0", &operations, BUDGET), None);
}

fn text(violations: &[Violation]) -> String {
    violations.iter().map(|violation| format!("\n{violation}")).collect()
}
