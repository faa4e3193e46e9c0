//! Break-glass recovery: custodians act in place of an Administrator or approvers who are no longer available.

use super::appointment::Appointment;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{ApprovalId, CeremonyId, TokenId};
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

/// A break-glass recovery that is collecting custodian signatures or waiting out its announced delay.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Recovery {
    /// The effect of the recovery once it completes.
    #[n(0)]
    pub goal: RecoveryGoal,
    /// The index of the share that started the recovery.
    #[n(1)]
    pub started_by: u8,
    /// The indexes of the shares that have signed in favour of the recovery.
    #[n(2)]
    pub signed: BTreeSet<u8>,
    /// The indexes of the shares that have signed against the recovery.
    #[n(3)]
    pub against: BTreeSet<u8>,
    /// The deadline for collecting enough signatures, in milliseconds since the Unix epoch.
    #[n(4)]
    pub expires_at_ms: u64,
    /// The cluster time at which the announced delay ends, or `None` until enough shares have signed.
    #[n(5)]
    pub due_at_ms: Option<u64>,
    /// What the goal [`RecoveryGoal::Appointment`] stands for.
    #[n(6)]
    pub appointment: Option<Appointment>,
    /// The reason of the custodian who started the recovery. No signature covers it.
    #[n(7)]
    pub reason: Option<String>,
}

/// The possible effects of a break-glass recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RecoveryGoal {
    /// Grants the Administrator role for one hour to the holder of this token.
    #[n(0)]
    Admin {
        /// The token's id.
        #[n(0)]
        token: TokenId,
        /// SHA-256 of the token's secret.
        #[cbor(n(1), with = "minicbor::bytes")]
        hash: [u8; 32],
    },
    /// Waives the remaining approvals of this approval request.
    #[n(1)]
    Approval(#[n(0)] ApprovalId),
    /// Carries out the [`Appointment`] with this ID.
    #[n(2)]
    Appointment(#[n(0)] CeremonyId),
}

impl RecoveryGoal {
    /// Returns the recovery's id. It is a hash of the goal, so a signature on the id authorizes only this goal.
    pub fn id(&self) -> CeremonyId {
        let mut form = CanonicalHasher::new("conclave recovery id v1");
        match self {
            Self::Admin { token, hash } => form.text("admin").bytes(token.bytes()).bytes(hash),
            Self::Approval(id) => form.text("approval").bytes(id.bytes()),
            Self::Appointment(id) => return *id,
        };
        CeremonyId(form.id())
    }
}
