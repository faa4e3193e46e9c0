//! The refusals that keep a team inside its instance, and others out of it.

use super::refusal::Refusal;
use crate::approvals::entitlement::EntitlementKind;
use conclave_formats::Reason;
use minicbor::{Decode, Encode};

/// Why a command or a key use does not fit an instance's services or its exclusive policy.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum TeamProblem {
    /// The command would give a service something outside its instance.
    #[error("a service has roles and access keys only in its own instance, and joins no group")]
    #[n(0)]
    OutsideInstance,
    /// A service cannot have this credential.
    #[error(
        "besides tokens, a service can have only subjects and certificate names under a login prefix of its instance"
    )]
    #[n(1)]
    ForeignLogin,
    /// The prefix would let two teams link the same login.
    #[error("the login prefix overlaps {0}, which another instance has")]
    #[n(2)]
    PrefixTaken(#[n(0)] String),
    /// The names of services contain that of their instance, and the audit log has recorded them.
    #[error("an instance that has services cannot be renamed")]
    #[n(3)]
    HasServices,
    /// The caller's role or credential is newer than the instance's exclusive policy.
    #[error("the policy of this instance is exclusive, and has not accepted {0}")]
    #[n(4)]
    NotAccepted(#[n(0)] EntitlementKind),
    /// A manifest for more than one instance needs the approval of people who may see only theirs.
    #[error(
        "the manifest needs the own approvers of the instance {0}, who may not see its other changes"
    )]
    #[n(5)]
    OwnApprovers(#[n(0)] String),
}

impl TeamProblem {
    pub(super) fn reason(&self) -> Reason {
        match self {
            Self::OutsideInstance | Self::HasServices | Self::OwnApprovers(_) => {
                Reason::InvalidArgument
            }
            Self::ForeignLogin | Self::NotAccepted(_) => Reason::PermissionDenied,
            Self::PrefixTaken(_) => Reason::AlreadyExists,
        }
    }
}

impl From<TeamProblem> for Refusal {
    fn from(problem: TeamProblem) -> Self {
        Self::Team(problem)
    }
}
