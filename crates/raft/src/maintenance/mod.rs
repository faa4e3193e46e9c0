//! The periodic background tasks of a running member.

pub(crate) mod disk_health;
mod feature_level;
pub(crate) mod supervisor;
pub(crate) mod timer_ticks;
