//! Tests the SDK against scripted nodes over real TLS.

mod common;

mod debug_output;
mod failover;
mod tls;
