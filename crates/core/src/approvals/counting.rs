//! Which requests and policies count people, and which keep the counting of the releases before 0.4.0.
//!
//! Those counted the request of anybody who could make it, and any certificate with an approver's name. Now a signature
//! counts whatever the login. Without one, only an approver counts, and a certificate only if its key is pinned.
//!
//! An open request keeps its rules. So does a stored policy that has too few approvers by the new ones, until it has enough.
//! It never returns to them, or removing approvers would weaken it.

use super::policy::ExemptPolicy;
use super::request_record::ApprovalRecord;
use super::requirements::{ApprovalPolicySource, PolicyInForce};
use super::roster::{ApproverRoster, all_policies};
use crate::access::grant::Scope;
use crate::machine::context::ApplyContext;
use crate::state::State;
use std::collections::BTreeSet;

impl ExemptPolicy {
    fn of(state: &State<'_>, need: &PolicyInForce) -> Option<Self> {
        let owner = match need.source {
            ApprovalPolicySource::Cluster => Scope::Cluster,
            ApprovalPolicySource::Tenant => Scope::Instance(state.instance_containing(need.place)?),
            ApprovalPolicySource::BuiltIn | ApprovalPolicySource::Proposal => return None,
        };
        let policy = Some(&need.policy).filter(|it| !it.signing.is_required())?;
        Some(Self { owner, role: policy.role, quorum: policy.quorum })
    }
}

impl ApplyContext<'_, '_> {
    /// Whether the command is judged by the present rules.
    pub(crate) fn counts_people(&self) -> bool {
        let request = self.approval.and_then(|id| self.read().approval(id));
        self.has_safe_defaults() && request.is_none_or(|it| it.counts_people.is_some())
    }
}

/// Whether the present rules decide which votes on `request` count for `need`.
pub(super) fn counts_people(
    state: &State<'_>,
    request: &ApprovalRecord,
    need: &PolicyInForce,
) -> bool {
    let is_exempt = |exempt: BTreeSet<ExemptPolicy>| {
        ExemptPolicy::of(state, need).is_some_and(|policy| exempt.contains(&policy))
    };
    request.counts_people.is_some() && !state.machine().earlier_counting.is_some_and(is_exempt)
}

/// Exempts the policies that have too few approvers, when the feature level rises.
pub(crate) fn exempt_short_policies(step: &mut ApplyContext) {
    step.machine.earlier_counting = Some(short_policies(step)).filter(|short| !short.is_empty());
}

/// Ends the exemption of each policy that has enough approvers now.
pub(crate) fn end_exemptions(step: &mut ApplyContext) {
    let Some(exempt) = step.machine.earlier_counting.clone() else { return };
    let left = &exempt & &short_policies(step);
    step.machine.earlier_counting = Some(left).filter(|left| !left.is_empty());
}

fn short_policies(step: &mut ApplyContext) -> BTreeSet<ExemptPolicy> {
    // The roster reads the feature level and the cluster's policy from the stored record.
    step.state.put_machine(step.machine);

    let state = step.read();
    let roster = std::cell::LazyCell::new(|| ApproverRoster::read(&state, step.time.rights_ms()));
    let short = all_policies(&state).filter(|need| roster.shortfall(need) > 0);
    short.filter_map(|need| ExemptPolicy::of(&state, &need)).collect()
}
