//! The traits through which other crates supply replication, time and entropy, and the options that a front end
//! gives its calls.

// Layer: records
pub mod eraser;
pub mod follow_up;
pub mod manual_clock;
pub mod platform;

// Layer: rules
pub mod preview;
pub mod replica;

// Layer: apply
pub mod front_end;

use std::future::Future;
use std::pin::Pin;

/// A boxed future, as trait objects need it.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
