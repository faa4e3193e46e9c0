//! Availability scenarios: a failed leader is replaced quickly, and a healthy one is not replaced at all.

use std::time::Duration;

pub mod disks;
pub mod failover;
pub mod node_down;
pub mod stable_leader;

/// Timeout for waits whose duration is not under test.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
