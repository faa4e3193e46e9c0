//! Creates and loads the certificate authority (CA) of a cluster.

use std::path::Path;
use std::time::Duration;

use conclave_client::{Error, Reason};
use conclave_formats::names;
use conclave_formats::text::InputText;
use jiff::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};
use x509_parser::extensions::GeneralName;
use zeroize::Zeroizing;

use super::{CertFiles, internal, write_pair};
use crate::error::CliError;
use crate::io::key_file::KeyFile;

/// Validity of a certificate authority, in days.
const CA_DAYS: u32 = 3650;
pub(super) const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// A certificate's validity starts this long before its creation, so that machines with slow clocks accept it.
pub(super) const BACKDATING: Duration = DAY;

/// Creates the CA of the cluster named `cluster` as `ca.pem` and `ca.key` in `dir`. Creates `dir` with mode 0700 if
/// necessary.
///
/// # Errors
/// `INVALID_ARGUMENT` for an invalid cluster name or if one of the files exists; `LOCAL_FILE` if the files cannot be
/// written.
pub fn init(dir: &Path, cluster: &str) -> Result<CertFiles, Error> {
    names::cluster_name(cluster).map_err(|error| {
        Error::new(Reason::InvalidArgument, error.to_string(), "choose another name")
    })?;
    let mut params = params(cluster, &format!("{}{cluster}", names::CA_NAME_PREFIX), CA_DAYS)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.subject_alt_names = vec![uri(&ca_uri(cluster))?];
    let key = new_key()?;
    let cert = params.self_signed(&key).map_err(|error| internal(&error))?;
    write_pair(dir, "ca", &cert.pem(), &pem_of(&key))
}

/// A cluster's CA, loaded from `ca.pem` and `ca.key`.
pub(super) struct ClusterCa {
    pub(super) cluster: String,
    pub(super) issuer: Issuer<'static, KeyPair>,
    /// Expiry time of the CA certificate, in seconds since the Unix epoch.
    ends_s: i64,
}

impl ClusterCa {
    /// Reads `ca.pem` and `ca.key` in `dir`. `unlocked` is the result of [`unlock_key`].
    pub(super) fn read(dir: &Path, unlocked: Option<Zeroizing<Vec<u8>>>) -> Result<Self, Error> {
        let cert_path = dir.join("ca.pem");
        let der = read(&cert_path)?.certificates();
        let der = der.map_err(|error| unusable(&cert_path, &error.to_string()))?.swap_remove(0);
        let unusable =
            || unusable(&cert_path, "it is not the CA certificate of a Conclave cluster");
        let (_, parsed) = x509_parser::parse_x509_certificate(&der).map_err(|_| unusable())?;
        let cluster = parsed
            .subject_alternative_name()
            .ok()
            .flatten()
            .and_then(|san| san.value.general_names.iter().find_map(cluster_of))
            .ok_or_else(unusable)?;
        let ends_s = parsed.validity().not_after.timestamp();
        let key_path = dir.join("ca.key");
        let key = match unlocked {
            Some(der) => der,
            None => KeyFile::new(&key_path, None)
                .key_pair_without_prompt()
                .map_err(|failure| failure.error().clone())?,
        };
        let key = KeyPair::try_from(&key[..]).map_err(|_| {
            self::unusable(&key_path, "the key is damaged, or cannot sign certificates")
        })?;
        if parsed.public_key().subject_public_key.data.as_ref() != key.public_key_raw() {
            return Err(self::unusable(&key_path, "the key does not match ca.pem"));
        }
        let der = der.clone().into();
        let issuer = Issuer::from_ca_cert_der(&der, key).map_err(|error| internal(&error))?;
        Ok(Self { cluster, issuer, ends_s })
    }

    /// Returns the whole days until the CA expires.
    pub(super) fn left_days(&self) -> u64 {
        (self.ends_s - Timestamp::now().as_second()).max(0).unsigned_abs() / DAY.as_secs()
    }
}

/// Decrypts `ca.key` in `dir`, if it has a passphrase. [`ClusterCa::read`] reports any other problem with the file.
pub(super) async fn unlock_key(
    dir: &Path,
    passphrase_file: Option<&Path>,
) -> Result<Option<Zeroizing<Vec<u8>>>, CliError> {
    let path = dir.join("ca.key");
    let file = KeyFile::new(&path, passphrase_file);
    match file.find_key_pair() {
        Ok(conclave_key_file::KeyPair::Encrypted(key)) => {
            Ok(Some(file.unlock(key).await?.parsed.pkcs8()))
        }
        _ => Ok(None),
    }
}

/// Returns the parameters common to all certificates.
pub(super) fn params(cluster: &str, name: &str, days: u32) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, cluster);
    params.distinguished_name.push(DnType::CommonName, name);
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    let now = Duration::try_from(Timestamp::now().as_duration()).map_err(|_| {
        Error::new(
            Reason::InvalidArgument,
            "the system clock is set before 1970",
            "correct the clock",
        )
    })?;
    params.not_before = epoch + now.saturating_sub(BACKDATING);
    params.not_after = epoch + now + DAY * days;
    Ok(params)
}

pub(super) fn new_key() -> Result<KeyPair, Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(|error| internal(&error))
}

pub(super) fn pem_of(key: &KeyPair) -> Zeroizing<String> {
    Zeroizing::new(key.serialize_pem())
}

pub(super) fn uri(text: &str) -> Result<SanType, Error> {
    Ok(SanType::URI(text.try_into().map_err(|error| internal(&error))?))
}

fn ca_uri(cluster: &str) -> String {
    format!("conclave://{cluster}/ca")
}

fn cluster_of(name: &GeneralName<'_>) -> Option<String> {
    let GeneralName::URI(uri) = name else { return None };
    let cluster = uri.strip_prefix("conclave://")?.strip_suffix("/ca")?;
    names::cluster_name(cluster).ok()?;
    Some(cluster.to_owned())
}

fn read(path: &Path) -> Result<InputText, Error> {
    InputText::read(path).map_err(|error| {
        Error::new(
            Reason::LocalFile,
            format!("{} cannot be read: {error}", path.display()),
            "create a CA first: conclave pki init",
        )
    })
}

fn unusable(path: &Path, why: &str) -> Error {
    Error::new(
        Reason::InvalidArgument,
        format!("{} is not usable: {why}", path.display()),
        "set --dir to the directory created by `conclave pki init`",
    )
}
