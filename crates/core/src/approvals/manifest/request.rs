//! The approval request of a manifest. Its wrapped secrets are stored beside it, so that each follows a rekey by itself, and
//! all are deleted when the request closes.

use super::basis;
use crate::access::grant::Scope;
use crate::approvals::roster::ApproverRoster;
use crate::approvals::{ApprovalPolicySource, ApprovalRecord, PolicyInForce};
use crate::ids::ApprovalId;
use crate::limits;
use crate::machine::command::{ApplyManifest, Command, WrappedMaterial};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{LimitKind, Refusal, TeamProblem};
use crate::state::State;
use std::borrow::Cow;

/// Returns a proposed command in the form that an approval request stores.
pub(crate) fn without_secrets(mut command: Cow<'_, Command>) -> Cow<'_, Command> {
    if matches!(*command, Command::ApplyManifest(_))
        && let Command::ApplyManifest(manifest) = command.to_mut()
    {
        for secret in manifest.parts.iter_mut().filter_map(ApplyManifest::secret_of) {
            *secret = WrappedMaterial { generation: 0, wrapped: Vec::new() };
        }
    }
    command
}

/// Stores the parts that have secrets, if `command` has opened the request `id`.
pub(crate) fn store_secrets(step: &mut ApplyContext, id: ApprovalId, command: &Command) {
    let Command::ApplyManifest(manifest) = command else { return };
    if step.read().approval(id).is_none_or(|request| request.requested_index != step.index) {
        return;
    }

    for (mut part, position) in manifest.parts.iter().cloned().zip(0..) {
        if ApplyManifest::secret_of(&mut part).is_some() {
            step.state.put_secret_part(id, position, &part);
        }
    }
}

/// Completes the manifest of the request `id`.
pub(crate) fn with_secrets(
    state: &State<'_>,
    id: ApprovalId,
    mut manifest: ApplyManifest,
) -> ApplyManifest {
    for (position, stored) in state.secret_parts(id) {
        if let Some(part) = manifest.parts.get_mut(position as usize) {
            *part = stored;
        }
    }
    manifest
}

/// Whether something that the request's manifest touches has changed.
pub(crate) fn is_outdated(state: &State<'_>, request: &ApprovalRecord) -> bool {
    request.manifest().is_some_and(|it| it.digest != basis::digest(state, &it.touched))
}

/// Checks a new request with these `needs`. `open` is the number of the requester's open manifests.
pub(crate) fn check(
    step: &ApplyContext,
    scope: Scope,
    needs: &[PolicyInForce],
    open: usize,
) -> Result<(), Refusal> {
    LimitKind::Manifests.check(open + 1, limits::OPEN_MANIFESTS)?;
    if scope != Scope::Cluster {
        return Ok(());
    }

    // A team must not see what lies outside its instance, so it cannot approve this request.
    let state = step.read();
    let roster = std::cell::LazyCell::new(|| ApproverRoster::read(&state, step.time.rights_ms()));
    let mut of_tenants = needs.iter().filter(|need| need.source == ApprovalPolicySource::Tenant);
    let instance = of_tenants
        .find(|need| roster.shortfall_of_central_staff(need) > 0)
        .and_then(|need| state.instance(state.instance_containing(need.place)?));
    instance.map_or(Ok(()), |it| Err(TeamProblem::OwnApprovers(it.name).into()))
}
