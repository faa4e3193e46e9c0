//! Off-site backups in S3-compatible storage. Nodes only write them; the offline commands in `server` read them.

pub mod bucket;
pub mod catalog;
mod credentials;
pub(crate) mod uploader;
