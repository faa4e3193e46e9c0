//! Commands on instances and key rings.

pub(crate) mod close_instance;
pub(crate) mod create_instance;
pub(crate) mod create_ring;
pub(crate) mod delete_instance;
pub(crate) mod delete_ring;
pub(crate) mod reopen_instance;
pub(crate) mod set_deletion_floor;
pub(crate) mod set_instance_policy;
pub(crate) mod set_quota;
