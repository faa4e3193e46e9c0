//! RSA baseline: the cost of the bare signing call, without a server.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeyPair, KeySize};
use aws_lc_rs::signature::RSA_PSS_SHA256;
use conclave_client::{Error, Reason};

use crate::workloads::PAYLOAD;

/// Returns a closure that signs the same payload with the same scheme as the RSA-2048 benchmark.
pub(crate) fn signer() -> Result<impl FnMut() -> Result<(), Error> + Send + 'static, Error> {
    let failed = |_| {
        Error::new(Reason::Other("INTERNAL".into()), "the RSA baseline failed", "check the machine")
    };
    let key = KeyPair::generate(KeySize::Rsa2048).map_err(failed)?;
    let mut signature = vec![0; key.public_modulus_len()];
    Ok(move || {
        key.sign(&RSA_PSS_SHA256, &SystemRandom::new(), &PAYLOAD, &mut signature).map_err(failed)
    })
}
