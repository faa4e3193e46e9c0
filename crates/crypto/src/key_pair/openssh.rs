//! Converts OpenSSH private keys.

use super::der::{self, Der};
use super::import::ImportError;
use conclave_formats::Algorithm;
use num_bigint::BigUint;
use ssh_key::private::KeypairData;
use ssh_key::{EcdsaCurve, Mpint, PrivateKey};
use zeroize::Zeroizing;

/// The first bytes of an OpenSSH private key, after base64 decoding.
pub const MAGIC: &[u8] = b"openssh-key-v1\0";

/// Returns the key in PKCS #8.
pub(super) fn to_pkcs8(bytes: &[u8]) -> Result<Der, ImportError> {
    match PrivateKey::from_bytes(bytes).map_err(|_| ImportError::Damaged)?.key_data() {
        KeypairData::Encrypted(_) => Err(ImportError::Encrypted),
        KeypairData::Ed25519(pair) => {
            let seed = Zeroizing::new(pair.private.to_bytes());
            Ok(der::private_key(Algorithm::Ed25519, &der::octet_string(&seed[..])))
        }
        KeypairData::Ecdsa(pair) => {
            let algorithm = match pair.curve() {
                EcdsaCurve::NistP256 => Algorithm::EcdsaP256,
                EcdsaCurve::NistP384 => Algorithm::EcdsaP384,
                EcdsaCurve::NistP521 => Algorithm::EcdsaP521,
            };
            Ok(der::private_key(algorithm, &der::ec_private_key(pair.private_key_bytes())))
        }
        KeypairData::Rsa(pair) => {
            let number = |it: &Mpint| BigUint::from_bytes_be(it.as_bytes());
            let (public, private) = (pair.public(), pair.private());
            let [n, e, d, p, q, inverse] =
                [public.n(), public.e(), private.d(), private.p(), private.q(), private.iqmp()]
                    .map(number);
            if p.bits() < 2 || q.bits() < 2 {
                return Err(ImportError::Damaged);
            }
            // OpenSSH omits the two exponents for the Chinese remainder theorem.
            let (dp, dq) = (&d % (&p - 1_u8), &d % (&q - 1_u8));
            let pkcs1 = Der::new(der::integers(&[BigUint::ZERO, n, e, d, p, q, dp, dq, inverse]));
            Ok(der::private_key(Algorithm::Rsa2048, &pkcs1))
        }
        _ => Err(ImportError::Unsupported),
    }
}
