//! Snapshots: a consistent copy of the state as a stream of frames, for transfer to another node.
//!
//! Layout, version 2 (integers little endian): the 8 bytes `CNCLSNAP`, `u32` version, then frames (`u32` payload
//! length, `u32` CRC-32 of the payload, payload). The first byte of a payload is its kind:
//!
//! | kind | rest of the payload | order |
//! |---|---|---|
//! | 1 applied-state metadata | `u16` length of the name, name, bytes | ascending names |
//! | 2 extra | same layout: the caller's metadata about the snapshot | as given |
//! | 3 record | `u8` table, `u32` length of the key, key, value | as in the state file: per-key records grouped, last |
//! | 4 trailer | `u64` number of records, 32 bytes BLAKE3 of all bytes before this frame | last |
//!
//! The CRC locates corruption; the trailer's digest verifies the snapshot as a whole.

mod error;
mod file;
pub(crate) mod format;
mod reader;
mod store;
mod writer;

pub use error::SnapshotError;
pub use file::SnapshotFile;
pub use format::SnapshotItem;
pub use reader::SnapshotReader;
pub use store::{SNAPSHOT_DIRECTORY, SnapshotTempDir};
pub use writer::SnapshotWriter;
