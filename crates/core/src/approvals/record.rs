//! What is kept of a request for approvals.

use super::policy::Quorum;
use super::stake::Stake;
use super::statement::{Signature, Statement};
use crate::caller::CredentialRef;
use crate::codec::{self, Stored};
use crate::command::Command;
use crate::grant::Scope;
use crate::ids::{ApprovalId, KeyspaceId, PrincipalId, RequestId};
use crate::limits;
use crate::roles::Action;
use crate::wrapped::WrappedMaterial;
use minicbor::{Decode, Encode};

/// A command that waits for approvals, or has waited.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApprovalRecord {
    /// Its id.
    #[n(0)]
    pub id: ApprovalId,
    /// The command as it was given, encoded.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub command: Vec<u8>,
    /// What the command is called.
    #[n(2)]
    pub name: String,
    /// What it does, as policies see it.
    #[n(3)]
    pub action: Action,
    /// On what it acts.
    #[n(4)]
    pub scope: Scope,
    /// What it means for those who may approve.
    #[n(5)]
    pub stake: Stake,
    /// Who has asked for it.
    #[n(6)]
    pub requested_by: PrincipalId,
    /// When, in milliseconds since the Unix epoch.
    #[n(7)]
    pub requested_at_ms: u64,
    /// Log index of that entry: whoever approves could do so before.
    #[n(8)]
    pub requested_index: u64,
    /// How many had to agree then, who has asked included.
    #[n(9)]
    pub quorum: Quorum,
    /// When it lapses, in milliseconds since the Unix epoch.
    #[n(10)]
    pub expires_at_ms: u64,
    /// Who has agreed since, in order.
    #[n(11)]
    pub approvals: Vec<Approval>,
    /// What it rests on: if that changes, nobody has agreed to this.
    #[cbor(n(12), with = "minicbor::bytes")]
    pub basis: [u8; 32],
    /// What became of it.
    #[n(13)]
    pub state: ApprovalState,
    /// Since when it is over, in milliseconds since the Unix epoch.
    #[n(14)]
    pub over_ms: Option<u64>,
    /// Under which request id it was asked for.
    #[n(15)]
    pub request: RequestId,
    /// With which credential it was asked for: if that is revoked, nobody has asked.
    #[n(16)]
    pub credential: CredentialRef,
    /// The secret in the command, under a newer wrapping key. The command itself stays as approvers have signed it.
    #[n(17)]
    pub rewrapped: Option<WrappedMaterial>,
    /// When custodians have stood in for the missing approvals, in milliseconds since the Unix epoch.
    #[n(18)]
    pub recovered_at_ms: Option<u64>,
    /// Until when custodians' recovery keeps it from expiring, in milliseconds since the Unix epoch.
    #[n(19)]
    pub held_until_ms: Option<u64>,
    /// Why the requester wants the command. It is not part of the [`Statement`], so that clients of earlier releases
    /// can still sign and verify.
    #[n(20)]
    pub reason: Option<String>,
}

impl Stored for ApprovalRecord {}

impl ApprovalRecord {
    /// What is agreed to, in the cluster with this keyspace.
    pub fn statement(&self, keyspace: KeyspaceId) -> Statement {
        Statement {
            keyspace,
            approval: self.id,
            command: self.command.clone(),
            requested_by: self.requested_by,
            quorum: self.quorum,
            expires_at_ms: self.expires_at_ms,
            basis: self.basis,
        }
    }

    /// What was asked for.
    pub fn command(&self) -> Command {
        codec::decode(&self.command).expect("only apply writes it, and it has read it before")
    }

    /// When it expires, a recovery considered.
    pub(crate) fn ends_at_ms(&self) -> u64 {
        self.expires_at_ms.max(self.held_until_ms.unwrap_or_default())
    }

    /// When time changes something about it: it lapses, and some time later nothing is left of it.
    pub fn next_ms(&self) -> u64 {
        match self.over_ms {
            None => self.ends_at_ms(),
            Some(over_ms) => over_ms.saturating_add(limits::APPROVAL_KEPT_MS),
        }
    }
}

/// Somebody's agreement.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Approval {
    /// Whose.
    #[n(0)]
    pub principal: PrincipalId,
    /// When, in milliseconds since the Unix epoch.
    #[n(1)]
    pub at_ms: u64,
    /// By which signature, if it is signed.
    #[n(2)]
    pub signature: Option<Signature>,
    /// With which credential: if that is revoked, it does not count.
    #[n(3)]
    pub credential: CredentialRef,
}

/// What became of a request for approvals.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ApprovalState {
    /// It waits.
    #[n(0)]
    Open,
    /// The command was carried out.
    #[n(1)]
    Executed {
        /// In this log entry.
        #[n(0)]
        index: u64,
    },
    /// All had agreed, and the command was refused.
    #[n(2)]
    Failed {
        /// The reason.
        #[n(0)]
        reason: String,
    },
    /// Somebody who could have approved has said no.
    #[n(3)]
    Rejected {
        /// Who.
        #[n(0)]
        by: PrincipalId,
    },
    /// It was taken back.
    #[n(4)]
    Withdrawn {
        /// By whom.
        #[n(0)]
        by: PrincipalId,
    },
    /// Its time was over first.
    #[n(5)]
    Expired,
    /// What it rested on has changed.
    #[n(6)]
    Void,
    /// All have agreed, and whoever has asked may do it once, until it expires: what happens outside of the state.
    #[n(7)]
    Granted,
}

impl ApprovalState {
    /// The names of all.
    pub const NAMES: [&'static str; 8] =
        ["open", "granted", "executed", "failed", "rejected", "withdrawn", "expired", "void"];

    /// Whether something can still become of it.
    pub fn is_over(&self) -> bool {
        !matches!(self, ApprovalState::Open | ApprovalState::Granted)
    }

    /// Its name.
    pub fn name(&self) -> &'static str {
        match self {
            ApprovalState::Open => "open",
            ApprovalState::Executed { .. } => "executed",
            ApprovalState::Failed { .. } => "failed",
            ApprovalState::Rejected { .. } => "rejected",
            ApprovalState::Withdrawn { .. } => "withdrawn",
            ApprovalState::Expired => "expired",
            ApprovalState::Void => "void",
            ApprovalState::Granted => "granted",
        }
    }
}
