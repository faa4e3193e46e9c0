//! A key pair that exists only in the host's memory, until its session ends.
//!
//! Java asks for the same session key whether it wants a key for one TLS handshake or one that it will store. Such a key
//! therefore reaches the cluster only when the host stores it. The host can read it, and so use it for ECDH in software.

use crate::failure::{Failure, Result};
use crate::operations::digest;
use aws_lc_rs::digest::Digest;
use aws_lc_rs::encoding::{AsBigEndian, AsDer};
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{self, EcdsaKeyPair, KeyPair, RsaEncoding, RsaKeyPair};
use conclave_client::v1;
use conclave_formats::Algorithm;
use conclave_formats::signature::Hash;
use cryptoki_sys::*;
use der::Decode;
use der::asn1::{AnyRef, UintRef};
use std::collections::BTreeMap;
use zeroize::Zeroizing;

/// The secret values of an RSA key, in the order of PKCS #1.
pub(crate) const RSA_SECRETS: [CK_ATTRIBUTE_TYPE; 6] = [
    CKA_PRIVATE_EXPONENT,
    CKA_PRIME_1,
    CKA_PRIME_2,
    CKA_EXPONENT_1,
    CKA_EXPONENT_2,
    CKA_COEFFICIENT,
];

pub(crate) struct SessionKey {
    signer: Signer,
    /// A SubjectPublicKeyInfo.
    pub(crate) public_key: Vec<u8>,
    pub(crate) secrets: BTreeMap<CK_ATTRIBUTE_TYPE, Zeroizing<Vec<u8>>>,
}

enum Signer {
    Rsa(RsaKeyPair),
    /// With the only hash that AWS-LC accepts for the key.
    Ecdsa(EcdsaKeyPair, Hash),
}

impl SessionKey {
    pub(crate) fn generate(algorithm: Algorithm) -> Result<Self> {
        let key = match algorithm {
            Algorithm::Rsa2048 => Self::rsa(KeySize::Rsa2048),
            Algorithm::Rsa3072 => Self::rsa(KeySize::Rsa3072),
            Algorithm::Rsa4096 => Self::rsa(KeySize::Rsa4096),
            Algorithm::EcdsaP256 => {
                Self::ecdsa(&signature::ECDSA_P256_SHA256_FIXED_SIGNING, Hash::Sha256)
            }
            Algorithm::EcdsaP384 => {
                Self::ecdsa(&signature::ECDSA_P384_SHA384_FIXED_SIGNING, Hash::Sha384)
            }
            Algorithm::EcdsaP521 => {
                Self::ecdsa(&signature::ECDSA_P521_SHA512_FIXED_SIGNING, Hash::Sha512)
            }
            _ => {
                let reason = format!("a session key cannot be {algorithm}; set CKA_TOKEN to true");
                return Err(Failure::new(CKR_TEMPLATE_INCONSISTENT, reason));
            }
        };
        Ok(key.ok_or(CKR_FUNCTION_FAILED)?)
    }

    /// Signs as a node would. The salt of PSS is as long as the digest.
    pub(crate) fn sign(&self, request: &v1::SignRequest) -> Option<Vec<u8>> {
        let given = request.digest.as_deref()?;
        let import =
            |value: &[u8], hash| Digest::import_less_safe(value, digest::algorithm(hash)).ok();

        match &self.signer {
            Signer::Ecdsa(key, hash) => {
                let fitted = import(&digest::fit_for_ecdsa(given, *hash), *hash)?;
                Some(key.sign_digest(&fitted).ok()?.as_ref().to_vec())
            }
            Signer::Rsa(key) => {
                let hash = request.hash.parse().ok()?;
                let encoding = rsa_encoding(hash, request.salt_length.is_some());
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign_digest(encoding, &import(given, hash)?, &mut signature).ok()?;
                Some(signature)
            }
        }
    }

    fn rsa(size: KeySize) -> Option<Self> {
        let key = RsaKeyPair::generate(size).ok()?;
        let public_key = key.public_key().as_der().ok()?.as_ref().to_vec();

        let pkcs8 = key.as_der().ok()?;
        let pkcs1 = Vec::<AnyRef<'_>>::from_der(pkcs8.as_ref()).ok()?.get(2)?.value();
        // The secrets follow the version, the modulus and the public exponent.
        let numbers = Vec::<UintRef<'_>>::from_der(pkcs1).ok()?.into_iter().skip(3);
        let values = numbers.map(|number| Zeroizing::new(number.as_bytes().to_vec()));
        let secrets = RSA_SECRETS.into_iter().zip(values).collect();

        Some(Self { signer: Signer::Rsa(key), public_key, secrets })
    }

    fn ecdsa(curve: &'static signature::EcdsaSigningAlgorithm, hash: Hash) -> Option<Self> {
        let key = EcdsaKeyPair::generate(curve).ok()?;
        let public_key = key.public_key().as_der().ok()?.as_ref().to_vec();
        let scalar = Zeroizing::new(key.private_key().as_be_bytes().ok()?.as_ref().to_vec());

        Some(Self {
            signer: Signer::Ecdsa(key, hash),
            public_key,
            secrets: [(CKA_VALUE, scalar)].into(),
        })
    }
}

fn rsa_encoding(hash: Hash, is_pss: bool) -> &'static dyn RsaEncoding {
    match (hash, is_pss) {
        (Hash::Sha384, false) => &signature::RSA_PKCS1_SHA384,
        (Hash::Sha512, false) => &signature::RSA_PKCS1_SHA512,
        (_, false) => &signature::RSA_PKCS1_SHA256,
        (Hash::Sha384, true) => &signature::RSA_PSS_SHA384,
        (Hash::Sha512, true) => &signature::RSA_PSS_SHA512,
        (_, true) => &signature::RSA_PSS_SHA256,
    }
}
