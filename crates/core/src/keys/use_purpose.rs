//! What the approvers of a key use agree to.
//!
//! A new restriction is a new variant, not a new field: an earlier command line would sign a field without showing it.

use super::operation::Operation;
use super::result_form::{EncryptionTarget, VersionPart, VersionSet};
use crate::access::roles::Action;
use crate::approvals::policy::SignGrant;
use aws_lc_rs::digest::{SHA256, digest};
use minicbor::{Decode, Encode};

/// The version of a decryption that tries each usable version. No key has a version with this number.
pub const ANY_VERSION: u32 = 0;

/// A key use as approvers see it. It has no hash of data to encrypt, which would let a reader test guesses.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum KeyUsePurpose {
    /// Encrypt data.
    #[n(0)]
    Encrypt {
        /// The size of the plaintext in bytes.
        #[n(0)]
        bytes: u64,
        /// The SHA-256 hash of the context from which the key is derived.
        #[cbor(n(1), with = "minicbor::bytes")]
        context: Option<[u8; 32]>,
    },
    /// Generate a data key.
    #[n(1)]
    DataKey {
        /// The size of the data key in bytes.
        #[n(0)]
        bytes: u64,
        /// The SHA-256 hash of the context from which the key is derived.
        #[cbor(n(1), with = "minicbor::bytes")]
        context: Option<[u8; 32]>,
    },
    /// Decrypt a ciphertext.
    #[n(2)]
    Decrypt {
        /// The SHA-256 hash of the ciphertext.
        #[cbor(n(0), with = "minicbor::bytes")]
        ciphertext: [u8; 32],
    },
    /// Re-encrypt a ciphertext under the newest key version.
    #[n(3)]
    Rewrap {
        /// The SHA-256 hash of the ciphertext.
        #[cbor(n(0), with = "minicbor::bytes")]
        ciphertext: [u8; 32],
    },
    /// Export the key material.
    #[n(4)]
    Export {
        /// The key version to export.
        #[n(0)]
        version: u32,
    },
    /// Sign a message or a digest.
    #[n(5)]
    Sign {
        /// The key version.
        #[n(0)]
        version: u32,
        /// The hash function of `digest`, followed by the padding if there is one.
        #[n(1)]
        scheme: String,
        /// The digest that is signed or, if the algorithm signs whole messages, their SHA-256 hash.
        #[cbor(n(2), with = "minicbor::bytes")]
        digest: Vec<u8>,
    },
    /// Verify a signature or a MAC.
    #[n(6)]
    Verify {
        /// The SHA-256 hash of the signature.
        #[cbor(n(0), with = "minicbor::bytes")]
        signature: [u8; 32],
        /// The key version.
        #[n(1)]
        version: u32,
        /// The SHA-256 hash of the message or digest, as it was sent.
        #[cbor(n(2), with = "minicbor::bytes")]
        message: [u8; 32],
    },
    /// Make a MAC.
    #[n(7)]
    Mac {
        /// The key version.
        #[n(0)]
        version: u32,
        /// The SHA-256 hash of the message.
        #[cbor(n(1), with = "minicbor::bytes")]
        message: [u8; 32],
    },
    /// Get a public key.
    #[n(8)]
    PublicKey {
        /// The key version.
        #[n(0)]
        version: u32,
    },
    /// Decrypt what was encrypted with a public key.
    #[n(9)]
    DecryptAsymmetric {
        /// The key version, or [`ANY_VERSION`].
        #[n(0)]
        version: u32,
        /// The SHA-256 hash of the ciphertext.
        #[cbor(n(1), with = "minicbor::bytes")]
        ciphertext: [u8; 32],
    },
    /// Derive a shared secret.
    #[n(10)]
    SharedSecret {
        /// The key version.
        #[n(0)]
        version: u32,
        /// The SHA-256 hash of the peer's public key, as it was sent.
        #[cbor(n(1), with = "minicbor::bytes")]
        peer: [u8; 32],
    },
    /// Generate and encapsulate a secret.
    #[n(11)]
    Encapsulate,
    /// Recover an encapsulated secret.
    #[n(12)]
    Decapsulate {
        /// The key version.
        #[n(0)]
        version: u32,
        /// The SHA-256 hash of the ciphertext.
        #[cbor(n(1), with = "minicbor::bytes")]
        ciphertext: [u8; 32],
    },
    /// Generate a data key pair.
    #[n(13)]
    DataKeyPair {
        /// The name of its algorithm.
        #[n(0)]
        algorithm: String,
        /// The SHA-256 hash of the context from which the key is derived.
        #[cbor(n(1), with = "minicbor::bytes")]
        context: Option<[u8; 32]>,
    },
    /// Get a part of one or more versions.
    #[n(14)]
    Versions {
        /// The key versions.
        #[n(0)]
        versions: VersionSet,
        /// What the requester gets of each.
        #[n(1)]
        part: VersionPart,
    },
    /// Decrypt a ciphertext and encrypt the plaintext again, without returning it.
    #[n(15)]
    ReEncrypt {
        /// The SHA-256 hash of the ciphertext.
        #[cbor(n(0), with = "minicbor::bytes")]
        ciphertext: [u8; 32],
        /// The key version, if the ciphertext was encrypted with a public key.
        #[n(1)]
        version: Option<u32>,
        /// How the plaintext is encrypted.
        #[n(2)]
        to: EncryptionTarget,
    },
    /// Generate a data key without returning its plaintext.
    #[n(16)]
    WrappedDataKey {
        /// The size of the data key in bytes.
        #[n(0)]
        bytes: u64,
        /// The SHA-256 hash of the context from which the key is derived.
        #[cbor(n(1), with = "minicbor::bytes")]
        context: Option<[u8; 32]>,
    },
    /// Generate a data key pair without returning the plaintext of its private key.
    #[n(17)]
    WrappedDataKeyPair {
        /// The name of its algorithm.
        #[n(0)]
        algorithm: String,
        /// The SHA-256 hash of the context from which the key is derived.
        #[cbor(n(1), with = "minicbor::bytes")]
        context: Option<[u8; 32]>,
    },
    /// Get the key of one local message, which opens no other message.
    #[n(18)]
    DecryptMessage {
        /// The SHA-256 hash of the message's header.
        #[cbor(n(0), with = "minicbor::bytes")]
        header: [u8; 32],
        /// The SHA-256 hash of the wrapped branch key, for a message of format 1.
        #[cbor(n(1), with = "minicbor::bytes")]
        branch_key: Option<[u8; 32]>,
    },
    /// Compute the index values of one plaintext.
    #[n(19)]
    Index {
        /// The name of the column.
        #[n(0)]
        column: String,
        /// The SHA-256 hash of the associated data, unless that is empty.
        #[cbor(n(1), with = "minicbor::bytes")]
        associated_data: Option<[u8; 32]>,
        /// The SHA-256 hash of the context from which the key is derived.
        #[cbor(n(2), with = "minicbor::bytes")]
        context: Option<[u8; 32]>,
    },
    /// Sign any messages, with any version. A request has this form instead of `Sign` or `Mac` if the key's policy says so.
    #[n(20)]
    Signatures {
        /// How many, and for how long.
        #[n(0)]
        grant: SignGrant,
        /// Whether the key makes MACs.
        #[n(1)]
        is_mac: bool,
    },
}

impl KeyUsePurpose {
    /// Describes the decryption of `ciphertext`.
    pub fn decrypt(ciphertext: &[u8]) -> Self {
        Self::Decrypt { ciphertext: sha256(ciphertext) }
    }

    /// Describes the re-encryption of `ciphertext`.
    pub fn rewrap(ciphertext: &[u8]) -> Self {
        Self::Rewrap { ciphertext: sha256(ciphertext) }
    }

    /// The operation that this use performs.
    pub fn operation(&self) -> Operation {
        match self {
            Self::Encrypt { .. } => Operation::Encrypt,
            Self::DataKey { .. } | Self::WrappedDataKey { .. } => Operation::GenerateDataKey,
            Self::Decrypt { .. }
            | Self::ReEncrypt { version: None, .. }
            | Self::DecryptMessage { .. }
            | Self::Index { .. } => Operation::Decrypt,
            Self::Rewrap { .. } => Operation::Rewrap,
            Self::PublicKey { .. } | Self::Versions { part: VersionPart::PublicKey, .. } => {
                Operation::GetPublicKey
            }
            Self::Export { .. } | Self::Versions { .. } => Operation::ExportKey,
            Self::Sign { .. } | Self::Signatures { is_mac: false, .. } => Operation::Sign,
            Self::Verify { .. } => Operation::Verify,
            Self::Mac { .. } | Self::Signatures { is_mac: true, .. } => Operation::Mac,
            Self::DecryptAsymmetric { .. } | Self::ReEncrypt { .. } => Operation::DecryptAsymmetric,
            Self::SharedSecret { .. } => Operation::DeriveSharedSecret,
            Self::Encapsulate => Operation::Encapsulate,
            Self::Decapsulate { .. } => Operation::Decapsulate,
            Self::DataKeyPair { .. } | Self::WrappedDataKeyPair { .. } => {
                Operation::GenerateDataKeyPair
            }
        }
    }

    /// The native uses from whose results the requester could compute this one's; none if this is a native use itself.
    /// Requests that a release before 0.3.0 has stored ask for these instead.
    pub(crate) fn native_uses(&self) -> Box<dyn Iterator<Item = Self> + '_> {
        let single = match *self {
            Self::Versions { ref versions, part } => {
                return Box::new(versions.numbers().map(move |version| match part {
                    VersionPart::PublicKey => Self::PublicKey { version },
                    _ => Self::Export { version },
                }));
            }
            Self::ReEncrypt { ciphertext, version: None, .. } => Some(Self::Decrypt { ciphertext }),
            Self::ReEncrypt { ciphertext, version: Some(version), .. } => {
                Some(Self::DecryptAsymmetric { version, ciphertext })
            }
            Self::DecryptMessage { branch_key, .. } => {
                branch_key.map(|ciphertext| Self::Decrypt { ciphertext })
            }
            Self::WrappedDataKey { bytes, context } => Some(Self::DataKey { bytes, context }),
            Self::WrappedDataKeyPair { ref algorithm, context } => {
                Some(Self::DataKeyPair { algorithm: algorithm.clone(), context })
            }
            _ => None,
        };

        Box::new(single.into_iter())
    }

    /// The action that the caller's roles must permit.
    pub fn action(&self) -> Action {
        self.operation().key_use().expect("every purpose is a key use").action
    }
}

/// Returns the hash by which a purpose identifies data.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut sha256 = [0; 32];
    sha256.copy_from_slice(digest(&SHA256, bytes).as_ref());
    sha256
}
