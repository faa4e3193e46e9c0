//! Transit's hash functions, and the HMACs that every transit key can make.

use crate::hierarchy::{KeyMaterial, MAC_KEY_LEN, kdf};
use crate::secret::SecretBytes;
use aws_lc_rs::{digest, hmac};
use conclave_formats::signature::Hash;
use conclave_formats::{KeyKind, wiping_stack};

/// A hash function, with what it can be used for besides hashing.
#[derive(Clone, Copy)]
pub struct TransitHash {
    /// Vault's name.
    pub name: &'static str,
    digest: &'static digest::Algorithm,
    hmac: Option<hmac::Algorithm>,
    /// Set if RSA signs with it.
    pub(super) native: Option<Hash>,
}

impl TransitHash {
    /// Returns the function with this name, where the empty name stands for SHA-256.
    pub fn named(name: &str) -> Result<Self, &'static str> {
        let (name, digest, hmac, native) = match name {
            "sha1" => (
                "sha1",
                &digest::SHA1_FOR_LEGACY_USE_ONLY,
                Some(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
                None,
            ),
            "sha2-224" => ("sha2-224", &digest::SHA224, Some(hmac::HMAC_SHA224), None),
            "sha2-256" | "" => {
                ("sha2-256", &digest::SHA256, Some(hmac::HMAC_SHA256), Some(Hash::Sha256))
            }
            "sha2-384" => {
                ("sha2-384", &digest::SHA384, Some(hmac::HMAC_SHA384), Some(Hash::Sha384))
            }
            "sha2-512" => {
                ("sha2-512", &digest::SHA512, Some(hmac::HMAC_SHA512), Some(Hash::Sha512))
            }
            "sha3-256" => ("sha3-256", &digest::SHA3_256, None, None),
            "sha3-384" => ("sha3-384", &digest::SHA3_384, None, None),
            "sha3-512" => ("sha3-512", &digest::SHA3_512, None, None),
            _ => {
                return Err(
                    "unsupported hash algorithm; use sha2-224, sha2-256, sha2-384, sha2-512, sha3-256, sha3-384 or sha3-512",
                );
            }
        };
        Ok(Self { name, digest, hmac, native })
    }

    /// Hashes `message`.
    pub fn digest(self, message: &[u8]) -> Vec<u8> {
        digest::digest(self.digest, message).as_ref().to_vec()
    }

    /// Whether [`Self::hmac`] works with this function.
    pub fn has_hmac(self) -> bool {
        self.hmac.is_some()
    }

    /// Returns the HMAC of `message`.
    pub fn hmac(self, material: &KeyMaterial, message: &[u8]) -> Option<Vec<u8>> {
        let (function, key) = (self.hmac?, mac_key(material));
        Some(wiping_stack(|| {
            hmac::sign(&hmac::Key::new(function, key.expose()), message).as_ref().to_vec()
        }))
    }

    /// Whether `mac` is the HMAC of `message`. Compares in constant time.
    pub fn verify_hmac(self, material: &KeyMaterial, message: &[u8], mac: &[u8]) -> bool {
        let key = mac_key(material);
        self.hmac.is_some_and(|function| {
            wiping_stack(|| {
                hmac::verify(&hmac::Key::new(function, key.expose()), message, mac).is_ok()
            })
        })
    }
}

/// Returns the key of a version's HMACs: an HMAC key itself, the one that was imported with it, or else a derived one.
pub fn mac_key(material: &KeyMaterial) -> SecretBytes {
    match &material.mac_key {
        _ if material.algorithm().spec().kind == KeyKind::Mac => {
            SecretBytes::copy_from(material.expose())
        }
        Some(key) => SecretBytes::copy_from(key.expose()),
        None => {
            let mut key = SecretBytes::zeroed(MAC_KEY_LEN);
            kdf::derive("conclave/transit-mac-key/v1", material.expose(), &[], key.expose_mut());
            key
        }
    }
}
