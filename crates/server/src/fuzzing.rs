//! Entry points for the fuzz targets in `crates/fuzz`. Each returns whether its input is accepted.

use std::path::Path;

pub use crate::migrate::data::is_old_record;

/// Reads and checks a configuration file.
pub fn configuration(file: &Path) -> bool {
    crate::config::Config::load(file).map_err(|errors| errors.to_string()).is_ok()
}

/// Verifies a backup.
pub fn backup(file: &Path) -> bool {
    crate::restore::verify(file).is_ok()
}

/// Verifies an audit export or a node's audit directory.
pub fn audit(directory: &Path, anchors: Option<&Path>) -> bool {
    crate::audit::verify::check(directory, anchors).is_ok_and(|(json, _)| json["ok"] == true)
}

/// Reads a PROXY protocol header.
pub async fn proxy_header(mut bytes: &[u8]) -> bool {
    crate::listen::proxy_protocol::read_header(&mut bytes).await.is_ok()
}
