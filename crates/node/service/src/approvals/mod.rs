//! Approval requests as API messages and in words, for handlers and notifications.

pub mod access_context;
pub mod bulk_runner;
pub(crate) mod command_description;
pub(crate) mod confirmation;
pub mod custodian_review;
mod effects;
pub mod local_encryption;
mod lockout;
pub mod manifest;
pub(crate) mod preview;
pub mod render;
