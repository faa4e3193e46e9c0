//! Entry points for the fuzz targets in `crates/testing/fuzz`. Each returns whether its input is accepted.

use std::path::Path;

/// Verifies an approval bundle against a trust file.
pub fn approval_bundle(bundle: &Path, trust: &Path) -> bool {
    crate::approvals::bundle::verify(bundle, trust).is_ok()
}

/// Verifies an audit export or a node's audit directory.
pub fn audit(directory: &Path, anchors: Option<&Path>) -> bool {
    crate::audit::verify::check(directory, anchors, false, None)
        .is_ok_and(|(json, _)| json["ok"] == true)
}

/// Verifies a bundle of erasure receipts against a trust file.
pub fn erasure_bundle(bundle: &Path, trust: &Path) -> bool {
    crate::erasure::bundle::verify(bundle, trust).is_ok()
}

/// Reads a file as an approver's public or private key, or as import parameters.
pub async fn key_file(file: &Path) -> bool {
    crate::access::signing_key_file::public_key(file).is_ok()
        | crate::approvals::sign::Signer::read(crate::io::key_file::KeyFile::new(file, None))
            .await
            .is_ok()
        | crate::keys::import_export::read_params(file).is_ok()
}

/// Parses the file of `--identity`, without a prompt or a plugin.
pub fn age_identity(bytes: &[u8]) -> bool {
    crate::io::age_identity_file::parse(bytes).is_some()
}

/// Reads a cluster file, and renders its plan and each node's configuration.
pub fn cluster_file(path: &Path) -> bool {
    crate::setup::file::ClusterFile::read(path).is_ok_and(|file| {
        !crate::setup::summary::text(&file.plan).is_empty()
            && file.hosts.iter().all(|host| !file.node_config(host).to_string().is_empty())
    })
}

/// Reads a manifest, and hashes it.
pub fn manifest(path: &Path) -> bool {
    crate::manifest::ManifestFiles::read_for(path, None).map(|files| files.digest()).is_ok()
}

/// Parses a bundle of `setup install`.
pub fn host_bundle(bytes: &[u8]) -> bool {
    let text = conclave_formats::text::InputText::decode(bytes);
    crate::setup::host_bundle::HostBundle::parse(Path::new("bundle"), &text).is_ok()
}

/// Reads the bytes as each input of `login`: its arguments, a profile, and what nodes, providers and browsers send.
pub fn login_input(bytes: &[u8]) -> bool {
    use crate::login::cluster::{offered_cas, parse_settings};
    use conclave_outbound::openid::{DeviceFlow, DiscoveryDocument, IdToken};

    let text = String::from_utf8_lossy(bytes);
    let name = crate::profiles::parse_name(&text);
    assert!(name.iter().all(|name| Path::new(name).file_name() == Some(name.as_ref())));

    crate::setup::ca_fingerprints::parse(&text).is_ok()
        | crate::profiles::ProfileRecord::parse(bytes).is_some()
        | parse_settings(bytes).is_some_and(|settings| !offered_cas(&settings).is_empty())
        | serde_json::from_slice::<DiscoveryDocument>(bytes).is_ok()
        | serde_json::from_slice(bytes).is_ok_and(|body| DeviceFlow::parse(&body).is_some())
        | IdToken::parse(&text).is_some()
        | crate::login::redirect::Redirect::parse(&text).is_some()
}
