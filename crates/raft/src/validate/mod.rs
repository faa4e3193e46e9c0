//! Checks on what peers send, since openraft trusts every member.

mod append_request;
#[cfg(debug_assertions)]
mod byzantine_leader;
pub(crate) mod membership_change;
pub(crate) mod peer_misbehaviour;
