//! Opens an age file step by step, because the `age` crate does not reveal the intermediate keys.
#![allow(
    deprecated,
    reason = "age prefers post-quantum recipients, but custodians have X25519 keys"
)]

use age::secrecy::ExposeSecret;
use age::x25519::Identity;
use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::agreement::{PrivateKey, UnparsedPublicKey, X25519, agree};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use data_encoding::{BASE64, BASE64_NOPAD, Specification};

/// Bytes of the nonce in front of the payload.
const PAYLOAD_NONCE: usize = 16;

/// Returns the plaintext of a short armored file for one recipient, and every key that opens the file, by name.
pub fn open(armored: &str, identity: &Identity) -> (Vec<u8>, [(&'static str, Vec<u8>); 4]) {
    let body: String = armored.lines().filter(|line| !line.starts_with("-----")).collect();
    let file = BASE64.decode(body.as_bytes()).unwrap();
    let mut lines = file.split(|byte| *byte == b'\n');
    let ephemeral = lines.find_map(|line| line.strip_prefix(b"-> X25519 ")).unwrap();
    let ephemeral = BASE64_NOPAD.decode(ephemeral).unwrap();
    let wrapped = BASE64_NOPAD.decode(lines.next().unwrap()).unwrap();
    let last_line = memchr::memmem::find(&file, b"\n--- ").unwrap() + 1;
    let payload = last_line + memchr::memchr(b'\n', &file[last_line..]).unwrap() + 1;
    let (nonce, chunk) = file[payload..].split_at(PAYLOAD_NONCE);

    let private = private_key(identity);
    let peer = UnparsedPublicKey::new(&X25519, &ephemeral);
    let shared = agree(&private, peer, (), |secret| Ok(secret.to_vec())).unwrap();
    let salt = [&ephemeral[..], private.compute_public_key().unwrap().as_ref()].concat();
    let wrap_key = derive(&shared, &salt, b"age-encryption.org/v1/X25519");
    let file_key = decrypt(&wrap_key, 0, &wrapped);
    let payload_key = derive(&file_key, nonce, b"payload");
    // The last byte of the nonce marks the last chunk.
    let plaintext = decrypt(&payload_key, 1, chunk);
    let keys = [
        ("shared secret", shared),
        ("wrap key", wrap_key),
        ("file key", file_key),
        ("payload key", payload_key),
    ];
    (plaintext, keys)
}

/// An identity is Bech32: a prefix, the key, and six characters of checksum.
fn private_key(identity: &Identity) -> PrivateKey {
    let text = identity.to_string();
    let data = text.expose_secret().strip_prefix("AGE-SECRET-KEY-1").unwrap();
    let mut bech32 = Specification::new();
    bech32.symbols.push_str("QPZRY9X8GF2TVDW0S3JN54KHCE6MUA7L");
    let bytes = bech32.encoding().unwrap().decode(&data.as_bytes()[..data.len() - 6]).unwrap();
    PrivateKey::from_private_key(&X25519, &bytes).unwrap()
}

fn derive(secret: &[u8], salt: &[u8], info: &[u8]) -> Vec<u8> {
    let mut key = vec![0; 32];
    let extracted = Salt::new(HKDF_SHA256, salt).extract(secret);
    extracted.expand(&[info], HKDF_SHA256).unwrap().fill(&mut key).unwrap();
    key
}

fn decrypt(key: &[u8], last_nonce_byte: u8, ciphertext: &[u8]) -> Vec<u8> {
    let key = LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, key).unwrap());
    let mut nonce = [0; 12];
    nonce[11] = last_nonce_byte;
    let (nonce, mut bytes) = (Nonce::assume_unique_for_key(nonce), ciphertext.to_vec());
    key.open_in_place(nonce, Aad::empty(), &mut bytes).unwrap().to_vec()
}
