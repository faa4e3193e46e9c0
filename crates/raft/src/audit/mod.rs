//! Copies the control-plane audit log into files, and anchors those files in the state.

pub(crate) mod anchors;
pub(crate) mod control_plane_files;
