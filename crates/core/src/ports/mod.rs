//! The traits through which other crates supply replication, time and entropy.

pub mod eraser;
pub mod manual_clock;
pub mod platform;
pub mod replica;
use std::future::Future;
use std::pin::Pin;

/// A boxed future, as trait objects need it.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
