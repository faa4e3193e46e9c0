//! Tests the SDK against scripted nodes over real TLS.

mod common;

mod failover;
mod tls;
