//! Approval requests as API messages and in words, for handlers and notifications.

mod command_description;
pub mod render;
