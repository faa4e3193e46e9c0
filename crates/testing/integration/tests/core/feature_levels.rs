//! Tests of the feature levels of commands, and of the level at which the fixtures run.

use crate::core::examples;
use crate::core::script::*;
use conclave_core::feature_levels::{EXPORT_LOCKS, SUPPORTED};
use conclave_core::machine::command::{Command, CommandKind};
use conclave_core::machine::outcome::Refusal;

/// The number of commands that each released feature level knows, from level 1 on. A release appends its levels.
const RELEASED_COMMANDS: [usize; 15] =
    [35, 54, 56, 56, 58, 60, 61, 67, 69, 70, 78, 87, 88, 101, 110];

/// A released node cannot decode a command that was added later, although it supports that command's level.
#[test]
fn no_command_is_added_at_a_released_feature_level() {
    let levels: Vec<_> = examples::commands().iter().map(Command::introduced_at).collect();
    assert_eq!(levels.len(), CommandKind::ALL.len(), "each command has an example");
    assert_eq!(first_command_at_too_low_a_level(&levels), None, "it needs an unreleased level");

    let last_released = RELEASED_COMMANDS.len() as u32;
    let with_one_at = |level| first_command_at_too_low_a_level(&[&levels[..], &[level]].concat());
    assert_eq!(with_one_at(last_released), Some(levels.len()));
    assert_eq!(with_one_at(last_released + 1), None);
}

/// Takes the level of each command by its number, and returns the first number that its level does not know.
fn first_command_at_too_low_a_level(levels: &[u32]) -> Option<usize> {
    (0..levels.len()).find(|number| {
        RELEASED_COMMANDS.get(levels[*number] as usize - 1).is_some_and(|known| number >= known)
    })
}

#[test]
fn a_scripted_cluster_runs_at_the_supported_level_and_requires_signatures() {
    let mut script = ScriptedCluster::unsealed();
    assert_eq!(script.level(), SUPPORTED);
    assert_eq!(script.admin().unsigned().create_key("orders"), Err(Refusal::NotProven));
}

#[test]
fn a_scripted_cluster_refuses_a_command_above_its_level() {
    let refused = ScriptedCluster::at_level(1).admin().send(lock_export("orders"));
    assert_eq!(refused, Err(Refusal::FeatureLevel { needed: EXPORT_LOCKS, level: 1 }));
}
