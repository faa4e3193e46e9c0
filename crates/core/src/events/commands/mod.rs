//! Commands on subscriptions and notification delivery.

pub(crate) mod add_subscription;
pub(crate) mod note_deliveries;
pub(crate) mod remove_subscription;
pub(crate) mod set_mail;
pub(crate) mod tell_alarms;
