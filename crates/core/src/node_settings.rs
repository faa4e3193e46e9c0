//! The values that a node's configuration shares with the crates that apply it. They are here because the client program
//! checks configurations, and links none of those crates.

/// The default size of each data-path cache. A cache takes memory only for the entries that it holds.
pub const CACHE_ENTRIES_DEFAULT: usize = 262_144;

/// The default limit on the streams of one principal at one node. It admits 100 processes that watch 10,000 items each.
pub const WATCHES_PER_PRINCIPAL_DEFAULT: u32 = 4_096;

/// The default limit on the streams at one node.
pub const WATCHES_PER_NODE_DEFAULT: u32 = 8_192;

/// The default minimum time between two erasure passes, in seconds. Each pass copies the whole state file.
pub const DEFAULT_ERASURE_INTERVAL_S: u64 = 600;

/// Page cache size of the state file; half of it holds dirty pages during a sync. Kept small because the memory is
/// never released and allocator overhead nearly doubles it, while a miss only costs a read from the OS cache.
pub const STATE_CACHE_BYTES: usize = 4 * 1024 * 1024;

/// Subdirectory of the data directory that holds the Raft log.
pub const LOG_DIRECTORY: &str = "log";
