use crate::limits::MAX_SECRET;
use std::fmt;

/// The algorithm of a key. Its number is stored in ciphertexts, wrapped material and the replicated state, so numbers
/// are never reused. Its name is for user input and output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Algorithm {
    /// AES-256-GCM-SIV (RFC 8452). The default for symmetric keys because it tolerates a repeated nonce, and several
    /// nodes generate nonces independently for one key.
    Aes256GcmSiv = 1,
    /// Opaque bytes, such as a password or another system's key, that Conclave only stores and exports.
    Secret = 2,
}

impl Algorithm {
    /// All algorithms, in ascending order of their number.
    pub const ALL: [Algorithm; 2] = [Algorithm::Aes256GcmSiv, Algorithm::Secret];

    /// Returns the number that identifies the algorithm in every encoding.
    pub const fn number(self) -> u8 {
        self as u8
    }

    /// The algorithm with this number, if there is one.
    pub fn from_number(number: u8) -> Option<Algorithm> {
        Algorithm::ALL.into_iter().find(|algorithm| algorithm.number() == number)
    }

    /// The name on the command line, in JSON and in configuration.
    pub const fn name(self) -> &'static str {
        match self {
            Algorithm::Aes256GcmSiv => "aes-256-gcm-siv",
            Algorithm::Secret => "secret",
        }
    }

    /// The algorithm with this name (exact, lower case), if there is one.
    pub fn from_name(name: &str) -> Option<Algorithm> {
        Algorithm::ALL.into_iter().find(|algorithm| algorithm.name() == name)
    }

    /// Returns the length, in bytes, of the key material that Conclave generates.
    pub const fn key_len(self) -> usize {
        match self {
            Algorithm::Aes256GcmSiv | Algorithm::Secret => 32,
        }
    }

    /// Whether imported key material may have this length in bytes. For AES, any AES key length is allowed.
    pub const fn takes(self, len: usize) -> bool {
        match self {
            Algorithm::Aes256GcmSiv => matches!(len, 16 | 24 | 32),
            Algorithm::Secret => 0 < len && len <= MAX_SECRET,
        }
    }

    /// Whether keys of this algorithm can encrypt and decrypt.
    pub const fn is_cipher(self) -> bool {
        match self {
            Algorithm::Aes256GcmSiv => true,
            Algorithm::Secret => false,
        }
    }
}

impl fmt::Display for Algorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_names_lead_back_to_the_algorithm() {
        for algorithm in Algorithm::ALL {
            assert_eq!(Algorithm::from_number(algorithm.number()), Some(algorithm));
            assert_eq!(Algorithm::from_name(algorithm.name()), Some(algorithm));
        }
        assert_eq!(Algorithm::from_number(0), None);
        assert_eq!(Algorithm::from_number(3), None);
        assert_eq!(Algorithm::from_name("AES-256-GCM-SIV"), None);
    }
}
