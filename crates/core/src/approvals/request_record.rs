//! The stored form of an approval request.

use super::bulk::model::BulkProgress;
use super::manifest::model::ManifestImpact;
use super::policy::ApprovalQuorum;
use super::privilege_impact::{ImpliedAction, PrivilegeImpact};
use super::signing::ApproverSignature;
use super::statement::ApprovalStatement;
use crate::access::caller::CredentialRef;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::codec::{self, Encodable};
use crate::ids::{ApprovalId, KeyspaceId, PrincipalId, RequestId};
use crate::keys::wrapped::WrappedMaterial;
use crate::limits;
use crate::machine::command::Command;
use crate::machine::consequences::Consequences;
use crate::machine::outcome::PreconditionProblem;
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

/// An approval request: a command that is waiting for approvals, or has finished waiting.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApprovalRecord {
    /// The id of the request.
    #[n(0)]
    pub id: ApprovalId,
    /// The encoded command, exactly as it was submitted.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub command: Vec<u8>,
    /// The name of the command.
    #[n(2)]
    pub name: String,
    /// The command's action, which approval policies match against.
    #[n(3)]
    pub action: Action,
    /// The target of the command.
    #[n(4)]
    pub scope: Scope,
    /// The command's privilege impact at request time.
    #[n(5)]
    pub stake: PrivilegeImpact,
    /// The requester.
    #[n(6)]
    pub requested_by: PrincipalId,
    /// When the request was made, in milliseconds since the Unix epoch.
    #[n(7)]
    pub requested_at_ms: u64,
    /// The log index of the request. An approver's role and credential must be older than this.
    #[n(8)]
    pub requested_index: u64,
    /// The quorum required at request time, including the requester.
    #[n(9)]
    pub quorum: ApprovalQuorum,
    /// When the request expires, in milliseconds since the Unix epoch.
    #[n(10)]
    pub expires_at_ms: u64,
    /// The approvals received so far, in order.
    #[n(11)]
    pub approvals: Vec<Approval>,
    /// A hash of the request's preconditions, such as key state and policies. If they change, the request is void.
    #[cbor(n(12), with = "minicbor::bytes")]
    pub basis: [u8; 32],
    /// The state of the request.
    #[n(13)]
    pub state: ApprovalState,
    /// When the request reached a final state, in milliseconds since the Unix epoch.
    #[n(14)]
    pub over_ms: Option<u64>,
    /// The request id (idempotency key) of the original command.
    #[n(15)]
    pub request: RequestId,
    /// The requester's credential. If it is revoked, the command no longer executes.
    #[n(16)]
    pub credential: CredentialRef,
    /// The command's secret, rewrapped under a newer wrapping key. `command` stays as the approvers signed it.
    #[n(17)]
    pub rewrapped: Option<WrappedMaterial>,
    /// When a custodian recovery replaced the missing approvals, in milliseconds since the Unix epoch.
    #[n(18)]
    pub recovered_at_ms: Option<u64>,
    /// Until when a custodian recovery keeps the request from expiring, in milliseconds since the Unix epoch.
    #[n(19)]
    pub held_until_ms: Option<u64>,
    /// Why the requester wants the command. It is not part of the [`ApprovalStatement`], so that clients of earlier releases
    /// can still sign and verify.
    #[n(20)]
    pub reason: Option<String>,
    /// The other actions whose effect the command had at request time.
    #[n(21)]
    pub implied: Option<Vec<ImpliedAction>>,
    /// Set if the preset `dual-control` required approval for the command at request time.
    #[n(22)]
    pub takes_two: Option<bool>,
    /// Set for a [bulk request](super::bulk).
    #[n(23)]
    pub bulk: Option<BulkProgress>,
    /// The precondition that the command did not meet at request time, and therefore need not meet later.
    #[n(24)]
    pub unmet: Option<PreconditionProblem>,
    /// When a repeated call returned the key or grant that the request has created, in milliseconds since the Unix epoch.
    #[n(25)]
    pub collected_at_ms: Option<u64>,
    /// Set once the request is closed and has left its requester's recent requests.
    #[n(26)]
    pub archived: Option<bool>,
    /// Stands for `basis` in the statement, if the command has secret or erasable values.
    #[cbor(n(27), with = "minicbor::bytes")]
    pub salted_basis: Option<[u8; 32]>,
    /// The consequences that the requester has accepted.
    #[n(28)]
    pub accepted: Option<Consequences>,
    /// Set if the request was made under the [present counting](super::counting). An older one keeps its rules.
    #[n(29)]
    pub counts_people: Option<bool>,
    /// Set once a request for several signatures is granted.
    #[n(30)]
    pub uses: Option<GrantedUses>,
    /// Set while a [proposed manifest](super::manifest) has parts that none of its approvers could make: their actions.
    #[n(31)]
    pub unmade: Option<BTreeSet<Action>>,
    /// The reason of the principal who has rejected or withdrawn the request.
    #[n(32)]
    pub closing_reason: Option<String>,
}

/// What remains of a grant for several signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GrantedUses {
    /// The number of signatures.
    #[n(0)]
    pub left: u32,
    /// The end of the grant, on the clock by which requests expire.
    #[n(1)]
    pub until_ms: u64,
}

impl Encodable for ApprovalRecord {}

impl ApprovalRecord {
    /// Returns the statement that approvers sign, bound to the cluster with this keyspace.
    pub fn statement(&self, keyspace: KeyspaceId) -> ApprovalStatement {
        ApprovalStatement {
            keyspace,
            approval: self.id,
            command: self.command.clone(),
            requested_by: self.requested_by,
            quorum: self.quorum,
            expires_at_ms: self.expires_at_ms,
            basis: self.salted_basis.unwrap_or(self.basis),
        }
    }

    /// Decodes the requested command.
    pub fn command(&self) -> Command {
        codec::decode(&self.command).expect("only apply writes it, and it has read it before")
    }

    /// The principals other than the requester who have approved. Custodians have no principal, so their recovery appears
    /// as [`PrincipalId::NOBODY`].
    pub(crate) fn approvers(&self) -> Vec<PrincipalId> {
        let voters = self.approvals.iter().map(|vote| vote.principal);
        let custodians = self.recovered_at_ms.map(|_| PrincipalId::NOBODY);
        voters.filter(|voter| *voter != self.requested_by).chain(custodians).collect()
    }

    /// Whether the requester asks for [a role for itself](super::own_role).
    pub fn is_for_own_role(&self) -> bool {
        matches!(self.stake, PrivilegeImpact::OwnRole(..))
    }

    /// What the request rests on, if it applies a [manifest](super::manifest).
    pub fn manifest(&self) -> Option<&ManifestImpact> {
        if let PrivilegeImpact::Manifest(impact) = &self.stake { Some(impact) } else { None }
    }

    /// Whether the request is a manifest whose parts run with the rights of its approvers.
    pub fn is_proposal(&self) -> bool {
        self.action == Action::Propose
    }

    /// Whether anybody but the requester has approved or closed the request.
    pub(crate) fn was_reviewed(&self) -> bool {
        let is_closed_by_other = matches!(
            self.state,
            ApprovalState::Rejected { by } | ApprovalState::Withdrawn { by } if by != self.requested_by
        );
        is_closed_by_other || !self.approvers().is_empty()
    }

    /// When the request expires, including any extension by a custodian recovery.
    pub(crate) fn ends_at_ms(&self) -> u64 {
        if let Some(uses) = self.uses {
            return uses.until_ms;
        }
        let ends_at_ms = self.expires_at_ms.max(self.held_until_ms.unwrap_or_default());
        ends_at_ms.saturating_add(if self.is_running() { limits::BULK_OVERTIME_MS } else { 0 })
    }

    /// The request's next deadline: its expiry or, once it has finished, the deletion of its record.
    pub fn next_ms(&self) -> u64 {
        match self.over_ms {
            None => self.ends_at_ms(),
            Some(over_ms) => over_ms.saturating_add(limits::APPROVAL_KEPT_MS),
        }
    }
}

/// One principal's approval of a request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Approval {
    /// The approver.
    #[n(0)]
    pub principal: PrincipalId,
    /// When the approval was given, in milliseconds since the Unix epoch.
    #[n(1)]
    pub at_ms: u64,
    /// The approver's signature, for a signed approval.
    #[n(2)]
    pub signature: Option<ApproverSignature>,
    /// The approver's credential. If it is revoked, the approval no longer counts.
    #[n(3)]
    pub credential: CredentialRef,
}

/// The state of an approval request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ApprovalState {
    /// The request is waiting for approvals.
    #[n(0)]
    Open,
    /// The command was executed.
    #[n(1)]
    Executed {
        /// The index of the log entry that executed the command.
        #[n(0)]
        index: u64,
    },
    /// The request was fully approved, but the command was refused.
    #[n(2)]
    Failed {
        /// The reason code of the refusal.
        #[n(0)]
        reason: String,
    },
    /// An eligible approver rejected the request.
    #[n(3)]
    Rejected {
        /// The principal that rejected the request.
        #[n(0)]
        by: PrincipalId,
    },
    /// The request was withdrawn.
    #[n(4)]
    Withdrawn {
        /// The principal that withdrew the request.
        #[n(0)]
        by: PrincipalId,
    },
    /// The request expired before it was executed.
    #[n(5)]
    Expired,
    /// The request's preconditions, such as the key state or the policies, have changed.
    #[n(6)]
    Void,
    /// A key use was approved. The requester may perform it on a node, once unless [`ApprovalRecord::uses`] is set.
    /// An approved bulk request has this state until all its keys are changed or skipped.
    #[n(7)]
    Granted,
}

impl ApprovalState {
    /// The names of all states.
    pub const NAMES: [&'static str; 8] =
        ["open", "granted", "executed", "failed", "rejected", "withdrawn", "expired", "void"];

    /// Whether this state is final.
    pub fn is_over(&self) -> bool {
        !matches!(self, Self::Open | Self::Granted)
    }

    /// The name of this state.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Executed { .. } => "executed",
            Self::Failed { .. } => "failed",
            Self::Rejected { .. } => "rejected",
            Self::Withdrawn { .. } => "withdrawn",
            Self::Expired => "expired",
            Self::Void => "void",
            Self::Granted => "granted",
        }
    }
}
