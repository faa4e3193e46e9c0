//! The last use of each credential. Nodes send the times with their usage reports.

use crate::codec::Encodable;
use crate::ids::PrincipalId;
use crate::limits::CERTIFICATES_PER_NAME;
use minicbor::{Decode, Encode};
use std::collections::BTreeMap;

/// A node's report that a credential has authenticated a call.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CredentialUse {
    /// The id of a token, or of another credential.
    #[n(0)]
    pub credential: String,
    /// The principal that had the credential then.
    #[n(1)]
    pub principal: PrincipalId,
    /// The time of the call, on the clock by which credentials expire.
    #[n(2)]
    pub at_ms: u64,
    /// The validity of the certificate, if the credential is a certificate name.
    #[n(3)]
    pub certificate: Option<Validity>,
}

/// The period in which a certificate is valid, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Validity {
    /// The start of the period.
    #[n(0)]
    pub since_ms: u64,
    /// The first instant at which the certificate has expired.
    #[n(1)]
    pub until_ms: u64,
}

/// The stored last use of a credential. It is deleted with the credential.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct CredentialUseRecord {
    /// The time of the latest call that any node has reported.
    #[n(0)]
    pub at_ms: u64,
    /// The most recently used certificates with this name, each with the time of its last use.
    #[n(1)]
    pub certificates: Option<BTreeMap<Validity, u64>>,
}

impl Encodable for CredentialUseRecord {}

impl CredentialUseRecord {
    /// Adds a use. Another node may already have reported a later one.
    pub(crate) fn add(&mut self, at_ms: u64, certificate: Option<Validity>) {
        self.at_ms = self.at_ms.max(at_ms);
        let Some(validity) = certificate else { return };
        let certificates = self.certificates.get_or_insert_default();
        let used_ms = certificates.entry(validity).or_default();
        *used_ms = at_ms.max(*used_ms);
        if certificates.len() > CERTIFICATES_PER_NAME {
            let oldest = certificates.iter().map(|(it, used_ms)| (*used_ms, *it)).min();
            certificates.retain(|it, _| oldest.is_none_or(|(_, oldest)| *it != oldest));
        }
    }
}
