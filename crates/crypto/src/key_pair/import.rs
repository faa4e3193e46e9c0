//! Reads private keys in PKCS #8, PKCS #1, SEC 1 and OpenSSH format, as PEM or DER, and refuses weak ones.

use super::der::{self, Der};
use super::openssh;
use crate::algorithm::LoadedKey;
use crate::algorithm::signing::SignatureRequest;
use crate::hierarchy::KeyMaterial;
use crate::secret::SecretBytes;
use conclave_formats::text::{InputError, InputText};
use conclave_formats::{Algorithm, KeyKind, wiping_deep_stack};
use num_bigint::BigUint;

const LABELS: [&str; 4] =
    ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY", "OPENSSH PRIVATE KEY"];
const PUBLIC_LABELS: [&str; 3] = ["PUBLIC KEY", "RSA PUBLIC KEY", "CERTIFICATE"];
const WHAT: &str = "private key";
/// The smallest private key in DER is longer than every AES key.
const MIN_DER_LEN: usize = 33;
/// A random key of 16 or more bytes has fewer different bytes with a probability below 2^-40.
const MIN_DIFFERENT_BYTES: usize = 8;
/// The limits of FIPS 186-5, appendix A.1: on the public exponent, and on how many leading bits the primes may share.
const MIN_RSA_EXPONENT: u32 = 65_537;
const MAX_SHARED_PRIME_BITS: u64 = 100;

/// Why a private key cannot be imported. No error holds any part of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// The input is in none of the formats.
    #[error("expected a private key in PKCS #8, PKCS #1, SEC 1 or OpenSSH format, as PEM or DER")]
    NotAKey,
    /// The input has only the public half.
    #[error("this is a public key or a certificate, not a private key")]
    Public,
    /// The PEM text cannot be read.
    #[error(transparent)]
    Text(InputError),
    /// The key has a passphrase.
    #[error(
        "the private key is encrypted; remove its passphrase with `openssl pkey` or `ssh-keygen -p`"
    )]
    Encrypted,
    /// The key's structure or numbers are inconsistent.
    #[error("the private key is damaged")]
    Damaged,
    /// No algorithm has such keys.
    #[error("the key's algorithm, curve or size is not supported")]
    Unsupported,
    /// The key is of another algorithm than the one requested.
    #[error("this is a key for {found}, not for {wanted}")]
    OtherAlgorithm {
        /// An algorithm that the key has.
        found: Algorithm,
        /// The requested algorithm.
        wanted: Algorithm,
    },
    /// An ML-KEM key without its expanded form.
    #[error(
        "the ML-KEM key has only its seed; convert it: openssl pkey -provparam ml-kem.output_formats=seed-priv"
    )]
    SeedOnly,
    /// The key could be guessed or computed.
    #[error("the key is weak: {0}")]
    Weak(&'static str),
}

/// A private key that has been parsed, but not yet checked.
pub struct ParsedPrivateKey {
    identifier: Vec<u8>,
    inner: Der,
}

impl ParsedPrivateKey {
    /// Parses a private key in any of the formats.
    pub fn parse(bytes: &[u8]) -> Result<Self, ImportError> {
        if bytes.starts_with(openssh::MAGIC)
            || (bytes.len() >= MIN_DER_LEN && der::fields(bytes).is_some())
        {
            return Self::of_binary(bytes);
        }
        let text = InputText::decode(bytes);
        let has = |word: &'static str| {
            text.parse_exact(|text| if text.contains(word) { Ok(()) } else { Err(()) }).is_ok()
        };
        match text.pem(&LABELS, WHAT) {
            _ if has("ENCRYPTED PRIVATE KEY") || has("4,ENCRYPTED") => Err(ImportError::Encrypted),
            Ok(keys) if keys.len() == 1 => Self::of_binary(&keys[0]),
            Ok(_) => Err(ImportError::Text(InputError::Several { what: WHAT })),
            Err(error) if has("PRIVATE KEY") => Err(ImportError::Text(error)),
            Err(_)
                if text.pem(&PUBLIC_LABELS, WHAT).is_ok()
                    || has("ssh-ed25519 ")
                    || has("ssh-rsa ")
                    || has("ecdsa-sha2-") =>
            {
                Err(ImportError::Public)
            }
            Err(_) => Err(ImportError::NotAKey),
        }
    }

    fn of_binary(bytes: &[u8]) -> Result<Self, ImportError> {
        if bytes.starts_with(openssh::MAGIC) {
            return Self::of_binary(&openssh::to_pkcs8(bytes)?);
        }
        if let Some((identifier, inner)) = der::read_private_key(bytes) {
            return Ok(Self { identifier, inner });
        }
        let bare = |algorithm| {
            Ok(Self { identifier: der::identifier(algorithm), inner: Der::new(bytes.to_vec()) })
        };
        match &der::fields(bytes).ok_or(ImportError::Damaged)?[..] {
            [_, _, _, _, _, _, _, _, _, ..] => bare(Algorithm::Rsa2048),
            [_, scalar, curve, ..] if der::octets(scalar).is_some() => {
                let is_its = |it: &Algorithm| {
                    der::curve(*it).is_some_and(|oid| curve.get(2..) == Some(&oid))
                };
                bare(Algorithm::ALL.into_iter().find(is_its).ok_or(ImportError::Unsupported)?)
            }
            [scheme, data]
                if scheme.first() == Some(&der::SEQUENCE) && der::octets(data).is_some() =>
            {
                Err(ImportError::Encrypted)
            }
            _ if der::read_public_key(bytes).is_some() => Err(ImportError::Public),
            _ => Err(ImportError::NotAKey),
        }
    }

    /// Returns `wanted` if the key fits it. Without a wish, returns the key's algorithm, preferring one that signs.
    pub fn algorithm(&self, wanted: Option<Algorithm>) -> Result<Algorithm, ImportError> {
        let bits = self.rsa_numbers()?.map(|[n, ..]| n.bits() as usize);
        if bits.is_some_and(|bits| bits < 2_048) {
            return Err(ImportError::Weak("an RSA key needs at least 2048 bits"));
        }
        let fits = |it: &Algorithm| {
            it.is_key_pair() && it.rsa_bits() == bits && der::identifier(*it) == self.identifier
        };
        let found = Algorithm::ALL.into_iter().find(fits).ok_or(ImportError::Unsupported)?;
        match wanted {
            Some(wanted) if !fits(&wanted) => Err(ImportError::OtherAlgorithm { found, wanted }),
            _ => Ok(wanted.unwrap_or(found)),
        }
    }

    /// Returns the modulus, the public exponent and the primes, if this is an RSA key.
    fn rsa_numbers(&self) -> Result<Option<[BigUint; 4]>, ImportError> {
        if self.identifier != der::identifier(Algorithm::Rsa2048) {
            return Ok(None);
        }
        let numbers =
            der::read_integers(&self.inner).and_then(|all| <[BigUint; 9]>::try_from(all).ok());
        let [_, n, e, _, p, q, ..] = numbers.ok_or(ImportError::Unsupported)?;
        Ok(Some([n, e, p, q]))
    }

    /// Checks the key, which takes some milliseconds for RSA, and returns it as material for `algorithm`.
    pub fn material(&self, algorithm: Algorithm) -> Result<KeyMaterial, ImportError> {
        wiping_deep_stack(|| {
            self.algorithm(Some(algorithm))?;
            let pkcs8 = der::private_key(algorithm, &self.checked_inner(algorithm)?);
            let material = KeyMaterial::from_secret(algorithm, SecretBytes::copy_from(&pkcs8));
            material.ok().filter(works).ok_or(ImportError::Damaged)
        })
    }

    /// Returns the inner key in the form that aws-lc loads, unless it is weak.
    fn checked_inner(&self, algorithm: Algorithm) -> Result<Der, ImportError> {
        if let Some([n, e, p, q]) = self.rsa_numbers()? {
            let distance = if p > q { &p - &q } else { &q - &p };
            return match () {
                () if e < MIN_RSA_EXPONENT.into() => {
                    Err(ImportError::Weak("the public exponent is below 65537"))
                }
                () if distance.bits() + MAX_SHARED_PRIME_BITS <= n.bits() / 2 => {
                    Err(ImportError::Weak("its primes are too close"))
                }
                () if p.bits().abs_diff(q.bits()) > 1 => {
                    Err(ImportError::Weak("its primes differ in size"))
                }
                () => Ok(self.inner.clone()),
            };
        }
        let fields = der::fields(&self.inner).unwrap_or_default();
        let octets = |der: &[u8]| der::octets(der).ok_or(ImportError::Damaged);
        let is_kem = algorithm.spec().kind == KeyKind::Encapsulation;
        let (secret, inner) = match (&fields[..], der::octets(&self.inner)) {
            ([_, scalar, ..], _) if der::curve(algorithm).is_some() => {
                (octets(scalar)?, self.inner.clone())
            }
            // ML-DSA and ML-KEM keys have a seed, an expanded key, or both.
            ([seed, expanded], _) if is_kem => (octets(seed)?, expanded.clone()),
            ([seed, _], _) => (octets(seed)?, der::seed(&octets(seed)?)),
            (_, Some(secret)) => (secret, self.inner.clone()),
            _ if is_kem => return Err(ImportError::SeedOnly),
            _ => (self.inner.clone(), self.inner.clone()),
        };
        check_random(&secret).map(|()| inner)
    }
}

/// Refuses a secret that is too short, or evidently not random.
pub fn check_random(secret: &[u8]) -> Result<(), ImportError> {
    let different = (0..=u8::MAX).filter(|byte| secret.contains(byte)).count();
    match (secret.len(), different) {
        (..16, _) => Err(ImportError::Weak("it has fewer than 16 bytes")),
        (_, ..MIN_DIFFERENT_BYTES) => Err(ImportError::Weak("it consists of a few repeated bytes")),
        _ => Ok(()),
    }
}

/// Whether the key loads, and its two halves belong together.
fn works(material: &KeyMaterial) -> bool {
    match LoadedKey::new(material) {
        Some(LoadedKey::Signing(key)) => {
            let request = SignatureRequest::default();
            request
                .input(material.algorithm())
                .is_ok_and(|input| key.sign(&input).is_some_and(|it| key.verify(&input, &it)))
        }
        Some(LoadedKey::Encapsulation(key)) => {
            key.encapsulate().is_some_and(|(secret, ciphertext)| {
                key.decapsulate(&ciphertext).is_ok_and(|it| it.expose() == secret.expose())
            })
        }
        loaded => loaded.is_some(),
    }
}
