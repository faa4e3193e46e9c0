//! Finds the approvals that the parts of a manifest need.

use super::basis;
use super::makers::Maker;
use super::model::ManifestImpact;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::access::{Authenticated, Resource};
use crate::approvals::policy::{ApprovalPolicy, CoveredActions};
use crate::approvals::{
    self, ApprovalCheckInput, ApprovalPolicySource, PolicyInForce, PrivilegeImpact, caller_impact,
    dry_run,
};
use crate::events::MANAGES_TEAM;
use crate::machine::command::{ApplyManifest, Command};
use crate::machine::consequences::Consequences;
use crate::machine::context::ApplyContext;
use crate::state::State;
use std::collections::{BTreeMap, BTreeSet};

/// Returns the privilege impact of a manifest from this caller, and whether `dual-control` requires approval for it.
pub(crate) fn judge(
    step: &ApplyContext,
    who: &Authenticated,
    manifest: &ApplyManifest,
) -> (PrivilegeImpact, bool) {
    let (before, maker) = (step.read(), Maker::before_approval(who, manifest));
    let mut needs: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();

    let written = dry_run::written_by(step, |draft| {
        draft.accepted = Consequences::ALL;
        for part in &manifest.parts {
            for need in needs_of_part(draft, &before, manifest.scope, &maker, part) {
                needs.entry(need).or_default().insert(action(part));
            }
            // The real run fails here too, so no later part can escape this judgement.
            if !is_policy(part) && maker.run(draft, part).is_err() {
                break;
            }
        }
    });

    if manifest.proposes {
        let actions: BTreeSet<_> = manifest.parts.iter().map(action).collect();
        let policy = ApprovalPolicy::dual(CoveredActions::Actions(actions.clone()));
        let (place, source) = (manifest.scope, ApprovalPolicySource::Proposal);
        needs.insert(PolicyInForce { policy, place, source }, actions);
    }

    let takes_two = needs.keys().any(|need| need.policy.is_dual_control());
    let touched = basis::touched(&before, &manifest.parts, &written);
    let impact = ManifestImpact { needs, digest: basis::digest(&before, &touched), touched };
    (PrivilegeImpact::Manifest(Box::new(impact)), takes_two)
}

/// Returns the policies of one part in `draft`, with places that exist in `before`. `whole` is the manifest's scope.
pub(super) fn needs_of_part(
    draft: &mut ApplyContext,
    before: &State<'_>,
    whole: Scope,
    maker: &Maker,
    part: &Command,
) -> Vec<PolicyInForce> {
    maker.prepare(draft, part);
    let (stake, takes_two) = caller_impact::judge(draft, &maker.who, part);
    let implied = part.rules().implied_actions(draft);
    let (action, scope) = (part.action().unwrap_or(Action::Status), part.scope(&draft.read()));
    let check = ApprovalCheckInput { action, scope, stake: &stake, implied: &implied, takes_two };

    let place = |need: &PolicyInForce| {
        let on = Resource::of_scope(&draft.read(), need.place);
        let mut outward = containers(on).into_iter().filter(|it| basis::exists(before, *it));
        match need.source {
            // A new key has the policy of its instance.
            ApprovalPolicySource::Tenant => outward.next().unwrap_or(Scope::Cluster),
            // An approver signs the whole manifest.
            _ => outward.find(|it| *it == whole).unwrap_or(Scope::Cluster),
        }
    };
    let needs = approvals::needed(draft, check);
    needs.into_iter().map(|need| PolicyInForce { place: place(&need), ..need }).collect()
}

pub(crate) fn is_policy(part: &Command) -> bool {
    matches!(part, Command::SetApprovalPolicy(_))
}

/// The action that somebody needs to make the part.
pub(super) fn action(part: &Command) -> Action {
    // The commands on subscriptions check this action themselves.
    part.action().filter(|action| *action != Action::Status).unwrap_or(MANAGES_TEAM)
}

/// The scopes that contain a resource, from the inside out.
fn containers(on: Resource) -> Vec<Scope> {
    match on {
        Resource::Cluster | Resource::UnknownKey => Vec::new(),
        Resource::Instance(id) => vec![Scope::Instance(id)],
        Resource::Ring(id, ring) => vec![Scope::Ring(id, ring), Scope::Instance(id)],
        Resource::Key(id, ring, key) => {
            vec![Scope::Key(key), Scope::Ring(id, ring), Scope::Instance(id)]
        }
    }
}
