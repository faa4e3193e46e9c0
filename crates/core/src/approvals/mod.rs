//! Multi-party approval: commands that execute only after several principals have approved them.
//!
//! A command that a policy covers is stored as an [`ApprovalRecord`]. Each approver submits a separate command. The one
//! that completes the quorum executes the original command in the same log entry, after repeating all checks. `apply`
//! enforces this, so no front end can bypass it. No match on commands in this module has a default case, so the compiler
//! asks for each decision about a new command.
//!
//! **Which policies apply.** The cluster's policy applies everywhere. An instance's policy guards the instance itself.
//! New keys copy that policy and keep it, even if the instance's policy changes later.
//!
//! **A policy guards an effect.** A command that has the effect of another action, as an early expiry disables a key,
//! needs that action's approvals too: see [`ImpliedAction`].
//!
//! **No single principal can create an approver.** A command that would create one needs the approvals of the policy
//! itself: that is its [`PrivilegeImpact`]. A policy of an instance or a key cannot delay commands outside its instance, so it
//! restricts whose votes count instead: see [`accepted_approvers`].

// Layer: records
pub mod entitlement;
mod in_force;
pub mod policy;
pub mod policy_fact;
pub(crate) mod privilege_impact;
pub(crate) mod request_record;
pub mod signing;
pub mod statement;

// Layer: state
pub mod description;
pub(crate) mod erased;
mod requester;

// Layer: rules
pub mod accepted_approvers;
mod ballot;
pub mod bulk;
pub(crate) mod caller_impact;
pub mod counting;
mod dry_run;
pub mod dual_control;
mod dual_delete;
pub mod evidence;
mod grants;
mod headcount;
pub(crate) mod justification;
pub(crate) mod key_policy_sweep;
pub(crate) mod key_setup;
pub mod listing;
pub mod lockout;
pub mod manifest;
pub(crate) mod new_request;
pub mod own_role;
pub(crate) mod preconditions;
pub mod removal;
pub mod repeated;
mod request_state;
mod requirements;
pub mod roster;
mod tally;
mod unchanged;
mod votes;

// Layer: commands
pub(crate) mod commands;

pub(crate) use dry_run::{dry_run_command, rehearse};
pub(crate) use grants::{consume_grant, granted_uses, several_uses};
pub use privilege_impact::{ImpliedAction, PartImpact, PrivilegeImpact};
pub use request_record::{Approval, ApprovalRecord, ApprovalState};
pub use request_state::is_visible_to;
pub(crate) use request_state::{end, lapse, open};
pub use requester::may_request;
pub(crate) use requirements::{ApprovalCheckInput, needed, needs_acceptance};
pub use requirements::{ApprovalPolicySource, PolicyInForce, approvers, in_force_within};
pub(crate) use tally::has_enough_approvals;
pub(crate) use votes::check_approval;
pub use votes::{awaited, awaits, check_beforehand, check_vote};
