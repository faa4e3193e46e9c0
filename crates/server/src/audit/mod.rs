//! Offline verification of audit files and exports.

mod anchored_members;
mod exported_lines;
mod exported_removals;
mod lost_anchors;
mod report_verdict;
pub(crate) mod verify;
