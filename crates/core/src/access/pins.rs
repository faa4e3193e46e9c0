//! What an enrollment records about a pinned certificate, so that the cluster can announce its renewal even if the client
//! never connects. None of it decides whether the certificate is accepted.

use conclave_formats::values::warning_period::warning_start_ms;
use minicbor::{Decode, Encode};

use super::credentials::pin_id;
use super::last_use::Validity;
use super::model::PrincipalRecord;

crate::named_enum::named_enum! {
    /// Who has made a pinned certificate and its key.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
    #[cbor(index_only)]
    pub enum CertificateOrigin;
    /// The name in the API and in audit records.
    pub const fn as_str;

    /// The client has brought its own certificate.
    #[n(0)]
    Client => "client",
    /// The enrollment has generated the key, and signed the certificate with it.
    #[n(1)]
    SelfSigned => "self-signed",
    /// The enrollment has generated the key, and signed the certificate with a CA.
    #[n(2)]
    Ca => "ca",
    /// The enrollment has signed the client's request with a CA.
    #[n(3)]
    Csr => "csr",
}

/// The dates and the kind of a pinned certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PinDetails {
    /// When the certificate is valid.
    #[n(0)]
    pub validity: Validity,
    /// Who has made it.
    #[n(1)]
    pub origin: CertificateOrigin,
    /// Whether it has an RSA key.
    #[n(2)]
    pub is_rsa: bool,
    /// The port in the configuration that the enrollment has written, unless it is KMIP's default.
    #[n(3)]
    pub port: Option<u16>,
}

impl PinDetails {
    /// Whether these details replace `recorded`. One person can record details alone, so they may only bring a warning forward.
    pub fn replaces(&self, recorded: Option<Self>) -> bool {
        recorded.is_none_or(|recorded| self.warns_at_ms() < recorded.warns_at_ms())
    }

    fn warns_at_ms(&self) -> u64 {
        warning_start_ms(Some(self.validity.since_ms), self.validity.until_ms)
    }
}

/// The details of a pin that a principal has, or gets in the same onboarding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DescribedPin {
    /// The certificate's fingerprint.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub sha256: [u8; 32],
    /// What to record about it.
    #[n(1)]
    pub details: PinDetails,
}

impl PrincipalRecord {
    /// Returns the details of the pin with this ID. Earlier releases and enrollments by fingerprint record none.
    pub fn pin_details(&self, id: &str) -> Option<PinDetails> {
        self.credentials.iter().flatten().find(|added| added.credential.id() == id)?.pin
    }

    /// Records a pin's details, and returns false if the principal lacks that pin. See [`PinDetails::replaces`].
    pub(crate) fn describe_pin(&mut self, pin: &DescribedPin) -> bool {
        let id = pin_id(&pin.sha256);
        let mut all = self.credentials.iter_mut().flatten();
        let Some(added) = all.find(|added| added.credential.id() == id) else { return false };

        if pin.details.replaces(added.pin) {
            added.pin = Some(pin.details);
        }
        true
    }
}
