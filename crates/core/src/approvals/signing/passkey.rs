//! What a browser adds to the signature of a passkey (WebAuthn, section 7.2), and how OpenSSH's `webauthn-sk` form holds it.

use super::wire::{self, Malformed, Reader};
use data_encoding::BASE64URL_NOPAD;

/// The type of a passkey's signature.
pub(super) const SIGNATURE_TYPE: &str = "webauthn-sk-ecdsa-sha2-nistp256@openssh.com";

/// The flag with which an authenticator reports that it has checked a PIN, a fingerprint or a face.
pub(super) const USER_VERIFIED: u8 = 0x04;
const CAN_BE_BACKED_UP: u8 = 0x08;
const IS_BACKED_UP: u8 = 0x10;
const HAS_ATTESTED_DATA: u8 = 0x40;
const HAS_EXTENSIONS: u8 = 0x80;

/// Some browsers on Android escape the slashes of the origin. OpenSSH looks for the origin as the signature spells it.
const ESCAPED_SLASHES: &str = r"\/\/";

// An audit record holds many signatures. Browsers write about 200 to 360 bytes of client data.
const CLIENT_DATA_BYTES: usize = 512;
const EXTENSION_BYTES: usize = 64;

/// What `navigator.credentials.get` returns.
#[derive(Clone, Copy, Debug)]
pub struct Assertion<'a> {
    /// The hash of the relying party, the flags, the counter and any extensions.
    pub authenticator_data: &'a [u8],
    /// The JSON that names the challenge and the origin.
    pub client_data: &'a [u8],
    /// The ECDSA signature, in DER.
    pub signature: &'a [u8],
}

impl Assertion<'_> {
    /// Returns the signature field of an SSH signature.
    pub(super) fn to_ssh(self, origin: &str) -> Result<Vec<u8>, Malformed> {
        let mut data = Reader(self.authenticator_data);
        let _relying_party: [u8; 32] = data.array()?;
        let flags_and_counter: [u8; 5] = data.array()?;

        // A DER integer has the digits of an `mpint`.
        let (numbers, _) = der_value(self.signature)?;
        let (r, rest) = der_value(numbers)?;
        let (s, _) = der_value(rest)?;

        let escaped = origin.replace("//", ESCAPED_SLASHES);
        let origin = if contains(self.client_data, &escaped) { &escaped } else { origin };

        Ok([
            wire::strings(&[SIGNATURE_TYPE.as_bytes(), &wire::strings(&[r, s])]),
            flags_and_counter.to_vec(),
            wire::strings(&[origin.as_bytes(), self.client_data, data.0]),
        ]
        .concat())
    }
}

fn contains(data: &[u8], text: &str) -> bool {
    data.windows(text.len()).any(|part| part == text.as_bytes())
}

/// Splits off a value of less than 128 bytes. A wrong one makes a signature that fails to verify.
fn der_value(der: &[u8]) -> Result<(&[u8], &[u8]), Malformed> {
    let ([_tag, length], rest) = der.split_first_chunk().ok_or(Malformed)?;
    rest.split_at_checked((*length).into()).ok_or(Malformed)
}

/// The end of a passkey's signature.
pub(super) struct BrowserFields<'a> {
    spelled_origin: &'a str,
    pub(super) client_data: &'a [u8],
    pub(super) extensions: &'a [u8],
}

impl<'a> BrowserFields<'a> {
    pub(super) fn read(reader: &mut Reader<'a>, flags: u8) -> Result<Self, Malformed> {
        let (spelled_origin, client_data, extensions) =
            (reader.text()?, reader.string()?, reader.string()?);

        let is_valid = flags & HAS_ATTESTED_DATA == 0
            && (flags & IS_BACKED_UP == 0 || flags & CAN_BE_BACKED_UP != 0)
            && (flags & HAS_EXTENSIONS == 0) == extensions.is_empty()
            && client_data.len() <= CLIENT_DATA_BYTES
            && extensions.len() <= EXTENSION_BYTES;
        if is_valid { Ok(Self { spelled_origin, client_data, extensions }) } else { Err(Malformed) }
    }

    pub(super) fn origin(&self) -> String {
        self.spelled_origin.replace(ESCAPED_SLASHES, "//")
    }

    /// Whether a page of the origin, in no frame of another site, has asked to sign `challenge`. The specification fixes
    /// the start of the client data, so that this takes no JSON parser.
    pub(super) fn answer(&self, challenge: &[u8]) -> bool {
        let (challenge, origin) = (BASE64URL_NOPAD.encode(challenge), self.spelled_origin);
        let start =
            format!(r#"{{"type":"webauthn.get","challenge":"{challenge}","origin":"{origin}""#);

        let rest = self.client_data.strip_prefix(start.as_bytes());
        rest.is_some_and(|rest| {
            !contains(rest, r#""crossOrigin":true"#) && !contains(rest, r#""topOrigin""#)
        })
    }
}

/// Returns the host of an origin, if a browser would write it this way and make a passkey there.
pub fn relying_party(origin: &str) -> Option<&str> {
    let (scheme, authority) = origin.split_once("://")?;
    let (host, port) = authority.split_once(':').unzip();
    let host = host.unwrap_or(authority);

    let default_port = match scheme {
        "https" => 443,
        "http" if host == "localhost" => 80,
        _ => return None,
    };
    let is_port = |text: &str| {
        text.parse::<u16>().is_ok_and(|port| port != default_port && port.to_string() == text)
    };
    let is_name =
        host.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.'))
            && !host.bytes().all(|it| matches!(it, b'0'..=b'9' | b'.'));

    (is_name && port.is_none_or(is_port)).then_some(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_secure_named_and_canonical() {
        assert_eq!(relying_party("https://kms.example.org"), Some("kms.example.org"));
        assert_eq!(relying_party("https://kms.example.org:7400"), Some("kms.example.org"));
        assert_eq!(relying_party("http://localhost:7410"), Some("localhost"));

        for origin in [
            "http://kms.example.org",
            "https://127.0.0.1",
            "https://[::1]",
            "https://KMS.example.org",
            "https://kms.example.org:443",
            "https://kms.example.org:0443",
            "https://kms.example.org/console",
            "https://kms\".example.org",
            "https://",
        ] {
            assert_eq!(relying_party(origin), None, "{origin}");
        }
    }
}
