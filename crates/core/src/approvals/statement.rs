//! The statement that approvers sign. It can be verified offline, without a cluster.

use super::policy::ApprovalQuorum;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{ApprovalId, KeyspaceId, PrincipalId};
use aws_lc_rs::signature::{ED25519, UnparsedPublicKey};
use minicbor::{Decode, Encode};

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

    /// The bytes to sign: a domain separation prefix followed by the digest.
    pub fn message(&self) -> Vec<u8> {
        message(&self.digest())
    }
}

/// An approver's signature over a [`ApprovalStatement`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApproverSignature {
    /// The signer's Ed25519 public key.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub key: [u8; 32],
    /// The signature.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub signature: [u8; 64],
}

impl ApproverSignature {
    /// Whether this is a valid signature over `statement`.
    pub fn is_of(&self, statement: &ApprovalStatement) -> bool {
        self.is_of_digest(&statement.digest())
    }

    /// Whether this is a valid signature over the statement that has this digest.
    pub fn is_of_digest(&self, digest: &[u8; 32]) -> bool {
        let key = UnparsedPublicKey::new(&ED25519, &self.key);
        key.verify(&message(digest), &self.signature).is_ok()
    }
}

fn message(digest: &[u8; 32]) -> Vec<u8> {
    [b"conclave approval v1\n", &digest[..]].concat()
}
