//! A PKCS #11 2.40 module on the Rust SDK. See `docs/design/pkcs11.md`.
//!
//! `entry` has the C functions and all unsafe code. They find the process's `Token` in `process`. The token has sessions,
//! which run the operations of `sign` and `decrypt`, and a `catalog` of objects. Only `cluster` makes calls.
//!
//! Tests: `.ci/test pkcs11`, and `.ci/run programs` with real clients.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

#[cfg(panic = "abort")]
compile_error!(
    "the module must catch its panics, or they would kill the host; build it with panic = \"unwind\""
);

mod catalog;
mod cluster;
mod decrypt;
mod entry;
mod failure;
mod info;
mod mechanism;
mod object;
mod process;
mod session;
mod settings;
mod sign;
mod token;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex. A panic in one call must not make all later ones fail.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
