//! Parses and verifies the signatures that `ssh-keygen -Y sign` makes.

use super::key::{Curve, SigningKey, SigningKeyError};
use super::wire::{self, Malformed, Reader};
use aws_lc_rs::digest::{Algorithm, SHA256, SHA512, digest};

/// The namespace of approvals, as given to `ssh-keygen -Y sign -n`.
pub const SSH_NAMESPACE: &str = "conclave-approval";

const MAGIC: [u8; 6] = *b"SSHSIG";
const VERSION: u32 = 1;
/// The flag with which a security key reports that somebody has touched it.
const USER_PRESENT: u8 = 0x01;

/// Why a signature cannot approve any request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    /// The encoding is wrong.
    #[error("the signature is neither an SSH signature nor the 64 bytes of an Ed25519 signature")]
    Damaged,
    /// The public key is unusable.
    #[error(transparent)]
    Key(#[from] SigningKeyError),
    /// The signature contains another public key than the one that came with it.
    #[error("the signature was made with another key")]
    OtherKey,
    /// The signature was made for another purpose.
    #[error("the signature's namespace is not {SSH_NAMESPACE}")]
    Namespace,
    /// A security key has signed without a touch.
    #[error("the security key signed without a touch, but an approval requires user presence")]
    NoUserPresence,
    /// A browser has made the signature, so a web page chose what was signed.
    #[error("a WebAuthn signature cannot approve a request")]
    WebAuthn,
}

/// A well-formed signature in the namespace of approvals. If it is from a security key, it claims user presence.
pub(super) struct SshSignature<'a> {
    pub(super) key: SigningKey,
    hash_name: &'a [u8],
    hash: &'static Algorithm,
    /// The 64 bytes of the signature itself.
    bare: Vec<u8>,
    /// What a security key signs before the message: the hash of its application, its flags and its counter.
    authenticator_data: Option<Vec<u8>>,
}

impl<'a> SshSignature<'a> {
    pub(super) fn parse(blob: &'a [u8]) -> Result<Self, SignatureError> {
        let mut reader = Reader(blob);
        if reader.array::<6>()? != MAGIC || u32::from_be_bytes(reader.array()?) != VERSION {
            return Err(SignatureError::Damaged);
        }

        let key = SigningKey::from_ssh(reader.string()?)?;
        if reader.string()? != SSH_NAMESPACE.as_bytes() {
            return Err(SignatureError::Namespace);
        }
        // OpenSSH leaves the reserved field empty. Ignoring it would let any amount of data into the audit log.
        if !reader.string()?.is_empty() {
            return Err(SignatureError::Damaged);
        }

        let hash_name = reader.string()?;
        let hash = match hash_name {
            b"sha256" => &SHA256,
            b"sha512" => &SHA512,
            _ => return Err(SignatureError::Damaged),
        };
        let mut inner = Reader(reader.string()?);
        reader.finish()?;

        let bare = read_bare(&mut inner, &key)?;
        let authenticator_data = match &key.application {
            Some(application) => Some(read_authenticator_data(&mut inner, application)?),
            None => None,
        };
        inner.finish()?;
        Ok(Self { key, hash_name, hash, bare, authenticator_data })
    }

    pub(super) fn verifies(&self, message: &[u8]) -> bool {
        let hashed = digest(self.hash, message);
        let fields =
            wire::strings(&[SSH_NAMESPACE.as_bytes(), &[], self.hash_name, hashed.as_ref()]);
        let mut signed = [&MAGIC[..], &fields].concat();

        if let Some(data) = &self.authenticator_data {
            signed = [&data[..], digest(&SHA256, &signed).as_ref()].concat();
        }
        self.key.verifies(&signed, &self.bare)
    }
}

fn read_bare(reader: &mut Reader<'_>, key: &SigningKey) -> Result<Vec<u8>, SignatureError> {
    match reader.string()? {
        kind if kind == key.ssh_type().as_bytes() => {}
        kind if kind.starts_with(b"webauthn-") => return Err(SignatureError::WebAuthn),
        _ => return Err(SignatureError::Damaged),
    }

    let mut value = Reader(reader.string()?);
    let bare = match key.curve {
        Curve::Ed25519 => value.array::<64>()?.to_vec(),
        Curve::P256 => [value.scalar()?, value.scalar()?].concat(),
    };
    value.finish()?;
    Ok(bare)
}

fn read_authenticator_data(
    reader: &mut Reader<'_>,
    application: &[u8],
) -> Result<Vec<u8>, SignatureError> {
    let [flags] = reader.array::<1>()?;
    // The counter is not compared: some keys keep it constant, and a signature fits only one request anyway.
    let counter = reader.array::<4>()?;

    if flags & USER_PRESENT == 0 {
        return Err(SignatureError::NoUserPresence);
    }
    Ok([digest(&SHA256, application).as_ref(), &[flags][..], &counter[..]].concat())
}

impl From<Malformed> for SignatureError {
    fn from(_: Malformed) -> Self {
        Self::Damaged
    }
}
