//! Entry points for the fuzz targets in `crates/testing/fuzz`. Each returns whether its input is accepted.

use std::path::Path;

/// Verifies an approval bundle against a trust file.
pub fn approval_bundle(bundle: &Path, trust: &Path) -> bool {
    crate::approvals::bundle::verify(bundle, trust).is_ok()
}

/// Verifies a bundle of erasure receipts against a trust file.
pub fn erasure_bundle(bundle: &Path, trust: &Path) -> bool {
    crate::erasure::bundle::verify(bundle, trust).is_ok()
}

/// Reads a file as an approver's public or private key, or as import parameters.
pub async fn key_file(file: &Path) -> bool {
    use crate::access::ed25519_key_file::{private_key, public_key};
    public_key(file).is_ok()
        | private_key(crate::io::key_file::KeyFile::new(file, None)).await.is_ok()
        | crate::keys::import_export::read_params(file).is_ok()
}

/// Reads a cluster file, and renders its plan and each node's configuration.
pub fn cluster_file(path: &Path) -> bool {
    crate::setup::file::ClusterFile::read(path).is_ok_and(|file| {
        !crate::setup::summary::text(&file.plan).is_empty()
            && file.hosts.iter().all(|host| !file.node_config(host).to_string().is_empty())
    })
}

/// Parses a bundle of `setup install`.
pub fn host_bundle(bytes: &[u8]) -> bool {
    let text = conclave_formats::text::InputText::decode(bytes);
    crate::setup::host_bundle::HostBundle::parse(Path::new("bundle"), &text).is_ok()
}
