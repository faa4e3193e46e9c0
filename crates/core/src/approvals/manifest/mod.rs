//! Manifests: many changes with one approval request, of which all or none take effect.
//!
//! A node turns a manifest into ordinary commands, its *parts*. Each part is judged, checked and audited as it would be alone.
//! Changes of approval policies come last and are left out while the parts are judged, so the policies from before count.
//!
//! The parts run with the rights of the requester. Those of a *proposal* run with the rights of its approvers instead.

// Layer: records
pub mod model;

// Layer: rules
mod basis;
mod draft;
pub(crate) mod judge;
pub(crate) mod makers;
pub mod marks;
pub(crate) mod request;
mod review;

pub use draft::Draft;
pub use review::{ChangeKind, ReviewedPart, review};
