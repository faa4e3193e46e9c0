//! The CAs that the operating system trusts. `SSL_CERT_FILE` replaces them on every system.

use rustls_pki_types::CertificateDer;
use std::io;

/// Reads the certificates, and so may block.
///
/// # Errors
/// None of them can be read.
#[cfg(not(target_os = "macos"))]
pub fn load() -> io::Result<Vec<CertificateDer<'static>>> {
    let mut found = rustls_native_certs::load_native_certs();
    match found.errors.pop() {
        Some(error) if found.certs.is_empty() => Err(io::Error::other(error)),
        _ => Ok(found.certs),
    }
}

/// Reads the bundle that macOS ships, because only Apple's frameworks can read the keychain.
///
/// # Errors
/// The file is unreadable or not PEM.
#[cfg(target_os = "macos")]
pub fn load() -> io::Result<Vec<CertificateDer<'static>>> {
    use rustls_pki_types::pem::PemObject;

    let chosen = std::env::var_os("SSL_CERT_FILE").filter(|path| !path.is_empty());
    let bundle = std::fs::read(chosen.unwrap_or_else(|| "/etc/ssl/cert.pem".into()))?;
    CertificateDer::pem_slice_iter(&bundle).map(|found| found.map_err(io::Error::other)).collect()
}
