//! AES-256-GCM-SIV (RFC 8452).

use super::aead::AeadKey;
use crate::canonical::CanonicalEncoder;
use crate::hierarchy::kdf;
use aws_lc_rs::aead::AES_256_GCM_SIV;
use conclave_formats::Algorithm;
use zeroize::Zeroizing;

const KEY_LEN: usize = 32;

/// Loads an AES key. An imported key of 128 or 192 bits is expanded to 256 bits, which does not change its strength.
pub(super) fn load(material: &[u8]) -> AeadKey {
    let load = |key| AeadKey::new(Algorithm::Aes256GcmSiv, &AES_256_GCM_SIV, key);
    if material.len() == KEY_LEN {
        return load(material);
    }
    let mut expanded = Zeroizing::new([0; KEY_LEN]);
    let context = CanonicalEncoder::new("conclave/aes-256-gcm-siv/v1").finish();
    kdf::derive("conclave/short-aes-key/v1", material, &context, &mut expanded[..]);
    load(&expanded[..])
}
