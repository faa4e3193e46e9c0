//! What a node reports about its own condition.

pub mod alarms;
pub mod deadline_audience;
pub mod deadlines;
