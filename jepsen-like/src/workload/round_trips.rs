//! Clients that encrypt at one node and decrypt at the next, and accept no error.

use parking_lot::Mutex;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join_all;

use super::block_on;
use crate::failure::{Failure, Result, ensure};
use crate::sdk::NodeSession;

/// Delay between two round trips of a client, so that other workloads get their share of the machine.
const PAUSE: Duration = Duration::from_millis(2);
/// One in this many ciphertexts is kept for [`RoundTripWorkload::decrypt_samples`].
const SAMPLED_EVERY: u64 = 20;

/// An encrypt/decrypt round-trip workload, with its success count, first failure and sampled ciphertexts.
#[derive(Default)]
pub struct RoundTripWorkload {
    done: AtomicU64,
    failure: OnceLock<Failure>,
    samples: Mutex<Vec<RoundTripSample>>,
    is_over: AtomicBool,
}

struct RoundTripSample {
    plaintext: Vec<u8>,
    ciphertext: Vec<u8>,
}

impl RoundTripWorkload {
    /// Runs one client for each session until `work` is done. A failed call is a violation.
    pub fn beside<T>(
        &self,
        sessions: &[NodeSession],
        key: &str,
        work: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        let pairs = sessions.iter().zip(sessions.iter().cycle().skip(1));
        let clients = pairs.map(|(first, second)| self.client(first, second, key));
        let result = std::thread::scope(|scope| {
            let load = scope.spawn(|| block_on(async { Ok(join_all(clients).await) }));
            let result = work();
            self.is_over.store(true, Ordering::Relaxed);
            load.join().map_err(|_| Failure::harness("a client panicked"))??;
            result
        });
        self.done().and(result)
    }

    /// How many round trips have succeeded, or the first failure.
    pub fn done(&self) -> Result<u64> {
        match self.failure.get() {
            Some(Failure::Violation(text) | Failure::Harness(text)) => {
                Err(Failure::violation(text))
            }
            None => Ok(self.done.load(Ordering::Relaxed)),
        }
    }

    /// Decrypts the kept ciphertexts again, spread over the sessions; returns their number.
    pub async fn decrypt_samples(self, sessions: &[NodeSession]) -> Result<u64> {
        let samples = self.samples.into_inner();
        for (sample, session) in samples.iter().zip(sessions.iter().cycle()) {
            sample.decrypt(session).await?;
        }
        Ok(samples.len() as u64)
    }

    async fn client(&self, encrypts: &NodeSession, decrypts: &NodeSession, key: &str) {
        while !self.is_over.load(Ordering::Relaxed) && self.failure.get().is_none() {
            if let Err(failure) = self.round_trip(encrypts, decrypts, key).await {
                self.failure.get_or_init(|| failure);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn round_trip(
        &self,
        encrypts: &NodeSession,
        decrypts: &NodeSession,
        key: &str,
    ) -> Result<()> {
        let plaintext = uuid::Uuid::new_v4().as_bytes().to_vec();
        let (outcome, ciphertext) = encrypts.encrypt(key, &plaintext).await;
        let failed = || Failure::violation(format!("encrypt failed: {outcome:?}"));
        let sample = RoundTripSample { plaintext, ciphertext: ciphertext.ok_or_else(failed)? };
        sample.decrypt(decrypts).await?;
        if self.done.fetch_add(1, Ordering::Relaxed).is_multiple_of(SAMPLED_EVERY) {
            self.samples.lock().push(sample);
        }
        Ok(())
    }
}

impl RoundTripSample {
    async fn decrypt(&self, session: &NodeSession) -> Result<()> {
        let (outcome, plaintext) = session.decrypt(&self.ciphertext).await;
        ensure(plaintext.as_ref() == Some(&self.plaintext), || {
            format!("decrypt did not return the plaintext: {outcome:?}")
        })
    }
}
