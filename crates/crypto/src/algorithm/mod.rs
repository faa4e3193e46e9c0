//! The algorithms of users' keys. Each kind of key has a type with its operations, and each algorithm a file that loads
//! it.

pub mod aead;
mod aes_gcm_siv;

use crate::hierarchy::KeyMaterial;
use aead::AeadKey;
use conclave_formats::Algorithm;

/// A key version that is ready for use.
#[derive(Debug)]
pub enum LoadedKey {
    /// A key that encrypts and decrypts.
    Aead(AeadKey),
}

impl LoadedKey {
    /// Prepares key material for use. Returns `None` for a secret, which supports only export.
    pub fn new(material: &KeyMaterial) -> Option<Self> {
        Some(match material.algorithm() {
            Algorithm::Aes256GcmSiv => Self::Aead(aes_gcm_siv::load(material.expose())),
            Algorithm::Secret => return None,
        })
    }
}

/// The type that has the operations of one kind of [`LoadedKey`].
pub trait LoadedKeyVariant {
    /// Returns the key if it is of this kind.
    fn of(key: &LoadedKey) -> Option<&Self>;
}

impl LoadedKeyVariant for AeadKey {
    fn of(key: &LoadedKey) -> Option<&Self> {
        let LoadedKey::Aead(key) = key;
        Some(key)
    }
}
