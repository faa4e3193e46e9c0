//! Signs approvals as a browser does with a passkey. It shares no code with the verifier.

use crate::ssh_signer::string;
use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::BASE64URL_NOPAD;
use p256::elliptic_curve::PrimeField;
use p256::elliptic_curve::point::AffineCoordinates;
use p256::{ProjectivePoint, Scalar};

/// A numbered passkey, with the settings of its signatures.
#[derive(Clone, Copy)]
pub struct Passkey {
    /// The number of the key.
    pub number: u8,
    /// The origin of the page that signs, on the host `kms.example.org`.
    pub origin: &'static str,
    /// The flags that the authenticator reports.
    pub flags: u8,
    /// What follows the origin in the client data.
    pub rest: &'static str,
}

const HOST: &str = "kms.example.org";

impl Passkey {
    /// A passkey whose user is present and verified.
    pub const fn new(number: u8) -> Self {
        Self {
            number,
            origin: "https://kms.example.org",
            flags: 5,
            rest: r#","crossOrigin":false}"#,
        }
    }

    /// The public key as the API takes it.
    pub fn public(&self) -> Vec<u8> {
        [self.ssh_key(), string(self.origin)].concat()
    }

    /// Returns the SSH signature of a request, without its armor.
    pub fn sign(&self, digest_hex: &str) -> Vec<u8> {
        let settings = ["conclave-approval", "", "sha256"].map(string).concat();
        let hashed = string(sha256(format!("{digest_hex}\n").as_bytes()));
        let challenge = BASE64URL_NOPAD.encode(&[b"SSHSIG", &settings[..], &hashed].concat());

        let Self { origin, flags, rest, .. } = *self;
        let client_data = format!(
            r#"{{"type":"webauthn.get","challenge":"{challenge}","origin":"{origin}"{rest}"#
        );
        let flags_and_counter = [flags, 0, 0, 0, 0];
        let signed =
            [&sha256(HOST.as_bytes())[..], &flags_and_counter, &sha256(client_data.as_bytes())];

        let inner = [
            string("webauthn-sk-ecdsa-sha2-nistp256@openssh.com"),
            string(self.ecdsa(&signed.concat()).map(mpint).concat()),
            flags_and_counter.to_vec(),
            [origin, &client_data, ""].map(string).concat(),
        ];
        [&b"SSHSIG\0\0\0\x01"[..], &string(self.ssh_key()), &settings, &string(inner.concat())]
            .concat()
    }

    fn ssh_key(&self) -> Vec<u8> {
        let point = (ProjectivePoint::GENERATOR * scalar(sha256(&[self.number]))).to_affine();
        let point = [&[4][..], &point.x(), &point.y()].concat();
        let kind = ["sk-ecdsa-sha2-nistp256@openssh.com", "nistp256"].map(string).concat();
        [kind, string(point), string(HOST)].concat()
    }

    /// The nonce comes from the message, because a simulation must repeat exactly.
    fn ecdsa(&self, message: &[u8]) -> [Scalar; 2] {
        let secret = scalar(sha256(&[self.number]));
        let nonce = scalar(sha256(&[&[self.number], message].concat()));

        let r = scalar((ProjectivePoint::GENERATOR * nonce).to_affine().x().into());
        [r, nonce.invert().unwrap() * (scalar(sha256(message)) + r * secret)]
    }
}

fn sha256(data: &[u8]) -> [u8; 32] {
    digest(&SHA256, data).as_ref().try_into().unwrap()
}

/// One number in four billion is too large, and no test has met it.
fn scalar(bytes: [u8; 32]) -> Scalar {
    Scalar::from_repr(bytes.into()).unwrap()
}

fn mpint(number: Scalar) -> Vec<u8> {
    let mut digits: Vec<u8> = number.to_repr().into_iter().skip_while(|byte| *byte == 0).collect();
    if digits[0] >= 0x80 {
        digits.insert(0, 0);
    }
    string(digits)
}
