//! Tests the SDK against scripted nodes over real TLS.
#![allow(clippy::unwrap_used, clippy::panic)]

mod common;

mod failover;
mod tls;
