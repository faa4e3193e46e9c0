//! Entries of the log: who wants what, and when.

pub use crate::caller::{Caller, CredentialRef};
use crate::command::Command;
use crate::ids::RequestId;
use crate::proof::Proof;
use crate::request_memory::Asked;
pub use crate::stamp::{Stamp, reached_by_majority};
use minicbor::{Decode, Encode};
use std::net::IpAddr;

/// An entry of the log: a proposal with the leader's stamp.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Entry {
    /// When, by the leader.
    #[n(0)]
    pub stamp: Stamp,
    /// What.
    #[n(1)]
    pub proposal: Proposal,
}

/// A caller's request as a node hands it to the leader: complete but for the stamp.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Proposal {
    /// On whose behalf.
    #[n(0)]
    pub caller: Caller,
    /// Id under which the outcome is remembered.
    #[n(1)]
    pub request: RequestId,
    /// Digest of the caller's request in canonical form: what a repeat must match. Does not cover
    /// what the node added (ids, wrapped material).
    #[cbor(n(2), with = "minicbor::bytes")]
    pub request_digest: [u8; 32],
    /// Applied index that the client had seen when it made the request id; below the memory's floor
    /// the request is refused rather than perhaps run twice.
    #[n(3)]
    pub seen_index: Option<u64>,
    /// What to do.
    #[cbor(n(4), decode_with = "crate::command::decode")]
    pub command: Command,
    /// That an unsealed member stands behind it. Not known below feature level 4.
    #[n(5)]
    pub proof: Option<Proof>,
    /// The caller's address, for the audit chain. Absent below [`crate::features::AUDIT_SOURCES`].
    #[n(6)]
    pub source: Option<IpAddr>,
    /// The caller's reason, for approvers. Always `None` below [`crate::features::APPROVAL_REASONS`].
    #[n(7)]
    pub reason: Option<String>,
}

impl Proposal {
    /// What the request memory needs of it.
    pub(crate) fn asked(&self) -> Asked {
        Asked {
            principal: self.caller.principal(),
            request: self.request,
            digest: self.request_digest,
            seen_index: self.seen_index,
        }
    }
}
