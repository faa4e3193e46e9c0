//! The tests of the simulator, in one executable: each one more would be compiled and linked on its own.

#![allow(clippy::unwrap_used, clippy::panic)]

mod maintenance;
mod measure;
mod program;
mod races;
