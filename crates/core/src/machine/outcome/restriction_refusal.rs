//! The refusals that concern narrowed role bindings.

use super::refusal::Refusal;
use crate::access::roles::{Action, Role};
use crate::limits;
use conclave_formats::Reason;
use minicbor::{Decode, Encode};
use std::collections::BTreeMap;

/// Why a restriction stands in the caller's way, or why a new one is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum RestrictionProblem {
    /// The caller has a role that permits the action, but its binding does not.
    #[error("{} requires the action {action}, which your narrowed {role} binding does not permit", action.activity())]
    #[n(0)]
    ActionExcluded {
        /// The role of the binding.
        #[n(0)]
        role: Role,
        /// The action.
        #[n(1)]
        action: Action,
    },
    /// The caller's binding permits the action only with another encryption context.
    #[error("you may use the action {action} only with an encryption context that has {condition}")]
    #[n(1)]
    ContextMismatch {
        /// The action.
        #[n(0)]
        action: Action,
        /// The condition of one of the caller's bindings, as text.
        #[n(1)]
        condition: String,
    },
    /// The command can widen somebody's rights beyond what a narrowed binding could grant.
    #[error(
        "this change can widen a principal's rights, so it requires the action {action} from a binding that is not narrowed"
    )]
    #[n(2)]
    NeedsUnrestricted {
        /// The action.
        #[n(0)]
        action: Action,
    },
    /// The binding to create, replace or remove permits something that the caller does not hold.
    #[error(
        "you can grant and remove only rights that you hold, and the binding permits the action {action} where yours do not"
    )]
    #[n(3)]
    NotHeld {
        /// The action, which the caller lacks altogether or for some encryption contexts.
        #[n(0)]
        action: Action,
    },
    /// The restriction has neither actions nor a condition, or the condition has a blank name.
    #[error("a narrowed binding needs at least one action, or one context pair with a name")]
    #[n(4)]
    Empty,
    /// The restriction names an action that its role does not permit.
    #[error("the role {role} does not permit the action {action}")]
    #[n(5)]
    NotOfRole {
        /// The role.
        #[n(0)]
        role: Role,
        /// The action.
        #[n(1)]
        action: Action,
    },
    /// The restriction has a condition, and names an action that would evade it.
    #[error(
        "a binding with a context condition cannot permit the action {action}, which has no context"
    )]
    #[n(6)]
    ActionWithoutContext {
        /// The action.
        #[n(0)]
        action: Action,
    },
    /// The restriction has a condition, but the binding permits no action that it could apply to.
    #[error("a context condition needs a binding that permits Encrypt, Decrypt or Rewrap")]
    #[n(7)]
    UnusedCondition,
    /// The condition is over a limit.
    #[error(
        "a context condition can have at most {} pairs and {} bytes",
        limits::CONDITION_PAIRS,
        limits::CONDITION_BYTES
    )]
    #[n(8)]
    TooLarge,
    /// A grant or an access policy allows the action `BindRole`.
    #[error("a grant or an access policy cannot allow the action BindRole")]
    #[n(9)]
    DelegatesGranting,
    /// The binding belongs to a grant or an access policy, whose text would no longer describe its bindings.
    #[error("this binding belongs to a grant or an access policy, and changes only with that")]
    #[n(10)]
    PartOfDocument,
}

impl RestrictionProblem {
    /// The action that the caller lacks, if this is a denial.
    pub fn denied_action(&self) -> Option<Action> {
        match self {
            Self::ActionExcluded { action, .. }
            | Self::ContextMismatch { action, .. }
            | Self::NeedsUnrestricted { action }
            | Self::NotHeld { action } => Some(*action),
            Self::Empty
            | Self::NotOfRole { .. }
            | Self::ActionWithoutContext { .. }
            | Self::UnusedCondition
            | Self::DelegatesGranting
            | Self::PartOfDocument
            | Self::TooLarge => None,
        }
    }

    pub(super) fn reason(&self) -> Reason {
        self.denied_action().map_or(Reason::InvalidArgument, |_| Reason::PermissionDenied)
    }

    pub(super) fn add_metadata(&self, facts: &mut BTreeMap<&'static str, String>) {
        facts.extend(self.denied_action().map(|action| ("action", action.to_string())));
        if let Self::ContextMismatch { condition, .. } = self {
            facts.insert("condition", condition.clone());
        }
    }
}

impl From<RestrictionProblem> for Refusal {
    fn from(problem: RestrictionProblem) -> Self {
        Self::Restriction(problem)
    }
}
