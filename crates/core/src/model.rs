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

pub use access::{BindingRecord, FormerSecret, PrincipalRecord, SessionBinding, TokenRecord};
pub use instances::{
    ImportParams, InstanceClosure, InstanceRecord, KeyStateCounts, PolicySweep, Quota,
    RetrievalLimit, RingRecord,
};
pub use keys::{
    Deletion, DeletionTimerHold, KeyRecord, MaterialOrigin, RegistrationRecord, Rotation,
    UsageLimit, VersionRecord,
};
pub use machine::{
    AuditRetention, BackupSchedule, IdempotencySummary, MachineRecord, UnconfirmedClockJump,
};
pub use notices::{
    DeliveryRecord, NotificationDestination, NotifiedAlarm, NotifiedAlarms, OngoingDeliveryFailure,
    StandingAlarm, SubscriptionRecord,
};
pub use past::{EventKind, EventRecord, HistoryRecord, RecoveryProgress, Tombstone};
pub use recovery::{Recovery, RecoveryGoal};
pub use renewal::{NextEpoch, NextWrappingKey, RekeyParams, Renewal, RenewalPhase, RewrapState};
pub use seal::{CeremonyRecord, SealRecord, ShareDrillRecord};
pub(crate) use usage::HOURS;
pub use usage::{LastUse, OperationCount, UsageRecord, UsageReportId, UsageReportsRecord, hour_of};
