//! Whether the nodes and sites that a command names fit the members. Handlers make these checks too, because the state
//! machine knows the members only from [`crate::feature_levels::RECHECKS`] on.

use super::commands::{ChangeMember, ChangeSites, MemberChange};
use super::{Member, MembersRecord};
use crate::machine::outcome::PreconditionProblem;
use crate::mutants::Mutant;
use crate::state::State;

/// A command that names nodes or sites.
pub trait CheckTargets {
    /// Checks the command against Raft's members and the desired membership.
    ///
    /// # Errors
    /// The first node or site that does not fit.
    fn check_targets(
        &self,
        actual: &[Member],
        desired: &MembersRecord,
    ) -> Result<(), PreconditionProblem>;
}

/// Checks a command against the members in the state, if it has them.
pub(crate) fn check_in_state(
    state: &State<'_>,
    command: &dyn CheckTargets,
) -> Result<(), PreconditionProblem> {
    let actual = state.actual_members().filter(|_| !Mutant::TrustsOldChecks.active());
    actual.map_or(Ok(()), |actual| command.check_targets(&actual, &state.members()))
}

impl CheckTargets for ChangeMember {
    fn check_targets(
        &self,
        actual: &[Member],
        desired: &MembersRecord,
    ) -> Result<(), PreconditionProblem> {
        self.members().try_for_each(|named| {
            let node = named.node_id;
            if !actual.iter().any(|member| member.node_id == node) {
                return Err(PreconditionProblem::NotAMember(node));
            }

            match (self.to, actual.iter().find(|member| member.member == named.member)) {
                // A removal bars the node ID, whichever member has it.
                (MemberChange::Removed, _) => Ok(()),
                (_, None) => Err(PreconditionProblem::Replaced(node)),
                (MemberChange::Leader, Some(member)) if !member.voter => {
                    Err(PreconditionProblem::NotAVoter(node))
                }
                (MemberChange::Leader, _) if desired.layout().is_witness(node) => {
                    Err(PreconditionProblem::Witness(node))
                }
                _ => Ok(()),
            }
        })
    }
}

impl CheckTargets for ChangeSites {
    fn check_targets(
        &self,
        actual: &[Member],
        desired: &MembersRecord,
    ) -> Result<(), PreconditionProblem> {
        let layout = desired.layout();
        let has_joined =
            |node| actual.iter().chain(&desired.coming).any(|member| member.node_id == node);
        let can_lead = |site: &str| {
            let mut nodes = actual.iter().map(|member| member.node_id);
            nodes.any(|node| layout.site_of(node) == Some(site) && !layout.is_witness(node))
        };

        match self {
            Self::Site(node, _) if !has_joined(*node) && !desired.expects(*node) => {
                Err(PreconditionProblem::NotAMember(*node))
            }
            Self::Prefer(Some(site)) if !can_lead(site) => {
                Err(PreconditionProblem::EmptySite(site.clone()))
            }
            Self::InviteWitness(invited)
                if has_joined(invited.node_id) && !layout.is_witness(invited.node_id) =>
            {
                Err(PreconditionProblem::HoldsKeys(invited.node_id))
            }
            _ => Ok(()),
        }
    }
}
