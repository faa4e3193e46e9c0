//! Predicts whether a command would leave an approval policy with too few approvers, so that people can be warned first.

use super::removal::authority;
use super::requirements::{ApprovalPolicySource, PolicyInForce};
use super::roster::{ApproverRoster, all_policies};
use super::{ApprovalRecord, accepted_approvers};
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::access::{self, Authenticated};
use crate::machine::apply::in_dry_run;
use crate::machine::command::Command;
use crate::state::overlay::DryRunOverlay;
use crate::state::{State, StateMut};
use crate::time::EntryTime;
use std::collections::{BTreeMap, BTreeSet};

/// A policy that a command would leave with too few approvers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lockout {
    /// The cluster, or the instance to which the policy or its key belongs.
    pub place: Scope,
    /// The number of principals that the policy requires.
    pub needed: usize,
    /// The number of principals that could still approve.
    pub left: usize,
}

/// Returns the policies that would lack more approvers after `command` than they do now. A command that would be refused
/// affects none.
pub fn caused_by(
    state: &State<'_>,
    now: EntryTime,
    who: &Authenticated,
    command: &Command,
) -> BTreeSet<Lockout> {
    let can_matter = match command.action() {
        Some(Action::ManagePrincipals | Action::BindRole) => all_policies(state).next().is_some(),
        action => action == Some(Action::SetApprovalPolicy),
    };
    if !can_matter || !accepted_approvers::is_required(state) {
        return BTreeSet::new();
    }

    let mut records = DryRunOverlay { under: state.0, changed: BTreeMap::new() };
    // Any index above the applied one gives the same result.
    let applied = in_dry_run(&mut records, u64::MAX, now, who.caller(), &|step| {
        let rules = command.rules();
        step.key = rules.about().acts_on.existing_key().and_then(|id| step.settle(id));

        let effect = match authority::covers(state, who, command, now.rights_ms()) {
            true => rules.apply(step, &who.acting_as_administrator()),
            false => rules.apply(step, who),
        };
        step.state.put_machine(step.machine);
        effect
    });
    if applied.is_err() {
        return BTreeSet::new();
    }
    // An earlier end date has the same effect as a removal, only later.
    if let Command::BindRole(bind) = command
        && let Some(former) = state.binding(&bind.grant)
        && bind.until_ms.is_some_and(|end_ms| former.is_current(end_ms))
    {
        StateMut(&mut records).delete_binding(&bind.grant);
    }

    let later = State(&records);
    let before = ApproverRoster::read(state, now.rights_ms());
    let after = ApproverRoster::read(&later, now.rights_ms());
    let present: BTreeSet<_> = all_policies(state).collect();
    let lockout = |need: PolicyInForce| {
        let missing_now = if present.contains(&need) { before.shortfall(&need) } else { 0 };
        let missing = after.shortfall(&need);
        let needed = usize::from(need.policy.quorum.get());
        (missing > missing_now).then(|| Lockout {
            place: need.place,
            needed,
            left: needed - missing,
        })
    };

    // The cluster's policy is listed again for each instance, where it has at least the same approvers.
    let is_listed_first = |need: &PolicyInForce| {
        need.source == ApprovalPolicySource::Tenant || need.place == Scope::Cluster
    };
    all_policies(&later).filter(is_listed_first).filter_map(lockout).collect()
}

/// Like [`caused_by`], for the command of an approval request.
pub fn caused_by_request(
    state: &State<'_>,
    now: EntryTime,
    request: &ApprovalRecord,
) -> BTreeSet<Lockout> {
    let asserted = request.credential.asserted();
    match access::on_behalf(state, request.requested_by, request.id, &asserted) {
        Ok(requester) => caused_by(state, now, &requester, &request.command()),
        Err(_) => BTreeSet::new(),
    }
}
