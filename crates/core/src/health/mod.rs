//! What a node reports about its own condition.

pub mod alarms;
