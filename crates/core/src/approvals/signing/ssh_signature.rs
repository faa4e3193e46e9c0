//! Parses and verifies the signatures that `ssh-keygen -Y sign` makes, and those of passkeys in the same format.

use super::key::{Curve, SigningKey, SigningKeyError};
use super::passkey::{self, Assertion, BrowserFields};
use super::wire::{self, Malformed, Reader};
use aws_lc_rs::digest::{Algorithm, SHA256, SHA512, digest};

/// The namespace of approvals, as given to `ssh-keygen -Y sign -n`.
pub const SSH_NAMESPACE: &str = "conclave-approval";

const MAGIC: [u8; 6] = *b"SSHSIG";
const VERSION: u32 = 1;
const PASSKEY_HASH: &[u8] = b"sha256";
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
    /// A passkey has signed without checking who holds it.
    #[error("the passkey signed without verifying its user by a PIN, a fingerprint or a face")]
    NoUserVerification,
}

/// A well-formed signature in the namespace of approvals. That of a security key claims user presence, and that of a
/// passkey also user verification.
pub(super) struct SshSignature<'a> {
    pub(super) key: SigningKey,
    hash_name: &'a [u8],
    hash: &'static Algorithm,
    /// The 64 bytes of the signature itself.
    bare: Vec<u8>,
    /// What a security key or a passkey signs before the message: the hash of its application, its flags and its counter.
    authenticator_data: Option<Vec<u8>>,
    browser: Option<BrowserFields<'a>>,
}

impl<'a> SshSignature<'a> {
    pub(super) fn parse(blob: &'a [u8]) -> Result<Self, SignatureError> {
        let mut reader = Reader(blob);
        if reader.array::<6>()? != MAGIC || u32::from_be_bytes(reader.array()?) != VERSION {
            return Err(SignatureError::Damaged);
        }

        let public_key = reader.string()?;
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

        let (kind, value) = (inner.text()?, inner.string()?);
        let state = (!inner.0.is_empty()).then(|| inner.array::<5>()).transpose()?;
        // The counter is not compared: some keys keep it constant, and a signature fits only one request anyway.
        let flags = state.map_or(0, |[flags, _counter @ ..]| flags);
        let is_of_browser = kind == passkey::SIGNATURE_TYPE;
        let browser = is_of_browser.then(|| BrowserFields::read(&mut inner, flags)).transpose()?;
        inner.finish()?;

        let origin = browser.as_ref().map(BrowserFields::origin);
        let key = SigningKey::from_ssh(public_key, origin.as_deref())?;
        let own_kind = if key.is_passkey() { passkey::SIGNATURE_TYPE } else { key.ssh_type() };
        if kind != own_kind || state.is_some() != key.application.is_some() {
            return Err(SignatureError::Damaged);
        }
        if state.is_some() && flags & USER_PRESENT == 0 {
            return Err(SignatureError::NoUserPresence);
        }
        if key.is_passkey() && flags & passkey::USER_VERIFIED == 0 {
            return Err(SignatureError::NoUserVerification);
        }

        let bare = read_bare(value, &key)?;
        let authenticator_data = (key.application.as_deref().zip(state))
            .map(|(application, state)| [digest(&SHA256, application).as_ref(), &state].concat());
        Ok(Self { key, hash_name, hash, bare, authenticator_data, browser })
    }

    pub(super) fn verifies(&self, message: &[u8]) -> bool {
        let wrapped = wrap(self.hash_name, self.hash, message);
        let signed = match (&self.authenticator_data, &self.browser) {
            (_, Some(browser)) if !browser.answer(&wrapped) => return false,
            (Some(data), Some(browser)) => {
                [data, browser.extensions, digest(&SHA256, browser.client_data).as_ref()].concat()
            }
            (Some(data), None) => [data, digest(&SHA256, &wrapped).as_ref()].concat(),
            (None, _) => wrapped,
        };
        self.key.verifies(&signed, &self.bare)
    }
}

/// Returns what a passkey must sign for `message`.
pub(super) fn challenge(message: &[u8]) -> Vec<u8> {
    wrap(PASSKEY_HASH, &SHA256, message)
}

/// Returns the SSH signature for a passkey's answer to a [`challenge`].
pub(super) fn of_assertion(
    key: &SigningKey,
    assertion: Assertion<'_>,
) -> Result<Vec<u8>, SignatureError> {
    let inner = assertion.to_ssh(key.origin().ok_or(SignatureError::OtherKey)?)?;
    let fields = [&key.to_ssh(), SSH_NAMESPACE.as_bytes(), &[], PASSKEY_HASH, &inner];
    Ok([&MAGIC[..], &VERSION.to_be_bytes(), &wire::strings(&fields)].concat())
}

/// Returns the bytes that stand for `message` in the namespace of approvals.
fn wrap(hash_name: &[u8], hash: &'static Algorithm, message: &[u8]) -> Vec<u8> {
    let hashed = digest(hash, message);
    let fields = wire::strings(&[SSH_NAMESPACE.as_bytes(), &[], hash_name, hashed.as_ref()]);
    [&MAGIC[..], &fields].concat()
}

fn read_bare(value: &[u8], key: &SigningKey) -> Result<Vec<u8>, Malformed> {
    let mut value = Reader(value);
    let bare = match key.curve {
        Curve::Ed25519 => value.array::<64>()?.to_vec(),
        Curve::P256 => [value.scalar()?, value.scalar()?].concat(),
    };
    value.finish()?;
    Ok(bare)
}

impl From<Malformed> for SignatureError {
    fn from(_: Malformed) -> Self {
        Self::Damaged
    }
}
