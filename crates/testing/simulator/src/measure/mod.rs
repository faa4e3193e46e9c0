//! Benchmark cases for the hot path. Each case is written once and measured both by time (criterion, in `benches/`) and
//! by instruction count (the `instructions` program).
//!
//! The cases are as deterministic as the simulator: one thread, fixed seeds and frozen clocks.

mod api_calls;
mod ciphers;
mod fixture;
mod state_machine;
mod storage;
pub mod version_cost;

use std::sync::Arc;

use conclave_storage::{Disk, Spawner};

use conclave_testkit::{SimDisk, TaskSpawner};
use fixture::BenchmarkFixture;

/// A benchmark driver that measures an operation, by time or by instruction count.
pub trait BenchmarkMeter {
    /// Measures `run` any number of times, each time on a fresh input from `prepare`. The cost of `prepare` is not counted.
    fn meter<I, O>(&mut self, prepare: impl FnMut() -> I, run: impl FnMut(I) -> O);
}

/// The disk and task spawner on which a benchmark case runs.
#[derive(Clone)]
pub struct BenchmarkEnvironment {
    /// An empty disk, used by one case only.
    pub disk: Arc<dyn Disk>,
    /// Spawns the log writer.
    pub spawner: Arc<dyn Spawner>,
}

impl BenchmarkEnvironment {
    /// Creates an environment with an in-memory disk that runs everything on one thread.
    pub fn simulated() -> BenchmarkEnvironment {
        BenchmarkEnvironment { disk: Arc::new(SimDisk::default()), spawner: Arc::new(TaskSpawner) }
    }
}

/// The names of all benchmark cases, in the form `component/operation`.
pub const CASES: [&str; 21] = [
    // A client call through a node's services, in process. Excludes the connection, TLS, HTTP/2 and the network round
    // trip of the read barrier.
    "request/encrypt_64",
    "request/decrypt_64",
    // Each of the two commands is signed and verified alone, as on an idle cluster.
    "request/disable_enable",
    // Parses a token, looks up its principal, and checks that a role permits Encrypt.
    "authorization/judge",
    // The same check, with 10,000 role bindings for other subjects.
    "authorization/judge_10000",
    // Applies a command to the state machine, with its records in memory. Its batch's signature is already verified.
    "apply/switch",
    "apply/create",
    // Applies a command in a state file transaction, which is committed but not synced.
    "state/switch",
    // 256 records enter a queue and 256 leave it, in 16 commits; then the state is synced.
    "state/queue",
    "audit/hash",
    // Encodes a log entry; appends one to the disk with one commit and one sync.
    "log/encode",
    "log/append",
    // Wraps and unwraps key material with a wrapping key.
    "wrap/wrap",
    "wrap/unwrap",
    "data/encrypt_64",
    "data/encrypt_1024",
    "data/encrypt_65536",
    "data/decrypt_64",
    "data/decrypt_65536",
    "envelope/encode",
    "envelope/decode",
];

/// Sets up the benchmark case named `case` and measures it with `meter`.
///
/// # Panics
/// If there is no such case.
pub fn measure<M: BenchmarkMeter>(case: &str, world: BenchmarkEnvironment, meter: &mut M) {
    match case {
        "request/encrypt_64" => api_calls::encrypt(&BenchmarkFixture::new(), 64, meter),
        "request/decrypt_64" => api_calls::decrypt(&BenchmarkFixture::new(), 64, meter),
        "request/disable_enable" => api_calls::switch(&BenchmarkFixture::new(), meter),
        "authorization/judge" => state_machine::judge(&BenchmarkFixture::new(), 10, meter),
        "authorization/judge_10000" => {
            state_machine::judge(&BenchmarkFixture::new(), 10_000, meter)
        }
        "apply/switch" => state_machine::switch(&BenchmarkFixture::new(), meter),
        "apply/create" => state_machine::create(&BenchmarkFixture::new(), meter),
        "state/switch" => storage::switch(&BenchmarkFixture::new(), world, meter),
        "state/queue" => storage::queue(world, meter),
        "audit/hash" => state_machine::audit(meter),
        "log/encode" => storage::encode(&BenchmarkFixture::new(), meter),
        "log/append" => storage::append(&BenchmarkFixture::new(), &world, meter),
        "wrap/wrap" => ciphers::wrap(meter),
        "wrap/unwrap" => ciphers::unwrap(meter),
        "data/encrypt_64" => ciphers::encrypt(64, meter),
        "data/encrypt_1024" => ciphers::encrypt(1_024, meter),
        "data/encrypt_65536" => ciphers::encrypt(65_536, meter),
        "data/decrypt_64" => ciphers::decrypt(64, meter),
        "data/decrypt_65536" => ciphers::decrypt(65_536, meter),
        "envelope/encode" => ciphers::encode(meter),
        "envelope/decode" => ciphers::decode(meter),
        other => panic!("there is no case {other}"),
    }
}
