//! Reads PEM files.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use conclave_formats::text::{InputError, InputText};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::config::ConfigErrors;

/// The group and other permission bits of a file mode.
const OTHERS: u32 = 0o077;
/// The environment variable that names the directory of systemd's service credentials.
const CREDENTIALS: &str = "CREDENTIALS_DIRECTORY";
/// systemd grants the service's user access to a credential with an ACL, which appears as this group-read bit although
/// no group has access.
const ACCESS_LIST: u32 = 0o040;

/// Reads all certificates from a PEM file, in order. Fails if there are none.
pub fn certificates(
    field: &str,
    path: &Path,
) -> Result<Vec<CertificateDer<'static>>, ConfigErrors> {
    let chain = read(field, path)?.certificates().map_err(|error| not_pem(field, path, &error))?;
    Ok(chain.into_iter().map(CertificateDer::from).collect())
}

/// Reads the trusted CA certificates from a PEM file.
pub fn roots(path: &Path) -> Result<RootCertStore, ConfigErrors> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates("tls.ca", path)? {
        let damaged = InputError::Damaged { what: "certificate" };
        roots.add(certificate).map_err(|_| not_pem("tls.ca", path, &damaged))?;
    }
    Ok(roots)
}

/// Reads the private key. Fails if the file is accessible to anyone but its owner.
pub fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, ConfigErrors> {
    const FIELD: &str = "tls.key";
    let pem = read(FIELD, path)?;
    let mode = std::fs::metadata(path).map_err(|error| unreadable(FIELD, path, &error))?.mode();
    if mode & others(path) != 0 {
        return Err(ConfigErrors::one(
            format!(
                "{FIELD}: {}: mode {:04o} gives other users access; allowed: 0600",
                path.display(),
                mode & 0o7777
            ),
            format!("chmod 600 '{}'", path.display()),
        ));
    }
    let der = pem.private_key().map_err(|error| not_pem(FIELD, path, &error))?;
    let key = PrivateKeyDer::try_from(&der[..]).map(|key| key.clone_key());
    key.map_err(|_| not_pem(FIELD, path, &InputError::Damaged { what: "private key" }))
}

/// The permission bits that a private key must not have.
fn others(path: &Path) -> u32 {
    let credentials = std::env::var_os(CREDENTIALS);
    let is_credential = credentials.is_some_and(|directory| path.starts_with(directory));
    if is_credential { OTHERS & !ACCESS_LIST } else { OTHERS }
}

fn read(field: &str, path: &Path) -> Result<InputText, ConfigErrors> {
    InputText::read(path).map_err(|error| unreadable(field, path, &error))
}

fn unreadable(field: &str, path: &Path, error: &dyn std::fmt::Display) -> ConfigErrors {
    ConfigErrors::one(
        format!("{field}: {}: the file cannot be read: {error}", path.display()),
        format!("correct {field} or the permissions; `conclave pki issue` creates the files"),
    )
}

fn not_pem(field: &str, path: &Path, problem: &InputError) -> ConfigErrors {
    let allowed = if field == "tls.key" { "one private key" } else { "certificates" };
    ConfigErrors::one(
        format!("{field}: {}: {problem}; allowed: {allowed} in PEM", path.display()),
        format!("correct {field}; `conclave pki issue` creates the files"),
    )
}
