//! End-to-end tests: they start the built binary by its path and never link the server.
#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]

mod common;
#[allow(dead_code, reason = "these tests generate no folder of pages")]
#[path = "../crates/testing/testkit/src/generated_pages.rs"]
mod generated_pages;
mod https;
mod unauthenticated_clients;

mod ceremonies;
mod cluster;
mod compatibility;
mod faults;
mod inputs;
mod limits;
mod platforms;
mod service;
