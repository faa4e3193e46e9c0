//! An approver's signature, as the log, bundles and audit records hold it.

use super::key::SigningKey;
use super::passkey::Assertion;
use super::ssh_signature::{self, SignatureError, SshSignature};
use crate::codec::{hex, unhex};
use data_encoding::BASE64;
use minicbor::{Decode, Encode};

const PLAIN_BYTES: usize = 64;
const ARMOR_BEGIN: &str = "-----BEGIN SSH SIGNATURE-----";
const ARMOR_END: &str = "-----END SSH SIGNATURE-----";

/// A signature over the digest of a statement: plain Ed25519 over [`plain_message`], or an SSH signature over
/// [`ssh_message`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApproverSignature {
    #[n(0)]
    key: SigningKey,
    #[cbor(n(1), with = "minicbor::bytes")]
    signature: Vec<u8>,
}

impl ApproverSignature {
    /// Returns a plain Ed25519 signature.
    pub fn ed25519(key: [u8; 32], signature: [u8; PLAIN_BYTES]) -> Self {
        Self { key: SigningKey::ed25519(key), signature: signature.to_vec() }
    }

    /// Reads the results of [`SigningKey::to_bytes`] and [`Self::bytes`].
    pub fn from_parts(key: &[u8], signature: &[u8]) -> Result<Self, SignatureError> {
        let parts = Self { key: SigningKey::from_bytes(key)?, signature: signature.to_vec() };
        if parts.is_ssh() {
            parts.parse_ssh()?;
        }
        Ok(parts)
    }

    /// Returns the signature for a browser's answer to a [`passkey_challenge`], if `key` has given that answer.
    pub fn from_assertion(
        key: &SigningKey,
        assertion: Assertion<'_>,
    ) -> Result<Self, SignatureError> {
        Self::from_parts(&key.to_bytes(), &ssh_signature::of_assertion(key, assertion)?)
    }

    /// Reads the output of `ssh-keygen -Y sign`.
    pub fn from_armored(text: &str) -> Result<Self, SignatureError> {
        let body =
            text.trim().strip_prefix(ARMOR_BEGIN).and_then(|rest| rest.strip_suffix(ARMOR_END));
        let base64: String =
            body.ok_or(SignatureError::Damaged)?.split_ascii_whitespace().collect();
        Self::from_base64(&base64)
    }

    /// The signer's public key.
    pub fn key(&self) -> &SigningKey {
        &self.key
    }

    /// The 64 bytes of a plain signature, or an SSH signature without its armor.
    pub fn bytes(&self) -> &[u8] {
        &self.signature
    }

    /// Whether the signature has the format of `ssh-keygen`. Only a plain Ed25519 key can sign in another one.
    pub fn is_ssh(&self) -> bool {
        !self.key.is_plain_ed25519() || self.signature.len() != PLAIN_BYTES
    }

    /// Whether this is a valid signature over the statement that has this digest.
    pub fn is_of_digest(&self, digest: &[u8; 32]) -> bool {
        if self.is_ssh() {
            // Decoding a command checks nothing, so a proposing node's verdict on the form is not trusted.
            self.parse_ssh().is_ok_and(|parsed| parsed.verifies(ssh_message(digest).as_bytes()))
        } else {
            self.key.verifies(&plain_message(digest), &self.signature)
        }
    }

    /// The form in a record's list of signatures: `KEY:SIGNATURE` in hexadecimal, or `ssh:` and the Base64 of the armor.
    pub(crate) fn to_evidence(&self) -> String {
        if self.is_ssh() {
            format!("ssh:{}", BASE64.encode(&self.signature))
        } else {
            format!("{}:{}", hex(&self.key.to_bytes()), hex(&self.signature))
        }
    }

    /// Reads the result of [`Self::to_evidence`].
    pub(crate) fn from_evidence(text: &str) -> Option<Self> {
        match text.split_once(':')? {
            ("ssh", base64) => Self::from_base64(base64).ok(),
            (key, signature) => Self::from_parts(&unhex(key)?, &unhex(signature)?).ok(),
        }
    }

    fn from_base64(base64: &str) -> Result<Self, SignatureError> {
        let signature = BASE64.decode(base64.as_bytes()).map_err(|_| SignatureError::Damaged)?;
        let key = SshSignature::parse(&signature)?.key;
        Ok(Self { key, signature })
    }

    fn parse_ssh(&self) -> Result<SshSignature<'_>, SignatureError> {
        let parsed = SshSignature::parse(&self.signature)?;
        if parsed.key == self.key { Ok(parsed) } else { Err(SignatureError::OtherKey) }
    }
}

/// What a plain Ed25519 signature covers: a domain separation prefix followed by the statement's digest.
pub fn plain_message(digest: &[u8; 32]) -> Vec<u8> {
    [b"conclave approval v1\n", &digest[..]].concat()
}

/// What an SSH signature covers: the statement's digest as a line of text, which a shell can reproduce.
pub fn ssh_message(digest: &[u8; 32]) -> String {
    hex(digest) + "\n"
}

/// The WebAuthn challenge with which a passkey signs the [`ssh_message`].
pub fn passkey_challenge(digest: &[u8; 32]) -> Vec<u8> {
    ssh_signature::challenge(ssh_message(digest).as_bytes())
}
