//! The certificate chain of a key version. It has a record of its own, because uses and listings read version records.

use crate::codec::Encodable;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

/// A chain that a node has checked against the public key of a version.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CertificateChain {
    /// The version's own certificate and then those of its issuers, in DER.
    #[n(0)]
    pub certificates: Vec<ByteVec>,
    /// The validity period of the first certificate.
    #[n(1)]
    pub validity: Validity,
}

impl Encodable for CertificateChain {}

impl CertificateChain {
    /// Returns the SHA-256 fingerprint of the version's own certificate, in hex.
    pub(crate) fn fingerprint(&self) -> String {
        let hash = self.certificates.first().map(|it| super::use_purpose::sha256(it));
        crate::codec::hex(&hash.unwrap_or_default())
    }
}

/// The validity period of a certificate, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Validity {
    /// Its start.
    #[n(0)]
    pub not_before_ms: u64,
    /// Its end.
    #[n(1)]
    pub not_after_ms: u64,
}
