//! The public key of an approver, and its encodings.

use super::passkey::relying_party;
use super::wire::{self, Malformed, Reader};
use crate::codec::{hex, unhex};
use crate::feature_levels;
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED, ED25519, ParsedPublicKey, UnparsedPublicKey, VerificationAlgorithm,
};
use conclave_formats::text::unwrap_fixed;
use data_encoding::{BASE64, BASE64_NOPAD};
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};
use std::fmt;

const SSH_ED25519: &str = "ssh-ed25519";
const SSH_P256: &str = "ecdsa-sha2-nistp256";
const SSH_SK_ED25519: &str = "sk-ssh-ed25519@openssh.com";
const SSH_SK_P256: &str = "sk-ecdsa-sha2-nistp256@openssh.com";
const SSH_CURVE: &[u8] = b"nistp256";
/// The start of the ID of a passkey.
const PASSKEY: &str = "passkey";

/// What precedes the 32 bytes of an Ed25519 key in a DER `SubjectPublicKeyInfo` (RFC 8410).
const ED25519_SPKI: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";
/// What precedes the uncompressed point of a P-256 key (RFC 5480).
const P256_SPKI: &[u8] =
    b"\x30\x59\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x03\x42\x00";

/// The first byte of an uncompressed point (SEC 1).
const UNCOMPRESSED: u8 = 4;
/// The default FIDO application, and the start of all others. No website can have a key sign for such an application.
const SSH_APPLICATION: &[u8] = b"ssh:";
/// The longest application. Each signature repeats it, and an audit record holds many signatures.
const APPLICATION_BYTES: usize = 64;
/// More Base64 characters than any accepted key has.
const BASE64_CHARS: usize = 256;

/// A public key that verifies approvals: Ed25519 or P-256, each also as a FIDO security key, or a P-256 passkey.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SigningKey {
    pub(super) curve: Curve,
    point: Box<[u8]>,
    /// The FIDO application of a security key, or the relying party of a passkey.
    pub(super) application: Option<Box<[u8]>>,
    /// The only origin whose pages can have this key sign, if it is a passkey.
    origin: Option<Box<str>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Curve {
    Ed25519,
    P256,
}

/// Why a public key cannot verify approvals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SigningKeyError {
    /// The encoding is wrong, or the point is not on its curve.
    #[error("the public key is damaged")]
    Damaged,
    /// The key has another algorithm.
    #[error("only Ed25519 and P-256 keys can sign approvals; RSA and other curves cannot")]
    Unsupported,
    /// The key is an SSH certificate.
    #[error("an SSH certificate cannot sign approvals; use its plain public key")]
    Certificate,
    /// A security key was enrolled for a website, or under a very long name.
    #[error(
        "a security key's application must begin with \"ssh:\" and have at most {APPLICATION_BYTES} bytes, and a passkey must be followed by its origin"
    )]
    Application,
    /// No browser would make a passkey for this origin, or its host name is very long.
    #[error(
        "a passkey needs an https:// origin with a host name of at most {APPLICATION_BYTES} bytes, or http://localhost"
    )]
    Origin,
}

impl SigningKey {
    /// The accepted key types, as OpenSSH names them.
    pub const SSH_TYPES: [&str; 4] = [SSH_ED25519, SSH_P256, SSH_SK_ED25519, SSH_SK_P256];

    /// Returns an Ed25519 key that is no security key.
    pub fn ed25519(point: [u8; 32]) -> Self {
        Self { curve: Curve::Ed25519, point: point.into(), application: None, origin: None }
    }

    /// Returns the P-256 key with this uncompressed point.
    pub fn p256(point: &[u8]) -> Result<Self, SigningKeyError> {
        Self::new(Curve::P256, point, None)?.on_curve()
    }

    /// Returns the Ed25519 or P-256 key in a DER `SubjectPublicKeyInfo`.
    pub fn from_spki(spki: &[u8]) -> Result<Self, SigningKeyError> {
        match (spki.strip_prefix(ED25519_SPKI), spki.strip_prefix(P256_SPKI)) {
            (Some(point), _) => Self::new(Curve::Ed25519, point, None),
            (_, Some(point)) => Self::p256(point),
            (None, None) => Err(SigningKeyError::Unsupported),
        }
    }

    /// Returns this P-256 key as a passkey for the pages of `origin`.
    pub fn for_origin(self, origin: &str) -> Result<Self, SigningKeyError> {
        if self.curve != Curve::P256 {
            return Err(SigningKeyError::Unsupported);
        }

        let host = relying_party(origin).filter(|host| host.len() <= APPLICATION_BYTES);
        let application = Some(host.ok_or(SigningKeyError::Origin)?.as_bytes().into());
        Ok(Self { application, origin: Some(origin.into()), ..self })
    }

    /// Reads the result of [`Self::to_bytes`] or of [`Self::to_ssh`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, SigningKeyError> {
        Self::parse(bytes)?.on_curve()
    }

    /// Reads the result of [`Self::to_ssh`]. That of a passkey lacks the origin, which is the first of `origins` that fits.
    pub fn from_ssh<'a>(
        blob: &[u8],
        origins: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, SigningKeyError> {
        let mut reader = Reader(blob);
        let fields = Fields::read(&mut reader)?;
        reader.finish()?;
        fields.into_key(origins)?.on_curve()
    }

    /// Reads the Base64 that follows the type in an OpenSSH public key line. It can be wrapped, and be followed by text.
    pub fn from_openssh_base64(text: &str) -> Result<Self, SigningKeyError> {
        let is_base64 = |c: char| c.is_ascii_alphanumeric() || "+/=".contains(c);
        let own_words = text.split_whitespace().take_while(|word| !Self::SSH_TYPES.contains(word));

        // Only the contents show where the key ends and a comment begins, so try each length.
        for length in (4..=BASE64_CHARS).step_by(4) {
            let base64 = unwrap_fixed(text, length, is_base64);
            let Ok(blob) = BASE64.decode(base64.as_bytes()) else { continue };
            match Self::from_ssh(&blob, own_words.clone()) {
                Err(SigningKeyError::Damaged) => {}
                decided => return decided,
            }
        }
        Err(SigningKeyError::Damaged)
    }

    /// Reads the result of [`Self::id`].
    pub fn from_id(id: &str) -> Option<Self> {
        let mut parts = id.splitn(3, ':');
        let kind = parts.next()?;
        let point = unhex(parts.next()?)?;
        if kind == PASSKEY {
            return Self::p256(&point).ok()?.for_origin(parts.next()?).ok();
        }
        let application = parts.next().map_or(Some(SSH_APPLICATION.to_vec()), unhex)?;

        let curve = if kind.starts_with("p256") { Curve::P256 } else { Curve::Ed25519 };
        let application = kind.ends_with("-sk").then_some(&application[..]);
        let key = Self::new(curve, &point, application).and_then(Self::on_curve).ok()?;
        key.id().eq_ignore_ascii_case(id).then_some(key)
    }

    /// The form in the API and in the log: 32 bytes for a plain Ed25519 key, and otherwise [`Self::to_ssh`]. The origin of
    /// a passkey follows as a further string.
    pub fn to_bytes(&self) -> Vec<u8> {
        match self.origin() {
            Some(origin) => [self.to_ssh(), wire::strings(&[origin.as_bytes()])].concat(),
            None if self.is_plain_ed25519() => self.point.to_vec(),
            None => self.to_ssh(),
        }
    }

    /// The key in the binary encoding of SSH.
    pub fn to_ssh(&self) -> Vec<u8> {
        let mut fields = vec![self.ssh_type().as_bytes()];
        fields.extend((self.curve == Curve::P256).then_some(SSH_CURVE));
        fields.push(&self.point);
        fields.extend(self.application.as_deref());
        wire::strings(&fields)
    }

    /// The line of the key's `.pub` file. Only a passkey has a comment, which is its origin.
    pub fn to_openssh(&self) -> String {
        let comment = self.origin().map_or_else(String::new, |origin| format!(" {origin}"));
        format!("{} {}{comment}", self.ssh_type(), BASE64.encode(&self.to_ssh()))
    }

    /// The fingerprint that `ssh-keygen -l` prints.
    pub fn ssh_fingerprint(&self) -> String {
        format!("SHA256:{}", BASE64_NOPAD.encode(digest(&SHA256, &self.to_ssh()).as_ref()))
    }

    /// The ID of the credential, such as `ed25519:HEX` or `p256-sk:HEX`. An application other than the default follows as
    /// `:HEX`. A passkey has `passkey:HEX:ORIGIN`.
    pub fn id(&self) -> String {
        let [plain, security_key, passkey] = self.id_prefixes();
        if let Some(origin) = self.origin() {
            return format!("{passkey}:{origin}");
        }

        match self.application.as_deref() {
            None => plain,
            Some(SSH_APPLICATION) => security_key,
            Some(application) => format!("{security_key}:{}", hex(application)),
        }
    }

    /// The starts of the IDs of all keys for which [`Self::is_same_pair`] holds.
    pub(crate) fn id_prefixes(&self) -> [String; 3] {
        let curve = match self.curve {
            Curve::Ed25519 => "ed25519",
            Curve::P256 => "p256",
        };
        [curve, &format!("{curve}-sk"), PASSKEY].map(|form| format!("{form}:{}", hex(&self.point)))
    }

    /// Whether one private key signs for both, even if only one of them is presented as a security key.
    pub fn is_same_pair(&self, other: &Self) -> bool {
        self.point == other.point
    }

    /// Whether this is the key of a certificate whose `SubjectPublicKeyInfo` has this SHA-256.
    pub(crate) fn has_certificate_hash(&self, sha256: &[u8; 32]) -> bool {
        let algorithm: &'static dyn VerificationAlgorithm = match self.curve {
            Curve::Ed25519 => &ED25519,
            Curve::P256 => &ECDSA_P256_SHA256_FIXED,
        };
        let key = ParsedPublicKey::new(algorithm, &self.point[..]).ok();
        let der = key.and_then(|key| key.as_der().ok());
        der.is_some_and(|der| digest(&SHA256, der.as_ref()).as_ref() == sha256)
    }

    /// Whether the key has the form of a FIDO security key. That does not prove that it is in hardware.
    pub fn is_security_key(&self) -> bool {
        self.application.is_some() && !self.is_passkey()
    }

    /// Whether a browser signs with this key, so that the node which serves the page chooses what is signed.
    pub fn is_passkey(&self) -> bool {
        self.origin.is_some()
    }

    /// The origin of a passkey, such as `https://kms.example.org`.
    pub fn origin(&self) -> Option<&str> {
        self.origin.as_deref()
    }

    /// The feature level from which nodes can read this key.
    pub fn since(&self) -> u32 {
        if self.is_passkey() { feature_levels::SAFE_DEFAULTS } else { 1 }
    }

    pub(super) fn is_plain_ed25519(&self) -> bool {
        self.curve == Curve::Ed25519 && !self.is_security_key()
    }

    pub(super) fn ssh_type(&self) -> &'static str {
        match (self.curve, self.application.is_some()) {
            (Curve::Ed25519, false) => SSH_ED25519,
            (Curve::Ed25519, true) => SSH_SK_ED25519,
            (Curve::P256, false) => SSH_P256,
            (Curve::P256, true) => SSH_SK_P256,
        }
    }

    /// Checks a bare signature of 64 bytes.
    pub(super) fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        let key = match self.curve {
            Curve::Ed25519 => UnparsedPublicKey::new(&ED25519, &self.point[..]),
            Curve::P256 => UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, &self.point[..]),
        };
        key.verify(message, signature).is_ok()
    }

    fn parse(bytes: &[u8]) -> Result<Self, SigningKeyError> {
        if let Ok(point) = bytes.try_into() {
            return Ok(Self::ed25519(point));
        }

        let mut reader = Reader(bytes);
        let fields = Fields::read(&mut reader)?;
        let origin = (!reader.0.is_empty()).then(|| reader.text()).transpose()?;
        reader.finish()?;

        let key = fields.into_key(origin)?;
        if key.origin() == origin { Ok(key) } else { Err(SigningKeyError::Damaged) }
    }

    fn new(
        curve: Curve,
        point: &[u8],
        application: Option<&[u8]>,
    ) -> Result<Self, SigningKeyError> {
        // With one encoding for each point, equal keys have equal IDs.
        let is_canonical = match curve {
            Curve::Ed25519 => point.len() == 32,
            Curve::P256 => point.len() == 65 && point[0] == UNCOMPRESSED,
        };
        if !is_canonical {
            return Err(SigningKeyError::Damaged);
        }

        let is_ssh =
            |name: &[u8]| name.starts_with(SSH_APPLICATION) && name.len() <= APPLICATION_BYTES;
        if !application.is_none_or(is_ssh) {
            return Err(SigningKeyError::Application);
        }
        Ok(Self {
            curve,
            point: point.into(),
            application: application.map(Box::from),
            origin: None,
        })
    }

    /// Catches a mistyped P-256 key. Stored keys skip this check, which verification repeats.
    fn on_curve(self) -> Result<Self, SigningKeyError> {
        let is_valid = self.curve == Curve::Ed25519
            || ParsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, &self.point[..]).is_ok();
        if is_valid { Ok(self) } else { Err(SigningKeyError::Damaged) }
    }
}

/// The fields of a key in the binary encoding of SSH.
struct Fields<'a> {
    curve: Curve,
    point: &'a [u8],
    application: Option<&'a [u8]>,
}

impl<'a> Fields<'a> {
    fn read(reader: &mut Reader<'a>) -> Result<Self, SigningKeyError> {
        let (curve, has_application) = match reader.text()? {
            SSH_ED25519 => (Curve::Ed25519, false),
            SSH_SK_ED25519 => (Curve::Ed25519, true),
            SSH_P256 => (Curve::P256, false),
            SSH_SK_P256 => (Curve::P256, true),
            name if name.contains("-cert-") => return Err(SigningKeyError::Certificate),
            "" => return Err(SigningKeyError::Damaged),
            _ => return Err(SigningKeyError::Unsupported),
        };
        if curve == Curve::P256 && reader.string()? != SSH_CURVE {
            return Err(SigningKeyError::Damaged);
        }

        let point = reader.string()?;
        let application = has_application.then(|| reader.string()).transpose()?;
        Ok(Self { curve, point, application })
    }

    fn into_key<'o>(
        self,
        origins: impl IntoIterator<Item = &'o str>,
    ) -> Result<SigningKey, SigningKeyError> {
        let Self { curve, point, application } = self;
        let website = application.filter(|name| !name.starts_with(SSH_APPLICATION));
        let fits = |origin: &&str| relying_party(origin).map(str::as_bytes) == website;

        match website.and_then(|_| origins.into_iter().find(fits)) {
            Some(origin) => SigningKey::new(curve, point, None)?.for_origin(origin),
            None => SigningKey::new(curve, point, application),
        }
    }
}

impl From<Malformed> for SigningKeyError {
    fn from(_: Malformed) -> Self {
        Self::Damaged
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_bytes().fmt(f)
    }
}

impl<C> Encode<C> for SigningKey {
    fn encode<W: encode::Write>(
        &self,
        to: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        to.bytes(&self.to_bytes())?.ok()
    }
}

impl<'b, C> Decode<'b, C> for SigningKey {
    fn decode(from: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        Self::parse(from.bytes()?).map_err(|_| decode::Error::message("invalid signing key"))
    }
}
