//! Commands that change the desired membership.

pub(crate) mod add_member;
pub(crate) mod admit_member;
pub(crate) mod change_member;
pub(crate) mod invite_member;
pub(crate) mod revoke_certificate;
pub(crate) mod settle_member;
