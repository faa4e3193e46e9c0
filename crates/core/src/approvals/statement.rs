//! The statement that approvers sign. It can be verified offline, without a cluster.

use super::policy::ApprovalQuorum;
use super::signing::{ApproverSignature, plain_message};
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{ApprovalId, KeyspaceId, PrincipalId};

/// The content of a signed approval: the command with all parameters, its requester and its preconditions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApprovalStatement {
    /// The cluster's keyspace, which prevents replay in another cluster.
    pub keyspace: KeyspaceId,
    /// The id of the approval request.
    pub approval: ApprovalId,
    /// The command, encoded.
    pub command: Vec<u8>,
    /// The requester.
    pub requested_by: PrincipalId,
    /// The number of principals that must approve.
    pub quorum: ApprovalQuorum,
    /// When the request expires, in milliseconds since the Unix epoch.
    pub expires_at_ms: u64,
    /// The hash of the request's preconditions, see [`super::ApprovalRecord::basis`].
    pub basis: [u8; 32],
}

impl ApprovalStatement {
    /// Returns a hash over all fields.
    pub fn digest(&self) -> [u8; 32] {
        CanonicalHasher::new("conclave approval v1")
            .bytes(self.keyspace.bytes())
            .bytes(self.approval.bytes())
            .bytes(&self.command)
            .bytes(self.requested_by.bytes())
            .number(self.quorum.get().into())
            .number(self.expires_at_ms)
            .bytes(&self.basis)
            .finish()
    }

    /// The bytes that a plain Ed25519 signature covers.
    pub fn message(&self) -> Vec<u8> {
        plain_message(&self.digest())
    }
}

impl ApproverSignature {
    /// Whether this is a valid signature over `statement`.
    pub fn is_of(&self, statement: &ApprovalStatement) -> bool {
        self.is_of_digest(&statement.digest())
    }
}
