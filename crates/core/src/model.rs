//! The record types stored in the tables of the replicated state.

mod access;
mod instances;
mod keys;
mod machine;
mod notices;
mod past;
mod recovery;
mod renewal;
mod seal;
mod usage;

pub use access::{BindingRecord, FormerSecret, PrincipalRecord, Session, TokenRecord};
pub use instances::{
    Closing, Counts, ImportParams, InstanceRecord, PolicySweep, Quota, Retrievals, RingRecord,
};
pub use keys::{
    Deletion, Hold, KeyRecord, Origin, RegistrationRecord, Rotation, UsageLimit, VersionRecord,
};
pub use machine::{BackupSchedule, HeldTime, KeptAudit, MachineRecord, MemoryRecord};
pub use notices::{
    DeliveryRecord, Destination, Failing, StandingAlarm, SubscriptionRecord, ToldAlarm, ToldAlarms,
};
pub use past::{EventKind, EventRecord, HistoryRecord, RecoveryNews, Tombstone};
pub use recovery::{Recovery, RecoveryGoal};
pub use renewal::{NewShares, NextEpoch, NextWrappingKey, Renewal, Rewrap, Stage};
pub use seal::{CeremonyRecord, Drills, SealRecord};
pub(crate) use usage::HOURS;
pub use usage::{LastUse, Report, ReportsRecord, UsageRecord, Used, hour_of};
