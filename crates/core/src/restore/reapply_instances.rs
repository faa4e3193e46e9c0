//! Reapplies changes from a ledger (revocation log) to instances, key rings and import parameters.

use super::affected::RestoreProblem;
use super::command_rules::ReappliedChange;
use super::context::RestoreContext;
use super::ledger_fact::{self, LedgerFact};
use crate::access::binding_limits_and_gc;
use crate::annotations::Annotation;
use crate::approvals::key_policy_sweep;
use crate::ids::InstanceId;
use crate::instances::model::{ImportParams, InstanceClosure, InstanceRecord, Quota, RingRecord};
use crate::machine::context::ApplyContext;
use crate::state::record_store::Table;
use crate::state::{decode_record, key_id_of};
use crate::{instances, limits};
use conclave_formats::names::DISABLE_UPSERT;
use std::cmp::min_by_key;

pub(super) fn instance(
    step: &mut ApplyContext,
    merge: &mut RestoreContext,
    key: &[u8],
    value: &[u8],
) {
    let mut instance: InstanceRecord = decode_record(value);
    let is_deleted = merge.fact(Table::Tombstones, key).is_some();
    if is_deleted && step.read().keys_of(instance.id, None, 1).is_empty() {
        instances::set_closing(step, &instance, None);
        instances::remove(step, &instance);
        return merge.count(ReappliedChange::DeletedInstances);
    }
    let (mut closing, mut sweeps) = (instance.closing, false);
    if let Some(LedgerFact::Instance {
        closing: later,
        windows,
        approvals,
        quota,
        covers_keys,
        rules,
        disables_upsert,
        name,
        login_prefixes,
        exclusive,
    }) = merge.fact(Table::Instances, key)
    {
        // A ledger is not signed, so it must not decide to which keys a name leads.
        if name.is_some_and(|name| name != instance.name) {
            merge.name(RestoreProblem::InstanceRenamed, instance.name.clone(), Some(instance.id.0));
        }
        let policy = windows.lengthen(&instance.policy);
        merge.set(ReappliedChange::InstancePolicies, &mut instance.policy, policy);
        let quota = lower_quota(instance.quota.unwrap_or_default(), quota.unwrap_or_default());
        merge.set(ReappliedChange::InstancePolicies, &mut instance.quota, quota);
        let rules = rules.map(|later| instance.rules.clone().unwrap_or_default().tightened(later));
        let rules = rules.or(instance.rules.clone());
        merge.set(ReappliedChange::InstancePolicies, &mut instance.rules, rules);
        if disables_upsert == Some(true) && disable_upsert(step, &mut instance) {
            merge.count(ReappliedChange::InstancePolicies);
        }
        merge.tighten_tenant(step, &mut instance.approvals, approvals);
        let since = instance.exclusive_since.or(exclusive.map(|_| step.index));
        let since = since.filter(|_| instance.approvals.is_some());
        merge.set(ReappliedChange::ApprovalPolicies, &mut instance.exclusive_since, since);
        let kept = instance.login_prefixes.as_ref().zip(login_prefixes.as_ref());
        let kept = kept.map(|(earlier, later)| earlier & later).filter(|all| !all.is_empty());
        merge.set(ReappliedChange::InstancePolicies, &mut instance.login_prefixes, kept);
        let later = if merge.may_relax { later } else { closing.or(later) };
        match (closing, later) {
            (None, Some(_)) => {
                merge.count(ReappliedChange::ClosedInstances);
                instances::record_deleted_objects(step, instance.id);
            }
            (Some(_), None) => {
                merge.count(ReappliedChange::CancelledDeletions);
                step.state.clear_deleted_object(instance.id.0);
            }
            _ => {}
        }
        (closing, sweeps) = (later, covers_keys);
        step.state.put_instance(&instance);
    }
    // An encryption under a lost name would create another key, and keep the name from its owner.
    if merge.report.disabled_upsert && disable_upsert(step, &mut instance) {
        step.state.put_instance(&instance);
    }
    let closing = closing.map(|closing| InstanceClosure { held: Some(true), ..closing });
    merge.report.held_instances += u64::from(closing.is_some());
    if closing.is_some() != instance.closing.is_some() {
        super::audit_records::instance(step, merge.action, instance.id, closing.is_some());
    }
    if closing != instance.closing {
        instances::set_closing(step, &instance, closing);
    }
    if let Some(instance) = step.read().instance(instance.id).filter(|_| sweeps) {
        key_policy_sweep::cover_existing(step, instance);
    }
}

/// The lower of each limit, where 0 means the default.
fn lower_quota(earlier: Quota, later: Quota) -> Option<Quota> {
    let most_keys = |keys: &u64| if *keys == 0 { limits::KEYS_PER_INSTANCE } else { *keys };
    let most_calls = |calls: &u32| if *calls == 0 { u32::MAX } else { *calls };
    let keys = min_by_key(earlier.keys, later.keys, most_keys);
    let calls_per_second = min_by_key(earlier.calls_per_second, later.calls_per_second, most_calls);
    Some(Quota { keys, calls_per_second }).filter(|quota| *quota != Quota::default())
}

/// Reapplies stricter defaults of a key ring, or its deletion unless it has keys. Default rings are deleted with their instance.
pub(super) fn ring(step: &mut ApplyContext, merge: &mut RestoreContext, key: &[u8], value: &[u8]) {
    let mut ring: RingRecord = decode_record(value);
    if let Some(LedgerFact::RingDefaults(later)) = merge.fact(Table::Rings, key)
        && let Some(earlier) = ring.defaults
    {
        let stricter = Some(earlier.caching_within(later));
        merge.set(ReappliedChange::InstancePolicies, &mut ring.defaults, stricter);
        step.state.put_ring(&ring);
    }
    let can_go = ring.keys == 0 && ring.id != ring.instance.default_ring();
    if can_go
        && merge.is_removed(Table::Rings, key)
        && let Some(mut instance) = step.read().instance(ring.instance)
    {
        step.state.delete_ring(&ring);
        binding_limits_and_gc::orphan(step, ring.id.0);
        instance.rings = instance.rings.saturating_sub(1);
        step.state.put_instance(&instance);
        merge.count(ReappliedChange::DeletedRings);
    }
}

pub(super) fn import_params(
    step: &mut ApplyContext,
    merge: &mut RestoreContext,
    key: &[u8],
    value: &[u8],
) {
    let mut params: ImportParams = decode_record(value);
    let Some(instance) = key_id_of(key).map(|id| InstanceId(id.0)) else { return };
    if merge.is_removed(Table::ImportParams, key) {
        step.state.delete_import_params(instance, params.id);
        merge.count(ReappliedChange::ImportParams);
    } else if let Some(LedgerFact::ImportParams { retrievals_left: Some(left) }) =
        merge.fact(Table::ImportParams, key)
        && let Some(retrievals) = params.retrievals.as_mut().filter(|it| left < it.left)
    {
        retrievals.left = left;
        step.state.put_import_params(instance, &params);
        merge.count(ReappliedChange::ImportParams);
    }
}

/// Stops transit's `encrypt` from creating keys in `instance`. Returns whether that is a change.
fn disable_upsert(step: &ApplyContext, instance: &mut InstanceRecord) -> bool {
    if ledger_fact::disables_upsert(instance.annotations.as_ref()) {
        return false;
    }

    let annotation = Annotation::new("true".to_owned(), step.now_ms, step.principal);
    instance.annotations.get_or_insert_default().insert(DISABLE_UPSERT.to_owned(), annotation);
    true
}
