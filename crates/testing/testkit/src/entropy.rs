//! A deterministic entropy source.

use std::sync::Mutex;

use conclave_core::ports::platform::Entropy;

use crate::SeededRng;

/// A pseudorandom byte source whose output is fully predictable from the seed.
///
/// Never use it for keys outside a test. Each node needs its own seed, just as each machine has its own entropy:
/// two sources with the same seed generate the same IDs and keys.
#[derive(Debug)]
pub struct SeededEntropy {
    rng: Mutex<SeededRng>,
}

impl SeededEntropy {
    /// Creates a source whose output depends only on `seed` and on how much has been drawn before.
    pub fn new(seed: u64) -> SeededEntropy {
        SeededEntropy { rng: Mutex::new(SeededRng::new(seed)) }
    }
}

impl Entropy for SeededEntropy {
    fn fill(&self, buffer: &mut [u8]) {
        let mut rng = self.rng.lock().unwrap();
        for bytes in buffer.chunks_mut(8) {
            bytes.copy_from_slice(&rng.roll().to_le_bytes()[..bytes.len()]);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use conclave_core::ports::platform::random_uuid;

    use super::*;

    fn draws(seed: u64) -> Vec<Vec<u8>> {
        let entropy = SeededEntropy::new(seed);
        [32, 0, 1, 7, 8, 9, 32]
            .map(|length| {
                let mut bytes = vec![0; length];
                entropy.fill(&mut bytes);
                bytes
            })
            .to_vec()
    }

    #[test]
    fn a_seed_decides_every_byte() {
        assert_eq!(draws(1), draws(1));
        assert_ne!(draws(1), draws(2));
    }

    #[test]
    fn no_draw_repeats_and_no_byte_is_left_out() {
        let entropy = SeededEntropy::new(3);
        let ids: BTreeSet<_> = (0..1_000).map(|_| random_uuid(&entropy)).collect();
        assert_eq!(ids.len(), 1_000);
        let mut ever = [0u8; 13];
        for _ in 0..100 {
            let mut bytes = [0u8; 13];
            entropy.fill(&mut bytes);
            ever.iter_mut().zip(bytes).for_each(|(ever, byte)| *ever |= byte);
        }
        assert_eq!(ever, [0xFF; 13]);
    }
}
