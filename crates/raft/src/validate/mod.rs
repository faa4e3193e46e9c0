//! Checks on what peers send, since openraft trusts every member.

mod append_request;
pub(crate) mod membership_change;
pub(crate) mod peer_misbehaviour;
pub(crate) mod snapshot;
