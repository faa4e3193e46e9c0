//! Commands that advance the state machine itself.

pub(super) mod raise_feature_level;
pub(super) mod tick;
