//! Off-site backups in S3-compatible storage. Nodes only write them; the offline commands in `server` read them.

pub mod bucket;
pub mod catalog;
mod credentials;
pub mod error;
pub(crate) mod uploader;

pub use conclave_service::backup::signed_ledger;
pub use conclave_service::seal::offline_check;
