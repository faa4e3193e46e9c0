//! The table of key algorithms.

use crate::limits::MAX_SECRET;
use std::fmt;

/// Declares [`Algorithm`] together with its table, so that no algorithm lacks a row.
macro_rules! algorithms {
    ($($(#[$doc:meta])* $name:ident = $number:literal => $spec:expr,)*) => {
        /// The algorithm of a key. Its number is stored in ciphertexts, wrapped material and the replicated state, so
        /// numbers are never reused. Its name is for user input and output.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum Algorithm {
            $($(#[$doc])* $name = $number,)*
        }

        impl Algorithm {
            /// All algorithms, in ascending order of their number.
            pub const ALL: [Algorithm; [$($number),*].len()] = [$(Algorithm::$name),*];

            /// Returns the algorithm's row of the table.
            pub const fn spec(self) -> AlgorithmSpec {
                match self {
                    $(Algorithm::$name => $spec,)*
                }
            }
        }
    };
}

algorithms! {
    /// AES-256-GCM-SIV (RFC 8452). The default for symmetric keys because it tolerates a repeated nonce, and several
    /// nodes generate nonces independently for one key.
    Aes256GcmSiv = 1 => AlgorithmSpec {
        name: "aes-256-gcm-siv",
        kind: KeyKind::Aead,
        summary: "encrypts",
        generated_len: 32,
        imported: ImportedLen::OneOf(&[16, 24, 32], "an AES key must have 16, 24 or 32 bytes"),
        since: 1,
    },
    /// Opaque bytes, such as a password or another system's key, that Conclave only stores and exports.
    Secret = 2 => AlgorithmSpec {
        name: "secret",
        kind: KeyKind::Secret,
        summary: "is only stored and exported",
        generated_len: 32,
        imported: ImportedLen::UpTo(MAX_SECRET),
        since: 5,
    },
}

/// The properties of an [`Algorithm`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct AlgorithmSpec {
    /// The name on the command line, in JSON and in configuration.
    pub name: &'static str,
    /// Which operations its keys support.
    pub kind: KeyKind,
    /// What its keys do, for help texts. It follows the name in a sentence.
    pub summary: &'static str,
    /// The length, in bytes, of the key material that Conclave generates.
    pub generated_len: usize,
    /// The lengths that imported key material may have.
    pub imported: ImportedLen,
    /// The feature level that a cluster needs before such a key is created.
    pub since: u32,
}

/// A family of algorithms that support the same operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyKind {
    /// Authenticated encryption with associated data.
    Aead,
    /// Stored bytes that support only export.
    Secret,
}

/// The lengths, in bytes, that imported key material may have.
#[derive(Clone, Copy, Debug)]
pub enum ImportedLen {
    /// One of these lengths, with the sentence that names them in an error.
    OneOf(&'static [usize], &'static str),
    /// From one byte up to this length.
    UpTo(usize),
}

impl Algorithm {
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
        self.spec().name
    }

    /// Returns the length, in bytes, of the key material that Conclave generates.
    pub const fn key_len(self) -> usize {
        self.spec().generated_len
    }

    /// Whether imported key material may have this length in bytes.
    pub const fn takes(self, len: usize) -> bool {
        match self.spec().imported {
            ImportedLen::UpTo(max) => 0 < len && len <= max,
            ImportedLen::OneOf(mut lengths, _) => loop {
                match lengths {
                    [first, rest @ ..] if *first != len => lengths = rest,
                    _ => break !lengths.is_empty(),
                }
            },
        }
    }

    /// Whether keys of this algorithm can encrypt and decrypt.
    pub const fn is_cipher(self) -> bool {
        matches!(self.spec().kind, KeyKind::Aead)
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
    fn numbers_lead_back_to_the_algorithm() {
        for algorithm in Algorithm::ALL {
            assert_eq!(Algorithm::from_number(algorithm.number()), Some(algorithm));
        }
        assert_eq!(Algorithm::from_number(0), None);
        assert_eq!(Algorithm::from_number(3), None);
    }
}
