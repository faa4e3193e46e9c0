//! An altered share, token or ciphertext reads as the same value or is refused, never as another value.

use conclave_core::ports::platform::Entropy;
use conclave_crypto::algorithm::LoadedKey;
use conclave_crypto::{Algorithm, KeyMaterial};
use conclave_formats::ciphertext::{self, Envelope};
use conclave_formats::share_text::{ShareHeader, ShareText};
use conclave_formats::text::InputText;
use conclave_formats::token::Token;
use conclave_harness::Scale;
use conclave_harness::scale::{generator, seed_from_env};
use rand::RngExt;
use rand::rngs::StdRng;
use uuid::Uuid;

use super::forms;

/// Returns a text, its value, and the reader for it.
type Case = (String, Vec<u8>, Box<dyn Fn(&[u8]) -> Option<Vec<u8>>>);

fn holds(make: fn(&mut StdRng) -> Case) {
    let seed = seed_from_env().unwrap();
    let cases = Scale::from_env().unwrap().pick(1_500, 100_000);
    let (mut read_undamaged, mut refused_damaged) = (0, 0);
    for case in 0..cases {
        let rng = &mut generator(seed, case);
        let (text, value, read) = make(rng);
        for (is_damaged, text) in [(true, forms::damage(&text, rng)), (false, text)] {
            let altered = forms::random(&text, rng);
            match read(&altered) {
                Some(found) => {
                    assert_eq!(
                        found,
                        value,
                        "seed {seed}, case {case}: {}",
                        altered.escape_ascii()
                    );
                    read_undamaged += u64::from(!is_damaged);
                }
                None => refused_damaged += u64::from(is_damaged),
            }
        }
    }
    // Neither refusing everything nor ignoring damage passes.
    println!(
        "of {cases}: {read_undamaged} undamaged were read, {refused_damaged} damaged were refused"
    );
    assert!(read_undamaged > cases * 8 / 10 && refused_damaged > cases * 8 / 10, "seed {seed}");
}

#[test]
fn a_share_never_reads_as_another() {
    holds(|rng| {
        let shares = rng.random_range(1..=255);
        let (index, threshold) = (rng.random_range(1..=shares), rng.random_range(1..=shares));
        let header = ShareHeader {
            keyspace8: rng.random(),
            epoch: rng.random_range(1..200),
            index,
            shares,
            threshold,
        };
        let bytes = [&[index][..], &rng.random::<[u8; 32]>()].concat();
        let text = ShareText::new(header, &bytes).unwrap().encode().to_string();
        let read = |bytes: &[u8]| {
            let shares = ShareText::find_all(&InputText::decode(bytes)).ok()?;
            Some(shares.iter().flat_map(|share| share.encode().as_bytes().to_vec()).collect())
        };
        (text.clone(), text.into(), Box::new(read))
    });
}

#[test]
fn a_token_never_reads_as_another() {
    holds(|rng| {
        let token =
            Token::new(Uuid::from_bytes(rng.random()), Box::new(rng.random::<[u8; 32]>().into()));
        let read = |bytes: &[u8]| {
            Some(Token::find(&InputText::decode(bytes)).ok()?.encode().as_bytes().to_vec())
        };
        (format!("{}\n", *token.encode()), token.encode().as_bytes().to_vec(), Box::new(read))
    });
}

/// The value of a ciphertext is its plaintext: the authentication tag is its only checksum.
#[test]
fn a_ciphertext_never_decrypts_to_another_plaintext() {
    holds(|rng| {
        let entropy = Repeated(rng.random());
        let material = KeyMaterial::generate(&entropy, Algorithm::Aes256GcmSiv);
        let Some(LoadedKey::Aead(key)) = LoadedKey::new(&material) else {
            panic!("not an AES key")
        };
        let plain: Vec<u8> = (0..rng.random_range(0..200)).map(|_| rng.random()).collect();
        let binary = key.encrypt(&entropy, Uuid::from_bytes(rng.random()), 1, &plain, b"").unwrap();
        let text = if rng.random() {
            ciphertext::text_of(&binary)
        } else {
            data_encoding::BASE64.encode(&binary)
        };
        let read = move |bytes: &[u8]| {
            let envelope = Envelope::decode(&ciphertext::find(bytes).ok()?).ok()?;
            Some(key.decrypt(&envelope, b"").ok()?.to_vec())
        };
        (text + "\n", plain, Box::new(read))
    });
}

/// An entropy source that repeats seeded bytes.
struct Repeated([u8; 32]);

impl Entropy for Repeated {
    fn fill(&self, buffer: &mut [u8]) {
        buffer.iter_mut().zip(self.0.iter().cycle()).for_each(|(byte, value)| *byte = *value);
    }
}
