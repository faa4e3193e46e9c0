//! Describes key uses for approvers.

use super::format_values::{counted, duration};
use super::{CommandDescriber, quoted};
use crate::codec::hex;
use crate::keys::result_form::VersionPart;
use crate::keys::use_purpose::ANY_VERSION;
use crate::keys::use_purpose::KeyUsePurpose;

impl KeyUsePurpose {
    /// Describes the use of `key` in words, for approvers.
    pub(crate) fn describe(&self, key: &str, words: &CommandDescriber) -> String {
        let derived = |context: &Option<[u8; 32]>| match context {
            Some(context) => format!("{key}, for one context (SHA-256 {})", hex(context)),
            None => key.to_owned(),
        };
        match self {
            Self::Encrypt { bytes, context } => {
                format!("encrypt one {bytes}-byte plaintext with {}", derived(context))
            }
            Self::DataKey { bytes, context } => {
                format!(
                    "generate one {bytes}-byte data key with {}, and return its plaintext",
                    derived(context)
                )
            }
            Self::Decrypt { ciphertext } => {
                format!("decrypt one ciphertext (SHA-256 {}) with {key}", hex(ciphertext))
            }
            Self::DecryptMessage { header, branch_key } => {
                let wrapped = branch_key
                    .map(|hash| format!(", wrapped branch key with SHA-256 {}", hex(&hash)));
                format!(
                    "decrypt one local message (header with SHA-256 {}{}) with {key}",
                    hex(header),
                    wrapped.unwrap_or_default()
                )
            }
            Self::Index { column, associated_data, context } => {
                let associated_data = match associated_data {
                    Some(hash) => format!("one value of associated data (SHA-256 {})", hex(hash)),
                    None => "no associated data".to_owned(),
                };
                format!(
                    "find the rows that hold one value of the requester's choice in the column {}, \
                     with {associated_data} and {}",
                    quoted(column),
                    derived(context)
                )
            }
            Self::Rewrap { ciphertext } => {
                format!("rewrap one ciphertext (SHA-256 {}) with {key}", hex(ciphertext))
            }
            Self::Export { version } => {
                format!("export the material of version {version} of {key} once, in plaintext")
            }
            Self::Sign { version, scheme, digest } => {
                format!(
                    "sign one message ({scheme}, digest {}) with version {version} of {key}",
                    hex(digest)
                )
            }
            Self::Signatures { grant, is_mac } => format!(
                "make up to {} of any messages that the requester chooses with {key}, within {} of the last approval",
                counted(grant.uses.into(), if *is_mac { "MAC" } else { "signature" }),
                duration(grant.life_ms)
            ),
            Self::Verify { signature, version, message } => {
                format!(
                    "verify one signature (SHA-256 {}) of one message (SHA-256 {}) with version {version} of {key}",
                    hex(signature),
                    hex(message)
                )
            }
            Self::Mac { version, message } => {
                format!(
                    "make a MAC of one message (SHA-256 {}) with version {version} of {key}",
                    hex(message)
                )
            }
            Self::PublicKey { version } => {
                format!("get the public key of version {version} of {key}")
            }
            Self::DecryptAsymmetric { version: ANY_VERSION, ciphertext } => {
                format!(
                    "decrypt one ciphertext (SHA-256 {}) with any usable version of {key}",
                    hex(ciphertext)
                )
            }
            Self::DecryptAsymmetric { version, ciphertext }
            | Self::Decapsulate { version, ciphertext } => {
                format!(
                    "decrypt one ciphertext (SHA-256 {}) with version {version} of {key}",
                    hex(ciphertext)
                )
            }
            Self::SharedSecret { version, peer } => {
                format!(
                    "derive one secret from a public key (SHA-256 {}) with version {version} of {key}",
                    hex(peer)
                )
            }
            Self::Encapsulate => format!("encapsulate one secret with {key}"),
            Self::DataKeyPair { algorithm, context } => {
                format!(
                    "generate one {algorithm} data key pair with {}, and return its plaintext",
                    derived(context)
                )
            }
            Self::Versions { versions, part } => match part {
                VersionPart::Material => {
                    format!("export the material of {versions} of {key} once, in plaintext")
                }
                VersionPart::HmacKey => {
                    format!("export only the HMAC key of {versions} of {key} once, in plaintext")
                }
                VersionPart::Wrapped { destination, version, public_key } => format!(
                    "export the material of {versions} of {key} once, wrapped for version {version} of {} \
                     (public key with SHA-256 {})",
                    words.key(destination),
                    hex(public_key)
                ),
                VersionPart::PublicKey => format!("get the public keys of {versions} of {key}"),
            },
            Self::ReEncrypt { ciphertext, version, to } => {
                let version = version.map(|number| format!("version {number} of "));
                let associated_data = match &to.associated_data {
                    Some(hash) => format!("one encryption context (SHA-256 {})", hex(hash)),
                    None => "no encryption context".to_owned(),
                };
                format!(
                    "re-encrypt one ciphertext (SHA-256 {}) from {}{key} to {} with {associated_data}, \
                     without returning its plaintext",
                    hex(ciphertext),
                    version.unwrap_or_default(),
                    words.key(&to.key)
                )
            }
            Self::WrappedDataKey { bytes, context } => format!(
                "generate one {bytes}-byte data key with {}, without returning its plaintext",
                derived(context)
            ),
            Self::WrappedDataKeyPair { algorithm, context } => format!(
                "generate one {algorithm} data key pair with {}, without returning its plaintext",
                derived(context)
            ),
        }
    }
}
