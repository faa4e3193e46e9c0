//! The DER structures around keys: PKCS #8 (RFC 5958), SubjectPublicKeyInfo (RFC 5280) and SEC 1 (RFC 5915).

use conclave_formats::Algorithm;
use num_bigint::BigUint;
use yasna::models::ObjectIdentifier;
use yasna::{Tag, construct_der, parse_der};
use zeroize::Zeroizing;

/// The first byte of a SEQUENCE.
pub(crate) const SEQUENCE: u8 = 0x30;

/// Bytes that may be secret.
pub(crate) type Der = Zeroizing<Vec<u8>>;

const EC: &[u64] = &[1, 2, 840, 10_045, 2, 1];

/// Returns the object identifier of an ECDSA or ECDH algorithm's curve.
pub(super) fn curve(algorithm: Algorithm) -> Option<Vec<u8>> {
    let oid: &[u64] = match algorithm {
        Algorithm::EcdsaP256 | Algorithm::EcdhP256 => &[1, 2, 840, 10_045, 3, 1, 7],
        Algorithm::EcdsaP384 | Algorithm::EcdhP384 => &[1, 3, 132, 0, 34],
        Algorithm::EcdsaP521 | Algorithm::EcdhP521 => &[1, 3, 132, 0, 35],
        Algorithm::EcdsaSecp256k1 => &[1, 3, 132, 0, 10],
        _ => return None,
    };
    Some(construct_der(|to| to.write_oid(&ObjectIdentifier::from_slice(oid))))
}

/// Returns the AlgorithmIdentifier of a key pair.
pub(super) fn identifier(algorithm: Algorithm) -> Vec<u8> {
    let (oid, parameters): (&[u64], _) = match algorithm {
        Algorithm::Ed25519 => (&[1, 3, 101, 112], None),
        Algorithm::X25519 => (&[1, 3, 101, 110], None),
        Algorithm::MlDsa44 => (&[2, 16, 840, 1, 101, 3, 4, 3, 17], None),
        Algorithm::MlDsa65 => (&[2, 16, 840, 1, 101, 3, 4, 3, 18], None),
        Algorithm::MlDsa87 => (&[2, 16, 840, 1, 101, 3, 4, 3, 19], None),
        Algorithm::MlKem768 => (&[2, 16, 840, 1, 101, 3, 4, 4, 2], None),
        Algorithm::MlKem1024 => (&[2, 16, 840, 1, 101, 3, 4, 4, 3], None),
        _ if algorithm.rsa_bits().is_some() => {
            (&[1, 2, 840, 113_549, 1, 1, 1], Some(construct_der(|to| to.write_null())))
        }
        _ => (EC, curve(algorithm)),
    };
    let oid = construct_der(|to| to.write_oid(&ObjectIdentifier::from_slice(oid)));
    sequence(&[&oid, &parameters.unwrap_or_default()])
}

/// Encodes a SEQUENCE of encoded fields.
pub(super) fn sequence(fields: &[&[u8]]) -> Vec<u8> {
    construct_der(|to| {
        to.write_sequence(|to| fields.iter().for_each(|field| to.next().write_der(field)))
    })
}

/// Returns the encoded fields of a SEQUENCE.
pub(super) fn fields(der: &[u8]) -> Option<Vec<Der>> {
    parse_der(der, |from| from.collect_sequence_of(|field| field.read_der().map(Der::new))).ok()
}

pub(crate) fn octet_string(bytes: &[u8]) -> Der {
    Der::new(construct_der(|to| to.write_bytes(bytes)))
}

/// Returns the content of an OCTET STRING.
pub(crate) fn octets(der: &[u8]) -> Option<Der> {
    parse_der(der, |from| from.read_bytes()).ok().map(Der::new)
}

/// Encodes the seed of an ML-DSA key.
pub(crate) fn seed(bytes: &[u8]) -> Der {
    Der::new(construct_der(|to| {
        to.write_tagged_implicit(Tag::context(0), |to| to.write_bytes(bytes))
    }))
}

/// Encodes a SEQUENCE of non-negative INTEGERs.
pub(crate) fn integers(numbers: &[BigUint]) -> Vec<u8> {
    construct_der(|to| {
        to.write_sequence(|to| {
            numbers.iter().for_each(|it| to.next().write_bigint_bytes(&it.to_bytes_be(), true))
        })
    })
}

/// Decodes a SEQUENCE of INTEGERs, such as an ECDSA signature or an RSA key in PKCS #1.
pub(crate) fn read_integers(der: &[u8]) -> Option<Vec<BigUint>> {
    let read = |from: yasna::BERReader<'_, '_>| {
        Ok(BigUint::from_bytes_be(&Der::new(from.read_bigint_bytes()?.0)))
    };
    parse_der(der, |from| from.collect_sequence_of(read)).ok()
}

/// Encodes an elliptic-curve private key in SEC 1, without its optional fields.
pub(crate) fn ec_private_key(scalar: &[u8]) -> Der {
    Der::new(sequence(&[&construct_der(|to| to.write_u8(1)), &octet_string(scalar)]))
}

/// Encodes a private key in PKCS #8. `inner` is in the algorithm's own format.
pub(crate) fn private_key(algorithm: Algorithm, inner: &[u8]) -> Der {
    Der::new(sequence(&[
        &construct_der(|to| to.write_u8(0)),
        &identifier(algorithm),
        &octet_string(inner),
    ]))
}

/// Returns the AlgorithmIdentifier and the inner key of a private key in PKCS #8.
pub(crate) fn read_private_key(der: &[u8]) -> Option<(Vec<u8>, Der)> {
    let [_, identifier, inner, ..] = &fields(der)?[..] else { return None };
    (identifier.first() == Some(&SEQUENCE)).then_some((identifier.to_vec(), octets(inner)?))
}

/// Encodes a SubjectPublicKeyInfo.
pub(crate) fn public_key(algorithm: Algorithm, key: &[u8]) -> Vec<u8> {
    sequence(&[
        &identifier(algorithm),
        &construct_der(|to| to.write_bitvec_bytes(key, key.len() * 8)),
    ])
}

/// Returns the AlgorithmIdentifier and the key of a SubjectPublicKeyInfo.
pub(crate) fn read_public_key(der: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    let [identifier, key] = &fields(der)?[..] else { return None };
    let (key, bits) = parse_der(key, |from| from.read_bitvec_bytes()).ok()?;
    (bits == key.len() * 8).then(|| (identifier.to_vec(), key))
}
