//! The bounds on role bindings, and the removal of orphaned ones: bindings on an object that no longer exists.

use super::grant::{Grant, Scope};
use super::model::BindingRecord;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{LimitKind, Refusal};
use crate::state::record_store::Table;
use crate::{feature_levels, limits};
use uuid::Uuid;

/// Refuses a new binding that would exceed a bound. Only bindings in the same instance count, so that no tenant can
/// prevent a binding elsewhere.
pub(crate) fn check_room(step: &ApplyContext, grant: &Grant) -> Result<(), Refusal> {
    let state = step.read();
    if state.binding(grant).is_some() {
        return Ok(());
    }
    let mut of_subject = state.bindings_of(&grant.subject);
    if step.machine.feature_level() >= feature_levels::TENANT_BOUNDS {
        // The cluster scope needs no bound: a subject can hold each role there only once.
        let Some(instance) = state.instance_containing(grant.scope) else { return Ok(()) };
        let in_instance = usize::try_from(state.bindings_in(instance)).unwrap_or(usize::MAX);
        LimitKind::InstanceBindings
            .check(in_instance.saturating_add(1), limits::BINDINGS_PER_INSTANCE)?;
        // Skip the per-binding lookups below the bound, where they cannot change the result.
        if of_subject.len() >= limits::BINDINGS_PER_SUBJECT {
            of_subject.retain(|other| state.binding_counts_in(&other.grant) == Some(instance));
        }
    }
    LimitKind::Bindings.check(of_subject.len() + 1, limits::BINDINGS_PER_SUBJECT)
}

/// Schedules the removal of the bindings on an instance, key ring or key that this step removes.
pub(crate) fn orphan(step: &mut ApplyContext, object: Uuid) {
    if !step.read().grants_on(object, 1).is_empty() {
        let end_ms = step.time.unscaled_ms.saturating_add(limits::ORPHANED_BINDING_MS);
        step.state.move_instant(Table::BindingEnds, object, None, Some(end_ms));
    }
}

/// Removes a bounded number of orphaned bindings whose retention period has passed, and returns how many.
pub(crate) fn remove_orphans(step: &mut ApplyContext) -> u32 {
    let mut left = limits::BINDINGS_PER_TICK;
    for (at_ms, object) in step.read().due(Table::BindingEnds, step.time.unscaled_ms, left) {
        let state = step.read();
        let is_orphan = |grant: &Grant| state.instance_containing(grant.scope).is_none();
        let grants = state.grants_on(object, usize::MAX).into_iter();
        let orphans: Vec<_> = grants.filter(is_orphan).take(left).collect();
        orphans.iter().for_each(|grant| step.state.delete_binding(grant));
        left -= orphans.len();
        if left == 0 {
            break;
        }
        step.state.move_instant(Table::BindingEnds, object, Some(at_ms), None);
    }
    u32::try_from(limits::BINDINGS_PER_TICK - left).unwrap_or(u32::MAX)
}

/// Builds the index when the cluster reaches [`feature_levels::TENANT_BOUNDS`], and removes the orphans that older releases
/// kept. An instance that is above its bound keeps all other bindings.
pub(crate) fn build_index(step: &mut ApplyContext) {
    for BindingRecord { grant, .. } in step.read().bindings(usize::MAX) {
        match step.read().instance_containing(grant.scope) {
            Some(instance) => step.state.index_binding(instance, &grant),
            None if grant.scope == Scope::Cluster => {}
            None => step.state.delete_binding(&grant),
        }
    }
}
