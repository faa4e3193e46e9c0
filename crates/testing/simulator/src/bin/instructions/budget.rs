//! The instruction budget: the recorded cost of each benchmark case, and the toolchain that measured it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use conclave_simulator::measure::CASES;
use serde::Deserialize;

/// Path of the budget file in the source tree.
pub(super) const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/instructions.toml");

/// Version of the compiler that built this program.
pub(super) const RUSTC: &str = env!("CONCLAVE_RUSTC");

/// The command that regenerates the budget. Run it from the repository root, on a build made as in CI.
pub(super) const RECORD: &str = "target/release/instructions --record";

const HEAD: &str = "\
# Instructions of one operation of the hot path, as callgrind counts them; .ci/run instructions builds
# the program and compares. docs/development/testing.md#instruction-budget says what the counts hold for.
# Written by: target/release/instructions --record
";

/// The recorded instruction and allocation counts of all benchmark cases.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct InstructionBudget {
    /// Allowed deviation from the recorded instruction count, in either direction.
    pub(super) tolerance_percent: u32,
    /// Version of the compiler with which the budget was recorded.
    rustc: String,
    /// Version of valgrind with which the budget was recorded.
    valgrind: String,
    cases: BTreeMap<String, OperationCost>,
}

/// The cost of one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OperationCost {
    /// Instructions, without those of the C library's allocator.
    pub(super) instructions: u64,
    /// Number of heap allocations.
    pub(super) allocations: u64,
}

impl InstructionBudget {
    /// Reads and parses the budget file.
    pub(super) fn read(file: &Path) -> Result<InstructionBudget, String> {
        let text = std::fs::read_to_string(file).map_err(|error| error.to_string());
        let budget = text.and_then(|text| InstructionBudget::parse(&text));
        budget.map_err(|error| format!("{}: {error}", file.display()))
    }

    fn parse(text: &str) -> Result<InstructionBudget, String> {
        toml::from_str(text).map_err(|error| error.to_string())
    }

    /// Writes the budget to `file` as TOML.
    pub(super) fn write(&self, file: &Path) -> Result<(), String> {
        std::fs::write(file, self.text()).map_err(|error| format!("{}: {error}", file.display()))
    }

    fn text(&self) -> String {
        let InstructionBudget { tolerance_percent, rustc, valgrind, cases } = self;
        let mut text = format!(
            "{HEAD}tolerance_percent = {tolerance_percent}\nrustc = \"{rustc}\"\nvalgrind = \
             \"{valgrind}\"\n\n[cases]\n"
        );
        for case in CASES {
            if let Some(OperationCost { instructions, allocations }) = cases.get(case) {
                writeln!(
                    text,
                    "\"{case}\" = {{ instructions = {instructions}, allocations = {allocations} }}"
                )
                .expect("a string takes everything");
            }
        }
        text
    }

    /// Clears all counts and updates the tool versions for a new recording. Keeps the tolerance.
    pub(super) fn reset_for_recording(&mut self, valgrind: String) {
        let rustc = RUSTC.to_owned();
        let tolerance_percent = self.tolerance_percent;
        *self = InstructionBudget { tolerance_percent, rustc, valgrind, cases: BTreeMap::new() };
    }

    pub(super) fn set(&mut self, case: &str, count: OperationCost) {
        self.cases.insert(case.to_owned(), count);
    }

    /// Returns the recorded cost of a case, or `None` if the case has no budget.
    pub(super) fn of(&self, case: &str) -> Option<OperationCost> {
        self.cases.get(case).copied()
    }

    /// Fails if the budget was recorded with another compiler, whose counts would not be comparable.
    pub(super) fn check_compiler(&self, built_with: &str) -> Result<(), String> {
        if self.rustc == built_with {
            return Ok(());
        }
        Err(format!(
            "the budget was written with {}, this program was built with {built_with}; build it with \
             the compiler of the budget, or, if that is left for good, write the budget anew before \
             anything else changes: {RECORD}",
            self.rustc
        ))
    }

    /// Returns advice to print when a count deviates from the budget.
    pub(super) fn mismatch_advice(&self, valgrind: &str) -> String {
        let mut text = format!(
            "If that is meant, write the budget anew and say why in the commit: {RECORD}\nTo see where \
             the instructions are: docs/development/testing.md#instruction-budget."
        );
        if self.valgrind != valgrind {
            let _ = write!(
                text,
                "\nThe budget was counted by {}, this was {valgrind}: that may be the reason.",
                self.valgrind
            );
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_round_trips_through_its_file() {
        let mut budget = InstructionBudget {
            tolerance_percent: 3,
            rustc: "rustc 1.0".to_owned(),
            valgrind: "valgrind-3".to_owned(),
            cases: BTreeMap::new(),
        };
        for (case, instructions) in CASES.into_iter().zip(1..) {
            budget.set(case, OperationCost { instructions, allocations: 100 - instructions });
        }
        assert_eq!(InstructionBudget::parse(&budget.text()), Ok(budget));
    }

    /// The checked-in budget has an entry for every benchmark case, and no others.
    #[test]
    fn the_budget_of_the_tree_has_every_case() {
        let budget = InstructionBudget::read(Path::new(FILE)).unwrap();
        let written: Vec<_> = budget.cases.keys().map(String::as_str).collect();
        let mut cases = CASES.to_vec();
        cases.sort_unstable();
        assert_eq!(written, cases);
    }

    #[test]
    fn another_compiler_is_refused_with_what_to_do() {
        let budget = InstructionBudget::read(Path::new(FILE)).unwrap();
        assert_eq!(budget.check_compiler(&budget.rustc), Ok(()));
        let refused = budget.check_compiler("rustc 0.1").unwrap_err();
        assert!(refused.contains("rustc 0.1") && refused.contains(RECORD), "{refused}");
    }
}
