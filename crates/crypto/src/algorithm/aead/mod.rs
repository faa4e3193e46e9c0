//! Encryption and decryption of client data with an AEAD, using a precomputed cipher state.
//!
//! The AEAD's associated data is the canonical encoding of the envelope header and the caller's associated data. This
//! authenticates the header, and prevents moving bytes from one part to the other.

use crate::canonical::CanonicalEncoder;
use aws_lc_rs::aead::{self, Aad, LessSafeKey, Nonce, UnboundKey};
use conclave_core::ports::platform::Entropy;
use conclave_formats::Algorithm;
use conclave_formats::ciphertext::{Envelope, header_bytes};
use conclave_formats::limits::{
    HEADER_LEN, MAX_ASSOCIATED_DATA, MAX_PLAINTEXT, NONCE_LEN, TAG_LEN,
};
use uuid::Uuid;
use zeroize::Zeroizing;

/// An AEAD key for one key version, ready for use. aws-lc zeroizes the key on drop.
pub struct AeadKey {
    algorithm: Algorithm,
    cipher: LessSafeKey,
}

/// An error from encrypting client data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncryptError {
    /// The plaintext exceeds the limit for one call.
    #[error(
        "the plaintext is {found} bytes, but the limit is {MAX_PLAINTEXT}; encrypt larger data with a data key"
    )]
    PlaintextTooLarge {
        /// The length of the plaintext, in bytes.
        found: usize,
    },
    /// The associated data exceeds the limit for one call.
    #[error("the associated data is {found} bytes, but the limit is {MAX_ASSOCIATED_DATA}")]
    AssociatedDataTooLarge {
        /// The length of the associated data, in bytes.
        found: usize,
    },
}

/// The ciphertext failed authentication. A tampered ciphertext, wrong associated data and a wrong key all yield this
/// one error, so that it cannot serve as an oracle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the ciphertext or its associated data failed authentication; check that both are complete and unchanged"
)]
pub struct DecryptError;

impl AeadKey {
    /// Prepares `key`, which must have the length that `suite` takes.
    pub(super) fn new(algorithm: Algorithm, suite: &'static aead::Algorithm, key: &[u8]) -> Self {
        let key = conclave_formats::wiping_stack(|| UnboundKey::new(suite, key))
            .expect("the algorithm table admits only lengths that the cipher takes");
        Self { algorithm, cipher: LessSafeKey::new(key) }
    }

    /// Encrypts with a fresh random nonce and returns the encoded envelope.
    pub fn encrypt(
        &self,
        entropy: &dyn Entropy,
        key_id: Uuid,
        version: u32,
        plaintext: &[u8],
        associated_data: &[u8],
    ) -> Result<Vec<u8>, EncryptError> {
        if plaintext.len() > MAX_PLAINTEXT {
            return Err(EncryptError::PlaintextTooLarge { found: plaintext.len() });
        }
        if associated_data.len() > MAX_ASSOCIATED_DATA {
            return Err(EncryptError::AssociatedDataTooLarge { found: associated_data.len() });
        }
        let mut nonce = [0u8; NONCE_LEN];
        entropy.fill(&mut nonce);
        let header = header_bytes(key_id, version, self.algorithm, &nonce);
        let mut envelope = Vec::with_capacity(HEADER_LEN + plaintext.len() + TAG_LEN);
        envelope.extend_from_slice(&header);
        envelope.extend_from_slice(plaintext);
        let tag = self
            .cipher
            .seal_in_place_separate_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(bind(&header, associated_data)),
                &mut envelope[HEADER_LEN..],
            )
            .expect("every AEAD takes far more than our limits allow");
        envelope.extend_from_slice(tag.as_ref());
        Ok(envelope)
    }

    /// Decrypts an envelope. The caller must have selected this key by the envelope's key id and version.
    pub fn decrypt(
        &self,
        envelope: &Envelope,
        associated_data: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, DecryptError> {
        let too_large = associated_data.len() > MAX_ASSOCIATED_DATA
            || envelope.body_and_tag.len() > MAX_PLAINTEXT + TAG_LEN;
        if too_large || envelope.algorithm != self.algorithm {
            return Err(DecryptError);
        }
        let mut bytes = Zeroizing::new(envelope.body_and_tag.clone());
        let opened = self.cipher.open_in_place(
            Nonce::assume_unique_for_key(envelope.nonce),
            Aad::from(bind(&envelope.header_bytes(), associated_data)),
            &mut bytes,
        );
        let plain_len = opened.map_err(|_| DecryptError)?.len();
        bytes.truncate(plain_len);
        Ok(bytes)
    }
}

impl std::fmt::Debug for AeadKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DataKey").field("algorithm", &self.algorithm).finish_non_exhaustive()
    }
}

fn bind(header: &[u8], associated_data: &[u8]) -> Vec<u8> {
    CanonicalEncoder::new("conclave/ciphertext/v1").bytes(header).bytes(associated_data).finish()
}

#[cfg(test)]
mod tests;
