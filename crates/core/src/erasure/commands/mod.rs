//! The commands that members propose during an erasure pass.

mod attest_erasure;
mod drop_history;
use super::receipt::SignedErasureReceipt;
use crate::audit::removal::RemovedRecords;
use minicbor::{Decode, Encode};

/// Stores a member's erasure receipt. The proposer has checked that the node key is the member's.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct AttestErasure(#[n(0)] pub Box<SignedErasureReceipt>);

/// Lists audit records of purged keys before a member removes them, so that verification can tell this from tampering.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct DropHistory(#[n(0)] pub RemovedRecords);
