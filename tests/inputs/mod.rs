//! Tests of invalid inputs. Each must change nothing, and produce an error that states the problem, the allowed values
//! and the next step.

mod access;
mod ciphertexts;
mod compromised_leader;
mod compromised_node;
mod invalid_input_table;
mod keys;
mod lifecycle;
mod peers;
mod saved;
mod server;
pub mod shares;
mod terminal;

use conclave_harness::{Cluster, Result};

use crate::common::{all_of, binary};

#[test]
fn invalid_requests_on_keys_are_refused_and_change_nothing() -> Result<()> {
    let cluster = Cluster::unsealed(&binary()?)?;

    // The last check seals the cluster.
    all_of([
        ciphertexts::changed_ciphertexts_are_refused_and_leave_nothing(&cluster),
        lifecycle::what_the_lifecycle_refuses_changes_nothing(&cluster),
        keys::wrong_uses_of_keys_are_refused_and_change_nothing(&cluster),
    ])
}
