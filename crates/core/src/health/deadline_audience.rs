//! Who sees a deadline in the calendar, and who is notified of it.

use super::deadlines::{Deadline, DeadlineSubject};
use crate::access::grant::{Grant, Subject};
use crate::access::roles::Action;
use crate::access::{HeldRoles, Resource};
use crate::ids::PrincipalId;
use crate::state::State;

/// A cluster-wide role with one of these actions sees all deadlines, because its holder watches over the cluster.
pub const SEES_ALL: [Action; 2] = [Action::ManageMembers, Action::ReadAudit];

impl Deadline {
    /// Whether the calendar shows this deadline to a principal with the roles `held`.
    pub fn is_shown_to(&self, state: &State<'_>, who: PrincipalId, held: &HeldRoles) -> bool {
        let is_readable = match self.kind.rules().shown_to {
            Action::Status => held.scopes(Action::Status).next().is_some(),
            action => held.permit(action, Resource::of_scope(state, self.scope)).is_ok(),
        };
        is_readable
            || SEES_ALL.iter().any(|action| held.permit(*action, Resource::Cluster).is_ok())
            || self.concerns(state, who, held)
    }

    /// Whether a principal with the roles `held` owns the subject or can prevent the deadline.
    pub fn concerns(&self, state: &State<'_>, who: PrincipalId, held: &HeldRoles) -> bool {
        let on = Resource::of_scope(state, self.scope);
        let is_in_group = |grant: &Grant| match &grant.subject {
            Subject::Group(name) => state.principal(who).is_some_and(|it| it.groups.contains(name)),
            Subject::Principal(_) => false,
        };
        self.owner() == Some(who)
            || self.kind.rules().responsible.iter().any(|action| held.permit(*action, on).is_ok())
            || matches!(&self.subject, DeadlineSubject::Binding(grant) if is_in_group(grant))
    }
}
