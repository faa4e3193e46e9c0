//! Searches for a way in which one person, or one team, breaks the rules of `dual-control`, starting from the example cluster file.

mod rules;
mod team;
mod world;

use conclave_core::access::roles::Role;
use conclave_core::feature_levels::{BASELINE, SUPPORTED};
use conclave_testkit::SeededRng;
use conclave_testkit::scale;
use std::collections::BTreeSet;
use world::{Setup, World};

const ON_CALL: &[Role] = &[Role::Administrator];
const APPROVER: &[Role] = &[Role::Administrator, Role::KeyAdmin];

/// Tries every sequence of up to `depth` moves. Returns the number of distinct states, and each sequence that breaks a rule.
fn search(setup: Setup, depth: usize) -> (usize, Vec<String>) {
    let start = World::new(setup);
    let mut seen = BTreeSet::from([start.fingerprint()]);
    let mut broken: Vec<String> = rules::check(&start, &start).err().into_iter().collect();

    // Only the moves are kept, because the states of one level would not fit into memory.
    let mut level = vec![Vec::new()];
    for _ in 0..depth {
        let mut next = Vec::new();
        for path in level {
            let mut world = start.clone();
            path.iter().for_each(|step| assert!(world.make(step)));

            for step in world.moves() {
                let mut after = world.clone();
                if after.make(&step) && seen.insert(after.fingerprint()) {
                    let path = [&path[..], &[step]].concat();
                    match rules::check(&start, &after) {
                        Ok(()) => next.push(path),
                        Err(rule) => broken.push(format!("{rule}, after {path:?}")),
                    }
                }
            }
        }
        level = next;
    }
    (seen.len(), broken)
}

fn setups() -> [Setup; 4] {
    let signed = |roles| Setup { level: SUPPORTED, signed: true, roles, copies_token: true };
    // Without signatures, a copy of an approver's token is a vote.
    let unsigned = Setup { signed: false, copies_token: false, ..signed(APPROVER) };
    [signed(APPROVER), signed(ON_CALL), signed(&Role::ALL), unsigned]
}

#[test]
fn no_short_sequence_breaks_a_rule() {
    // The third move takes about twenty minutes, so only the example's own setup gets it.
    let depths = [scale::pick(2, 3), 2, 2, 2];
    for (setup, depth) in setups().into_iter().zip(depths).take(scale::pick(1, 4)) {
        let (states, broken) = search(setup, depth);
        println!("{setup:?}: {states} states up to depth {depth}");
        assert!(states > 100, "{states}");
        assert_eq!(broken.first(), None, "{setup:?}");
    }
}

#[test]
fn no_long_random_sequence_breaks_a_rule() {
    for setup in setups() {
        let start = World::new(setup);
        for seed in 0..scale::pick(3, 100) {
            let (mut rng, mut world, mut path) = (SeededRng::new(seed), start.clone(), Vec::new());
            for _ in 0..100 {
                let step = rng.pick(&world.moves()).clone();
                if world.make(&step) {
                    path.push(step);
                    assert_eq!(
                        rules::check(&start, &world),
                        Ok(()),
                        "{setup:?}, seed {seed}: {path:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn the_search_finds_the_faults_of_release_0_3_0() {
    let broken =
        |roles| search(Setup { level: BASELINE, signed: false, roles, copies_token: false }, 2).1;
    let has = |found: &[String], words: &[&str]| {
        found.iter().any(|it| words.iter().all(|word| it.contains(word)))
    };

    let on_call = broken(ON_CALL);
    assert!(has(&on_call, &["cannot suspend", "unbind Administrator"]), "{on_call:#?}");

    let approver = broken(&[Role::Administrator, Role::Manager]);
    assert!(has(&approver, &["exported", "application's token"]), "{approver:#?}");
    assert!(has(&approver, &["policy has changed", "bob's certificate"]), "{approver:#?}");
}
