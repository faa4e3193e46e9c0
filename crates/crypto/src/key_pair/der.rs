//! The DER structures around keys: PKCS #8 (RFC 5958), SubjectPublicKeyInfo (RFC 5280) and SEC 1 (RFC 5915).

use conclave_formats::Algorithm;
use der::asn1::{AnyRef, BitStringRef, ObjectIdentifier, UintRef};
use der::{Decode, Encode, Tag, TagNumber, Tagged};
use num_bigint::BigUint;
use zeroize::Zeroizing;

/// The first byte of a SEQUENCE.
pub(super) const SEQUENCE: u8 = 0x30;

/// Bytes that may be secret.
pub type Der = Zeroizing<Vec<u8>>;

const SEED: Tag = Tag::ContextSpecific { constructed: false, number: TagNumber(0) };
const PUBLIC_KEY: Tag = Tag::ContextSpecific { constructed: false, number: TagNumber(1) };
const IS_SHORT: &str = "DER has room for far longer values than any key";

pub(crate) fn encode(tag: Tag, content: &[u8]) -> Vec<u8> {
    AnyRef::new(tag, content).and_then(|it| it.to_der()).expect(IS_SHORT)
}

fn content(tag: Tag, der: &[u8]) -> Option<Der> {
    AnyRef::from_der(der).ok().filter(|it| it.tag() == tag).map(|it| Der::new(it.value().to_vec()))
}

pub(crate) fn oid(dotted: &str) -> Vec<u8> {
    encode(Tag::ObjectIdentifier, ObjectIdentifier::new_unwrap(dotted).as_bytes())
}

/// Returns the object identifier of an ECDSA or ECDH algorithm's curve.
pub(super) fn curve(algorithm: Algorithm) -> Option<Vec<u8>> {
    Some(oid(match algorithm {
        Algorithm::EcdsaP256 | Algorithm::EcdhP256 => "1.2.840.10045.3.1.7",
        Algorithm::EcdsaP384 | Algorithm::EcdhP384 => "1.3.132.0.34",
        Algorithm::EcdsaP521 | Algorithm::EcdhP521 => "1.3.132.0.35",
        Algorithm::EcdsaSecp256k1 => "1.3.132.0.10",
        _ => return None,
    }))
}

/// Returns the AlgorithmIdentifier of a key pair.
pub fn identifier(algorithm: Algorithm) -> Vec<u8> {
    let (name, parameters) = match algorithm {
        Algorithm::Ed25519 => ("1.3.101.112", None),
        Algorithm::X25519 => ("1.3.101.110", None),
        Algorithm::MlDsa44 => ("2.16.840.1.101.3.4.3.17", None),
        Algorithm::MlDsa65 => ("2.16.840.1.101.3.4.3.18", None),
        Algorithm::MlDsa87 => ("2.16.840.1.101.3.4.3.19", None),
        Algorithm::MlKem768 => ("2.16.840.1.101.3.4.4.2", None),
        Algorithm::MlKem1024 => ("2.16.840.1.101.3.4.4.3", None),
        _ if algorithm.rsa_bits().is_some() => {
            ("1.2.840.113549.1.1.1", Some(encode(Tag::Null, &[])))
        }
        _ => ("1.2.840.10045.2.1", curve(algorithm)),
    };
    sequence(&[&oid(name), &parameters.unwrap_or_default()])
}

/// Encodes a SEQUENCE of encoded fields.
pub(crate) fn sequence(fields: &[&[u8]]) -> Vec<u8> {
    encode(Tag::Sequence, &Der::new(fields.concat()))
}

/// Returns the encoded fields of a SEQUENCE.
pub fn fields(der: &[u8]) -> Option<Vec<Der>> {
    Vec::<AnyRef<'_>>::from_der(der).ok()?.iter().map(|it| it.to_der().ok().map(Der::new)).collect()
}

/// Encodes an OCTET STRING.
pub fn octet_string(bytes: &[u8]) -> Der {
    Der::new(encode(Tag::OctetString, bytes))
}

/// Returns the content of an OCTET STRING.
pub fn octets(der: &[u8]) -> Option<Der> {
    content(Tag::OctetString, der)
}

/// Encodes the seed of an ML-DSA key.
pub fn seed(bytes: &[u8]) -> Der {
    Der::new(encode(SEED, bytes))
}

/// Returns the seed of an ML-DSA or ML-KEM key that has nothing else.
pub(crate) fn read_seed(der: &[u8]) -> Option<Der> {
    content(SEED, der)
}

/// Encodes a SEQUENCE of non-negative INTEGERs.
pub fn integers(numbers: &[BigUint]) -> Vec<u8> {
    let bytes: Vec<Der> = numbers.iter().map(|it| Der::new(it.to_bytes_be())).collect();
    let numbers: Result<Vec<_>, _> = bytes.iter().map(|it| UintRef::new(it)).collect();
    numbers.and_then(|it| it.to_der()).expect(IS_SHORT)
}

/// Decodes a SEQUENCE of non-negative INTEGERs, such as an ECDSA signature or an RSA key in PKCS #1.
pub fn read_integers(der: &[u8]) -> Option<Vec<BigUint>> {
    Some(
        Vec::<UintRef<'_>>::from_der(der)
            .ok()?
            .iter()
            .map(|it| BigUint::from_bytes_be(it.as_bytes()))
            .collect(),
    )
}

/// Encodes an elliptic-curve private key in SEC 1, without its optional fields.
pub fn ec_private_key(scalar: &[u8]) -> Der {
    Der::new(sequence(&[&encode(Tag::Integer, &[1]), &octet_string(scalar)]))
}

/// Encodes an elliptic-curve private key in SEC 1, with its curve and its public point.
pub(crate) fn full_ec_private_key(
    algorithm: Algorithm,
    scalar: &[u8],
    point: &[u8],
) -> Option<Der> {
    let tagged = |number, der: &[u8]| {
        encode(Tag::ContextSpecific { constructed: true, number: TagNumber(number) }, der)
    };
    let (curve, point) = (
        tagged(0, &curve(algorithm)?),
        tagged(1, &encode(Tag::BitString, &[&[0], point].concat())),
    );
    Some(Der::new(sequence(&[&encode(Tag::Integer, &[1]), &octet_string(scalar), &curve, &point])))
}

/// Encodes a private key in PKCS #8. `inner` is in the algorithm's own format.
pub fn private_key(algorithm: Algorithm, inner: &[u8]) -> Der {
    identified_private_key(&identifier(algorithm), inner)
}

/// Like [`private_key`], with an encoded AlgorithmIdentifier.
pub(super) fn identified_private_key(identifier: &[u8], inner: &[u8]) -> Der {
    Der::new(sequence(&[&encode(Tag::Integer, &[0]), identifier, &octet_string(inner)]))
}

/// Encodes a private key in version 2 of PKCS #8, which carries the bare public key.
pub fn private_key_with_public(identifier: &[u8], inner: &[u8], public: &[u8]) -> Der {
    let public = encode(PUBLIC_KEY, &[&[0], public].concat());
    Der::new(sequence(&[&encode(Tag::Integer, &[1]), identifier, &octet_string(inner), &public]))
}

/// Returns the AlgorithmIdentifier and the inner key of a private key in PKCS #8.
pub fn read_private_key(der: &[u8]) -> Option<(Vec<u8>, Der)> {
    let [version, identifier, inner, ..] = &fields(der)?[..] else { return None };
    let is_pkcs8 =
        u8::from_der(version).is_ok_and(|it| it <= 1) && identifier.first() == Some(&SEQUENCE);
    is_pkcs8.then_some((identifier.to_vec(), octets(inner)?))
}

/// Returns the public key that a private key in PKCS #8 may carry.
pub(super) fn attached_public_key(der: &[u8]) -> Option<Vec<u8>> {
    Some(content(PUBLIC_KEY, fields(der)?.last()?)?.get(1..)?.to_vec())
}

/// Encodes a SubjectPublicKeyInfo.
pub fn public_key(algorithm: Algorithm, key: &[u8]) -> Vec<u8> {
    sequence(&[&identifier(algorithm), &encode(Tag::BitString, &[&[0], key].concat())])
}

/// Returns the AlgorithmIdentifier and the key of a SubjectPublicKeyInfo.
pub fn read_public_key(der: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    let [identifier, key] = &fields(der)?[..] else { return None };
    Some((identifier.to_vec(), BitStringRef::from_der(key).ok()?.as_bytes()?.to_vec()))
}
