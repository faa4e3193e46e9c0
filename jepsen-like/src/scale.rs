//! The size of a test run, and the seed that reproduces it.

pub use conclave_testkit::scale::{SCALE_VARIABLE, Scale};
use rand::SeedableRng;
use rand::rngs::StdRng;
use uuid::Uuid;

/// Environment variable that sets the RNG seed, to reproduce a run.
pub const SEED_VARIABLE: &str = "CONCLAVE_TEST_SEED";

/// Reads the seed from `CONCLAVE_TEST_SEED`, or generates a random one if it is unset.
pub fn seed_from_env() -> Result<u64, String> {
    match std::env::var(SEED_VARIABLE) {
        Ok(text) => text
            .trim()
            .parse()
            .map_err(|error| format!("{SEED_VARIABLE}={text:?} is not a whole number: {error}")),
        Err(_) => Ok(Uuid::new_v4().as_u64_pair().0),
    }
}

/// Derives an independent seeded RNG for one part of a run, so that parts do not affect each other's values.
pub fn generator(seed: u64, part: u64) -> StdRng {
    StdRng::seed_from_u64(seed ^ part.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::RngExt;

    #[test]
    fn a_seed_gives_the_same_draws_and_parts_differ() {
        let draw = |seed, part| generator(seed, part).random::<u64>();
        assert_eq!(draw(7, 1), draw(7, 1));
        assert_ne!(draw(7, 1), draw(7, 2));
        assert_ne!(draw(7, 1), draw(8, 1));
    }
}
