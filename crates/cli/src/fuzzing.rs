//! Entry points for the fuzz targets in `crates/fuzz`. Each returns whether its input is accepted.

use std::path::Path;

/// Verifies an approval bundle against a trust file.
pub fn approval_bundle(bundle: &Path, trust: &Path) -> bool {
    crate::approvals::bundle::verify(bundle, trust).is_ok()
}

/// Verifies a bundle of erasure receipts against a trust file.
pub fn erasure_bundle(bundle: &Path, trust: &Path) -> bool {
    crate::erasure::bundle::verify(bundle, trust).is_ok()
}
