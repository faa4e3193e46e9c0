//! The size of a test run. This is the only Rust code that reads `CONCLAVE_TEST_SCALE`.

use std::ffi::OsStr;
use std::fmt;
use std::str::FromStr;

/// The environment variable that selects the scale: `ci` or `full`.
pub const SCALE_VARIABLE: &str = "CONCLAVE_TEST_SCALE";

/// Returns `ci` or `full`, depending on the scale of this run.
///
/// # Panics
///
/// If the scale is unknown. A misspelled `full` would otherwise pass with the short counts.
pub fn pick<T>(ci: T, full: T) -> T {
    Scale::from_env().unwrap_or_else(|error| panic!("{error}")).pick(ci, full)
}

/// Like [`pick`], with a smaller count for a run that sets no scale, such as a plain `cargo test`. `.ci/run` always sets one.
pub fn count<T>(unset: T, ci: T, full: T) -> T {
    if is_set() { pick(ci, full) } else { unset }
}

/// Whether this run sets a scale, so that [`count`] returns at least its count for `ci`.
pub fn is_set() -> bool {
    std::env::var_os(SCALE_VARIABLE).is_some_and(|value| !value.is_empty())
}

/// Whether this run has the full scale. Panics like [`pick`].
pub fn is_full() -> bool {
    pick(false, true)
}

/// The size of a test run: short for every change, or long for a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scale {
    /// Short runs that take minutes with a debug build on two cores.
    Ci,
    /// Long runs, at the sizes that the project's target figures require.
    Full,
}

impl Scale {
    /// Reads the scale from the environment. An unset or empty variable means `ci`, as it does for `.ci/run`.
    pub fn from_env() -> Result<Scale, String> {
        Scale::from_variable(&std::env::var_os(SCALE_VARIABLE).unwrap_or_default())
    }

    /// Returns `ci` or `full`, depending on the scale.
    pub fn pick<T>(self, ci: T, full: T) -> T {
        match self {
            Scale::Ci => ci,
            Scale::Full => full,
        }
    }

    fn from_variable(value: &OsStr) -> Result<Scale, String> {
        if value.is_empty() {
            return Ok(Scale::Ci);
        }
        value.to_string_lossy().parse().map_err(|error| format!("{SCALE_VARIABLE}: {error}"))
    }
}

impl FromStr for Scale {
    type Err = String;

    fn from_str(text: &str) -> Result<Scale, String> {
        match text {
            "ci" => Ok(Scale::Ci),
            "full" => Ok(Scale::Full),
            other => Err(format!("scale {other:?} is unknown; allowed are ci and full")),
        }
    }
}

impl fmt::Display for Scale {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.pick("ci", "full"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variable_selects_the_count_and_defaults_to_the_short_one() {
        for (value, count) in [("", 1), ("ci", 1), ("full", 100)] {
            assert_eq!(Scale::from_variable(value.as_ref()).unwrap().pick(1, 100), count);
        }
    }

    #[test]
    fn an_unknown_scale_is_rejected_with_the_allowed_values() {
        for value in ["fast", "FULL", "full "] {
            let error = Scale::from_variable(value.as_ref()).unwrap_err();
            assert!(error.starts_with(SCALE_VARIABLE) && error.ends_with("ci and full"), "{error}");
        }
    }
}
