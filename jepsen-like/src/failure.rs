//! Distinguishes bugs found in the product from failures of the harness itself.

use std::fmt;

/// Why a test run failed.
pub enum Failure {
    /// The product violated one of its guarantees.
    Violation(String),
    /// The test could not be carried out (a tool is missing, or a fault had no effect). This says nothing about the
    /// product, and never counts as a pass.
    Harness(String),
}

/// The result of every step of a run.
pub type Result<T> = std::result::Result<T, Failure>;

impl Failure {
    /// Creates a failure for a guarantee that the product violated.
    pub fn violation(text: impl Into<String>) -> Failure {
        Failure::Violation(text.into())
    }

    /// Creates a failure for a test that could not be carried out.
    pub fn harness(text: impl Into<String>) -> Failure {
        Failure::Harness(text.into())
    }

    /// Prefixes the failure's message with `context`.
    pub fn context(self, context: impl fmt::Display) -> Failure {
        match self {
            Failure::Violation(text) => Failure::Violation(format!("{context}: {text}")),
            Failure::Harness(text) => Failure::Harness(format!("{context}: {text}")),
        }
    }

    /// Returns whether the product, rather than the harness, is at fault.
    pub fn is_violation(&self) -> bool {
        matches!(self, Failure::Violation(_))
    }
}

/// Checks a guarantee of the product: returns a violation with the message from `what` unless `holds`.
pub fn ensure(holds: bool, what: impl FnOnce() -> String) -> Result<()> {
    if holds { Ok(()) } else { Err(Failure::Violation(what())) }
}

/// Checks a precondition of the test: returns a harness failure with the message from `what` unless `holds`.
pub fn require(holds: bool, what: impl FnOnce() -> String) -> Result<()> {
    if holds { Ok(()) } else { Err(Failure::Harness(what())) }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Violation(text) => write!(f, "VIOLATION: {text}"),
            Failure::Harness(text) => write!(f, "HARNESS: {text}"),
        }
    }
}

// Tests return a `Result`, and cargo prints its error with `Debug`.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Failure {
        Failure::Harness(format!("I/O: {error}"))
    }
}

impl From<rustix::io::Errno> for Failure {
    fn from(error: rustix::io::Errno) -> Failure {
        Failure::Harness(format!("system call: {error}"))
    }
}
