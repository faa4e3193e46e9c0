//! Commands that resolve an unconfirmed clock jump.

pub(crate) mod accept_time;
pub(crate) mod settle_time;
