//! Status reports of this member and its peers.

pub(crate) mod clock_poll;
