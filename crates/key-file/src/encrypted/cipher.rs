//! The ciphers with which OpenSSL encrypts private keys, all in CBC mode.

use aws_lc_rs::cipher::{self as lc, DecryptingKey, DecryptionContext, UnboundCipherKey};
use conclave_crypto::key_pair::der::Der;
use des::TdesEde3;
use des::cipher::{Block, BlockCipherDecrypt, KeyInit};

/// A block cipher in CBC mode.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cipher {
    Aes128,
    Aes192,
    Aes256,
    /// The default of `openssl genrsa -des3`, and of `openssl req` before version 3.5.
    TripleDes,
}

/// Each cipher's name in a `DEK-Info` header, and its object identifier in PBES2.
const NAMES: [(Cipher, &str, &str); 4] = [
    (Cipher::Aes128, "AES-128-CBC", "2.16.840.1.101.3.4.1.2"),
    (Cipher::Aes192, "AES-192-CBC", "2.16.840.1.101.3.4.1.22"),
    (Cipher::Aes256, "AES-256-CBC", "2.16.840.1.101.3.4.1.42"),
    (Cipher::TripleDes, "DES-EDE3-CBC", "1.2.840.113549.3.7"),
];

impl Cipher {
    /// Returns the cipher with this name or object identifier.
    pub(super) fn named(name: &str) -> Option<Self> {
        NAMES.into_iter().find(|it| it.1.eq_ignore_ascii_case(name) || it.2 == name).map(|it| it.0)
    }

    pub(super) fn key_len(self) -> usize {
        match self {
            Self::Aes128 => 16,
            Self::Aes192 | Self::TripleDes => 24,
            Self::Aes256 => 32,
        }
    }

    pub(super) fn block_len(self) -> usize {
        if self == Self::TripleDes { 8 } else { 16 }
    }

    /// Decrypts whole blocks and removes the padding of PKCS #7. Returns `None` if the padding is invalid.
    pub(super) fn decrypt(self, key: &[u8], iv: &[u8], ciphertext: &[u8]) -> Option<Der> {
        let mut plain = Der::new(ciphertext.to_vec());
        match self {
            Self::Aes128 => decrypt_aes(&lc::AES_128, key, iv, &mut plain),
            Self::Aes192 => decrypt_aes(&lc::AES_192, key, iv, &mut plain),
            Self::Aes256 => decrypt_aes(&lc::AES_256, key, iv, &mut plain),
            Self::TripleDes => decrypt_triple_des(key, &[iv, ciphertext].concat(), &mut plain),
        }?;
        let padding = *plain.last()?;
        let len = plain.len().checked_sub(padding.into()).filter(|_| padding > 0)?;
        plain[len..].iter().all(|byte| *byte == padding).then(|| Der::new(plain[..len].to_vec()))
    }
}

fn decrypt_aes(
    algorithm: &'static lc::Algorithm,
    key: &[u8],
    iv: &[u8],
    data: &mut [u8],
) -> Option<()> {
    let key = DecryptingKey::cbc(UnboundCipherKey::new(algorithm, key).ok()?).ok()?;
    key.decrypt(data, DecryptionContext::Iv128(iv.try_into().ok()?)).ok().map(drop)
}

/// `chain` is the IV followed by the ciphertext, so that each byte of `data` is combined with the one at its own position.
fn decrypt_triple_des(key: &[u8], chain: &[u8], data: &mut [u8]) -> Option<()> {
    let cipher = TdesEde3::new_from_slice(key).ok()?;
    for block in data.chunks_exact_mut(Cipher::TripleDes.block_len()) {
        cipher.decrypt_block(<&mut Block<TdesEde3>>::try_from(block).ok()?);
    }
    data.iter_mut().zip(chain).for_each(|(byte, previous)| *byte ^= previous);
    Some(())
}
