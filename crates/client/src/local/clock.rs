//! The clock by which cached keys expire.

use rustix::time::{ClockId, clock_gettime};

/// Reads a monotonic clock that, unlike `Instant`, also runs while the machine is suspended.
pub(super) fn now_ms() -> u64 {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    let now = clock_gettime(ClockId::Boottime);
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec.unsigned_abs() * 1_000 + now.tv_nsec as u64 / 1_000_000
}
