//! Commands of the ceremonies: init, unseal, rekey, drill and recovery.

pub(crate) mod advance_renewal;
pub(crate) mod complete_recovery;
pub(crate) mod complete_unseal;
pub(crate) mod end_renewal;
pub(crate) mod initialize_seal;
pub(crate) mod prove_share;
pub(crate) mod readmit_member;
pub(crate) mod record_share;
pub(crate) mod seal;
pub(crate) mod stage_renewal;
pub(crate) mod start_renewal;
pub(crate) mod stop_recovery;
