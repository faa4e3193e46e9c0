//! The journal of uses: one record per data-plane operation of a node, chained by hashes. Refused
//! operations are recorded too; payloads and keys never are.
//!
//! This is the form of a record and of the chain, and the seam behind which the files hang. Every
//! link covers the 32 bytes before its frame, which are the link before; so whoever reads the bytes
//! in order needs nothing else to check them. `docs/formats.md` describes the files.

mod details;
pub mod files;
mod frame;
pub mod search;

use crate::ids::{KeyId, PrincipalId, RequestId};
use crate::replica::BoxFuture;
use minicbor::{Decode, Encode};
use std::borrow::Cow;

pub use crate::operation::Operation;
pub use details::Details;
pub use frame::{
    Frame, FrameError, LEAST_FRAME_BYTES, MOST_FRAME_BYTES, append_frame, parse_frame, read_frame,
};

/// Bytes of a link of the chain.
pub const LINK_BYTES: usize = 32;

/// What a link of the chain is made with, so that it equals no other digest of the product.
const LINK_KEY: &[u8; 32] = b"conclave journal of uses link v1";

/// What became of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Verdict {
    /// Done: the caller has the answer, or it was on its way.
    #[n(1)]
    Ok,
    /// Understood and denied.
    #[n(2)]
    Refused,
    /// The node could not do it: sealed, without a quorum, or with a broken invariant.
    #[n(3)]
    Failed,
}

/// One operation, as it is recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Use {
    /// The node's wall clock when the operation ended, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Log index of the view that it was judged from.
    pub index: u64,
    /// On whose behalf; [`PrincipalId::NOBODY`] if the caller could not be told.
    pub principal: PrincipalId,
    /// What was asked for.
    pub operation: Operation,
    /// The key, if it came so far.
    pub key: Option<KeyId>,
    /// Its version, if it came so far.
    pub version: Option<u32>,
    /// What became of it.
    pub verdict: Verdict,
    /// Why not; `None`: it was done.
    pub reason: Option<Cow<'static, str>>,
    /// The caller's request id, if it gave one.
    pub request: Option<RequestId>,
    /// Size in bytes of what was given (plaintext of Encrypt, ciphertext of Decrypt) or asked for
    /// (data key, random bytes).
    pub bytes: u64,
    /// Fields that only some records have.
    pub details: Details,
}

/// Where a chain goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// Number of the next record.
    pub next_seq: u64,
    /// The last link.
    pub head: [u8; LINK_BYTES],
}

impl Position {
    /// Before the first record of a chain.
    pub const START: Position = Position { next_seq: 0, head: [0; LINK_BYTES] };
}

/// The files of one runtime of a node.
pub trait UseJournal: Send + Sync + 'static {
    /// Appends the records of these uses, all of them or none, with one write. On return they have
    /// left the process: only a crash of the machine can still lose them.
    ///
    /// # Errors
    /// The file cannot be written. Nobody may be told of what these uses came to.
    fn append(&self, uses: &[Use]) -> Result<(), JournalBlocked>;

    /// Whether the last attempt to write has failed.
    fn is_blocked(&self) -> bool;

    /// Waits until a crash of the machine cannot lose what was appended before; `None`: nobody has to wait for that.
    fn durable(&self) -> Option<BoxFuture<'_, ()>> {
        None
    }
}

/// The journal cannot be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalBlocked;

/// The link over `chained`: the link before, then what this link covers.
pub fn link(chained: &[u8]) -> [u8; LINK_BYTES] {
    *blake3::keyed_hash(LINK_KEY, chained).as_bytes()
}

/// Between the name of a call and why it was refused.
const AFTER_NAME: &str = ": ";

impl Use {
    /// The record of a copy of the state at log index `index`, with its size in bytes.
    pub fn of_copy(operation: Operation, at_ms: u64, index: u64, bytes: u64) -> Use {
        Use {
            at_ms,
            index,
            principal: PrincipalId::NOBODY,
            operation,
            key: None,
            version: None,
            verdict: Verdict::Ok,
            reason: None,
            request: None,
            bytes,
            details: Details::default(),
        }
    }

    /// The reason of a call that was refused.
    pub fn reason_of(call: &str, why: &str) -> String {
        [call, why].join(AFTER_NAME)
    }

    /// What was asked for, and why it was not done.
    pub fn names(&self) -> (&str, Option<&str>) {
        let reason = self.reason.as_deref();
        match (self.operation, reason.and_then(|reason| reason.split_once(AFTER_NAME))) {
            (Operation::Call, Some((call, why))) => (call, Some(why)),
            _ => (self.operation.as_str(), reason),
        }
    }
}

impl Verdict {
    /// All verdicts.
    pub const ALL: [Verdict; 3] = [Verdict::Ok, Verdict::Refused, Verdict::Failed];

    /// Its name in a record that is shown.
    pub const fn as_str(self) -> &'static str {
        match self {
            Verdict::Ok => "ok",
            Verdict::Refused => "refused",
            Verdict::Failed => "failed",
        }
    }
}

#[cfg(test)]
mod tests;
