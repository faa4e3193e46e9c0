//! Compares the state machine with an independent model of the key lifecycle. After each random command or clock step,
//! both must have the same result and key. A seed determines a whole episode.

mod compare;
mod episode;
mod model;
mod step_generator;

use conclave_core::keys::lifecycle::KeyState;
use episode::{CoverageCase, Episode};
use std::collections::{BTreeMap, BTreeSet};

/// The number of commands in an episode.
const STEPS: u64 = 500;

#[allow(clippy::disallowed_methods, reason = "tests read their scale from the environment")]
fn episodes() -> u64 {
    let scale = std::env::var("CONCLAVE_TEST_SCALE");
    if scale.as_deref() == Ok("full") { 4_000 } else { 200 }
}

#[test]
fn the_state_machine_agrees_with_the_model() {
    let mut asked = BTreeMap::<CoverageCase, u64>::new();
    for seed in 0..episodes() {
        match Episode::new(seed).run(STEPS) {
            Ok(seen) => seen.into_iter().for_each(|(what, n)| *asked.entry(what).or_default() += n),
            Err(difference) => panic!("{difference}"),
        }
    }
    let table: Vec<_> = asked.iter().map(|(what, n)| format!("{n:>7} {what:?}")).collect();
    println!("{}", table.join("\n"));
    // Check the coverage, without which the comparison would prove little.
    let of = |state: &str, name: &str| -> u64 {
        let is_it = |asked: &&CoverageCase| (asked.0, asked.1) == (state, name);
        asked.keys().filter(is_it).filter_map(|what| asked.get(what)).sum()
    };
    for state in KeyState::ALL.map(|state| state.to_string()) {
        for name in step_generator::NAMES.into_iter().filter(|name| *name != "CreateKey") {
            assert!(of(&state, name) > 50, "{name} was hardly asked of an {state} key");
        }
    }
    let came_to: BTreeSet<_> = asked.keys().map(|(_, _, what)| *what).collect();
    assert_eq!(came_to, BTreeSet::from(ANSWERS));
}

/// All possible results of a command.
const ANSWERS: [&str; 14] = [
    "done",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "KEY_STATE",
    "VERSION_STATE",
    "VERSION_LIMIT",
    "TOO_EARLY",
    "WINDOW_OVER",
    "EXPIRED",
    "RETENTION",
    "REGISTERED",
    "POLICY_INVALID",
    "INVALID_ARGUMENT",
    "NOT_DUE",
];

/// Flipping any cell of the lifecycle table must be detected, except for the cells in `out_of_reach`.
#[cfg(debug_assertions)]
#[test]
fn each_flipped_cell_of_the_table_is_noticed() {
    use conclave_core::keys::lifecycle::mutants::{LifecycleTableCell, with_flipped};
    use conclave_core::keys::lifecycle::{KeyAction, KeyTimer};

    let actions = KeyState::ALL.into_iter().flat_map(|state| {
        KeyAction::ALL.into_iter().map(move |action| LifecycleTableCell::Action(state, action))
    });
    let timers = [
        LifecycleTableCell::Timer(KeyState::Enabled, KeyTimer::ExpiryReached),
        LifecycleTableCell::Timer(KeyState::PendingDeletion, KeyTimer::GraceOver),
        LifecycleTableCell::Timer(KeyState::Destroyed, KeyTimer::RestoreWindowOver),
        LifecycleTableCell::Timer(KeyState::Destroyed, KeyTimer::AutoPurge),
    ];
    let is_full = std::env::var("CONCLAVE_TEST_SCALE").is_ok_and(|scale| scale == "full");
    let mut missed = Vec::new();
    for cell in actions.chain(timers) {
        // An exempt cell uses up all its episodes, only to show that the exemption is still needed.
        let episodes = if is_full || !out_of_reach().contains(&cell) { MUTANT_EPISODES } else { 2 };
        let noticed = (0..episodes)
            .find_map(|seed| with_flipped(cell, || Episode::new(seed).run(STEPS)).err());
        match noticed {
            Some(difference) => println!("{cell:?}: {}", difference.what),
            None => missed.push(cell),
        }
    }
    assert_eq!(missed, out_of_reach());
}

/// Episodes that are tried for one mutant before it counts as missed.
#[cfg(debug_assertions)]
const MUTANT_EPISODES: u64 = 30;

/// Returns the table cells that no command in an episode can observe. The golden file covers them.
#[cfg(debug_assertions)]
fn out_of_reach() -> Vec<conclave_core::keys::lifecycle::mutants::LifecycleTableCell> {
    use conclave_core::keys::lifecycle::KeyAction;
    use conclave_core::keys::lifecycle::mutants::LifecycleTableCell;

    let mut cells = Vec::new();
    for state in KeyState::ALL {
        // A move is part of an update, and in these states the update is refused first.
        if matches!(state, KeyState::PendingDeletion | KeyState::Destroyed) {
            cells.push(LifecycleTableCell::Action(state, KeyAction::Move));
        }
        // No command reads a key, and reads are authorized by roles alone.
        cells.push(LifecycleTableCell::Action(state, KeyAction::Read));
        // The model has only decryption, which the same states allow.
        cells.push(LifecycleTableCell::Action(state, KeyAction::Rewrap));
        cells.push(LifecycleTableCell::Action(state, KeyAction::Export));
        // The model has no signing keys.
        cells.extend(
            [KeyAction::Sign, KeyAction::Verify].map(|it| LifecycleTableCell::Action(state, it)),
        );
    }
    cells
}
