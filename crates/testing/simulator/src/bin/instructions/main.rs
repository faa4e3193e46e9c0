//! Counts the instructions on the hot path and compares them with the recorded budget.

#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]

// With `required-features` instead, `cargo test --workspace` would skip the tests of these modules.
#[cfg(any(debug_assertions, feature = "measure"))]
mod allocator;
#[cfg(any(debug_assertions, feature = "measure"))]
mod budget;
#[cfg(any(debug_assertions, feature = "measure"))]
mod callgrind;
#[cfg(any(debug_assertions, feature = "measure"))]
mod case_runner;
#[cfg(any(debug_assertions, feature = "measure"))]
mod command_line;
#[cfg(any(debug_assertions, feature = "measure"))]
mod comparison;

#[cfg(any(debug_assertions, feature = "measure"))]
fn main() -> std::process::ExitCode {
    command_line::main()
}

#[cfg(not(any(debug_assertions, feature = "measure")))]
fn main() -> std::process::ExitCode {
    eprintln!("instructions: build this program with `--features measure`");
    std::process::ExitCode::from(2)
}
