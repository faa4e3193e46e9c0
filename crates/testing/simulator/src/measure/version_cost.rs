//! Compares the cost of Encrypt and Decrypt with a key of many versions to that with a key of one.
//!
//! The calls run on one thread and never wait, so their time is CPU time. The keys take turns in short rounds, and the
//! median leaves out the rounds in which another process had the core.

use std::time::Instant;

use conclave_core::limits::MAX_VERSIONS_PER_KEY;
use conclave_proto::v1;
use conclave_proto::v1::crypto_client::CryptoClient;
use conclave_proto::v1::keys_client::KeysClient;

use super::fixture::{BenchmarkFixture, KEY};

/// The highest ratio that [`VersionCost::is_acceptable`] allows.
pub const MAX_RATIO: f64 = 1.1;

/// Alias of the key with many versions. It is as long as [`KEY`].
const ROTATED: &str = "parcel";
const CALLS_PER_ROUND: usize = 8;

/// The cost of calls with the key of many versions, each divided by that with the key of one.
#[derive(Clone, Copy, Debug)]
pub struct VersionCost {
    /// Encrypt.
    pub encrypt: f64,
    /// Decrypt with the oldest version.
    pub decrypt_oldest: f64,
    /// Decrypt with each version in turn.
    pub decrypt_each: f64,
}

impl VersionCost {
    /// Measures a key with this number of versions.
    ///
    /// # Panics
    /// If a call fails.
    pub fn measure(versions: u32, rounds: usize) -> Self {
        let node = BenchmarkFixture::new();
        let rotated = create_rotated_key(&node, versions);
        let single: Vec<_> = rotated.iter().map(|_| encrypt(&node, KEY)).collect();
        let ciphertexts = [single, rotated];
        // The first use of a version unwraps it.
        ciphertexts.iter().flatten().for_each(|it| decrypt(&node, it));
        Self {
            encrypt: ratio(rounds, |side, _| drop(encrypt(&node, [KEY, ROTATED][side]))),
            decrypt_oldest: ratio(rounds, |side, _| decrypt(&node, &ciphertexts[side][0])),
            decrypt_each: ratio(rounds, |side, call| {
                decrypt(&node, &ciphertexts[side][call % versions as usize]);
            }),
        }
    }

    /// Whether no ratio is above [`MAX_RATIO`].
    pub fn is_acceptable(&self) -> bool {
        [self.encrypt, self.decrypt_oldest, self.decrypt_each].iter().all(|it| *it <= MAX_RATIO)
    }
}

/// Returns a ciphertext of each version.
fn create_rotated_key(node: &BenchmarkFixture, versions: u32) -> Vec<Vec<u8>> {
    let mut keys = KeysClient::new(node.routes.clone());
    let create = v1::CreateKeyRequest {
        request_id: node.request_id().to_string(),
        alias: ROTATED.to_owned(),
        options: Some(v1::KeyOptions { max_versions: MAX_VERSIONS_PER_KEY, ..Default::default() }),
        ..Default::default()
    };
    node.runtime.block_on(keys.create_key(node.request(create))).expect("a manager creates keys");
    let mut ciphertexts = vec![encrypt(node, ROTATED)];
    for _ in 1..versions {
        let rotate =
            v1::KeyRequest { request_id: node.request_id().to_string(), key: ROTATED.to_owned() };
        node.runtime.block_on(keys.rotate_key(node.request(rotate))).expect("the key has room");
        ciphertexts.push(encrypt(node, ROTATED));
    }
    ciphertexts
}

fn encrypt(node: &BenchmarkFixture, key: &str) -> Vec<u8> {
    let message =
        v1::EncryptRequest { key: key.to_owned(), plaintext: vec![7; 64], ..Default::default() };
    let mut crypto = CryptoClient::new(node.routes.clone());
    let answer = node.runtime.block_on(crypto.encrypt(node.request(message)));
    answer.expect("the worker may encrypt").into_inner().ciphertext
}

fn decrypt(node: &BenchmarkFixture, ciphertext: &[u8]) {
    let message = v1::DecryptRequest { ciphertext: ciphertext.to_vec(), ..Default::default() };
    let mut crypto = CryptoClient::new(node.routes.clone());
    node.runtime.block_on(crypto.decrypt(node.request(message))).expect("the worker may decrypt");
}

/// Returns the median time of `call(1, _)` divided by that of `call(0, _)`. The second argument numbers the calls.
fn ratio(rounds: usize, call: impl Fn(usize, usize)) -> f64 {
    let round = |round: usize| {
        let mut seconds = [0.0; 2];
        for side in [round % 2, 1 - round % 2] {
            let start = Instant::now();
            (0..CALLS_PER_ROUND).for_each(|at| call(side, round * CALLS_PER_ROUND + at));
            seconds[side] = start.elapsed().as_secs_f64();
        }
        seconds[1] / seconds[0]
    };
    let mut ratios: Vec<f64> = (0..rounds).map(round).collect();
    ratios.sort_by(f64::total_cmp);
    ratios[rounds / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The benchmark judges the ratios. This only keeps its calls working.
    #[test]
    fn every_case_runs_and_gives_a_ratio() {
        let VersionCost { encrypt, decrypt_oldest, decrypt_each } = VersionCost::measure(120, 20);
        assert!([encrypt, decrypt_oldest, decrypt_each].iter().all(|it| it.is_normal()));
    }
}
