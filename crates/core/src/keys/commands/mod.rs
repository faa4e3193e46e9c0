//! Commands on keys.

pub(crate) mod cancel_deletion;
pub(crate) mod count_uses;
pub(crate) mod create_import_params;
pub(crate) mod create_key;
pub(crate) mod delete_key;
pub(crate) mod delete_now;
pub(crate) mod disable_key;
pub(crate) mod enable_key;
pub(crate) mod purge_key;
pub(crate) mod register_resource;
pub(crate) mod reserve_uses;
pub(crate) mod restore_key;
pub(crate) mod rotate_at_limit;
pub(crate) mod rotate_key;
pub(crate) mod scheduled_rotation;
pub(crate) mod set_alias;
pub(crate) mod set_key_policy;
pub(crate) mod set_version_enabled;
pub(crate) mod take_import_params;
pub(crate) mod unregister_resource;
pub(crate) mod update_key;
pub(crate) mod use_key;
