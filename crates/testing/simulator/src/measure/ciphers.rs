//! Benchmarks for key wrapping, data encryption and the ciphertext envelope.

use conclave_crypto::algorithm::aead::AeadKey;
use conclave_crypto::hierarchy::wrap::{MaterialContext, unwrap_material, wrap_material};
use conclave_crypto::{Algorithm, KeyMaterial, WrappingKey};
use conclave_formats::ciphertext::Envelope;
use conclave_testkit::SeededEntropy;
use uuid::Uuid;

use super::BenchmarkMeter;

const KEY: Uuid = Uuid::from_u128(2);
const VERSION: u32 = 1;
const GENERATION: u32 = 1;
const ALGORITHM: Algorithm = Algorithm::Aes256GcmSiv;

pub(super) fn wrap(meter: &mut impl BenchmarkMeter) {
    let (wrapping, material) = keys();
    let wrap = |()| wrap_material(&wrapping, &context(), &material).expect("they belong together");
    meter.meter(|| (), wrap);
}

pub(super) fn unwrap(meter: &mut impl BenchmarkMeter) {
    let (wrapping, material) = keys();
    let wrapped = wrap_material(&wrapping, &context(), &material).expect("they belong together");
    let unwrap = |()| unwrap_material(&wrapping, &context(), &wrapped).expect("it is unchanged");
    meter.meter(|| (), unwrap);
}

pub(super) fn encrypt(length: usize, meter: &mut impl BenchmarkMeter) {
    let (entropy, plaintext) = (SeededEntropy::new(2), vec![7; length]);
    let key = aead_key(&keys().1);
    let encrypt = |()| key.encrypt(&entropy, KEY, VERSION, &plaintext, b"").expect("within limits");
    meter.meter(|| (), encrypt);
}

pub(super) fn decrypt(length: usize, meter: &mut impl BenchmarkMeter) {
    let key = aead_key(&keys().1);
    let envelope = Envelope::decode(&sealed(&key, length)).expect("just made");
    meter.meter(|| (), |()| key.decrypt(&envelope, b"").expect("it is unchanged"));
}

pub(super) fn encode(meter: &mut impl BenchmarkMeter) {
    let envelope = Envelope::decode(&sealed(&aead_key(&keys().1), 64)).expect("just made");
    meter.meter(|| (), |()| envelope.encode());
}

pub(super) fn decode(meter: &mut impl BenchmarkMeter) {
    let bytes = sealed(&aead_key(&keys().1), 64);
    meter.meter(|| (), |()| Envelope::decode(&bytes).expect("just made"));
}

fn keys() -> (WrappingKey, KeyMaterial) {
    let entropy = SeededEntropy::new(1);
    let wrapping = WrappingKey::generate(&entropy, GENERATION);
    (wrapping, KeyMaterial::generate(&entropy, ALGORITHM))
}

fn context() -> MaterialContext {
    MaterialContext {
        keyspace_id: Uuid::from_u128(1),
        key_id: KEY,
        version: VERSION,
        algorithm: ALGORITHM,
        generation: GENERATION,
    }
}

fn sealed(key: &AeadKey, length: usize) -> Vec<u8> {
    let made = key.encrypt(&SeededEntropy::new(2), KEY, VERSION, &vec![7; length], b"");
    made.expect("within limits")
}

fn aead_key(material: &conclave_crypto::KeyMaterial) -> AeadKey {
    match conclave_crypto::algorithm::LoadedKey::new(material) {
        Some(conclave_crypto::algorithm::LoadedKey::Aead(key)) => key,
        _ => panic!("not an AES key"),
    }
}
