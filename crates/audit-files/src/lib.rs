//! The formats of the files in a node's `audit/` directory, and the verification of their hash chains.
//!
//! `conclave-storage` writes these files. An auditor verifies copies of them with the client program, so this crate must not
//! depend on the storage layer or on an operating system. Start reading at [`verify()`].
//!
//! Tests: `.ci/test audit-files`, and `.ci/test storage` for files that a node has written.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

pub mod change_format;
pub mod file_names;
pub mod segment_format;
mod verify;
mod verify_changes;

pub use verify::{
    Anchor, Anchors, AuditFileSource, AuditVerifyError, AuditVerifySummary, contradiction,
    journal_anchors, verify, verify_in,
};
