//! Creates, closes and removes instances.

use super::check_open::is_open;
use super::model::{DEFAULT, InstanceClosure, InstanceRecord, RingRecord};
use crate::access::{binding_limits_and_gc, services};
use crate::approvals::policy::ApprovalPolicy;
use crate::audit::attributes::AuditFacts;
use crate::audit::{self, AuditRecordDraft};
use crate::ids::{InstanceId, KeyId, PrincipalId, RequestId};
use crate::keys::history::Tombstone;
use crate::keys::lifecycle::{DeletionPolicy, KeyState};
use crate::keys::model::KeyRecord;
use crate::keys::object::deleted::DeletedObject;
use crate::machine::command_name::CommandName;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{LimitKind, ObjectKind, Refusal};
use crate::state::StateMut;
use crate::{feature_levels, keys, limits, seal};

/// Creates the instance `default` during initialization.
pub(crate) fn create_default(step: &mut ApplyContext, id: InstanceId, by: PrincipalId) {
    add(step.state, step.now_ms, id, DEFAULT, DeletionPolicy::default(), by);
}

/// Writes a new instance with its first ring.
pub(crate) fn add(
    state: &mut StateMut<'_>,
    now_ms: u64,
    id: InstanceId,
    name: &str,
    policy: DeletionPolicy,
    by: PrincipalId,
) {
    state.put_instance(&InstanceRecord {
        id,
        name: name.to_owned(),
        policy,
        created_at_ms: now_ms,
        created_by: by,
        rings: 1,
        approvals: None,
        key_approvals: None,
        closing: None,
        turned_at: None,
        quota: None,
        sweep: None,
        rules: None,
        annotations: None,
        login_prefixes: None,
        exclusive_since: None,
    });
    state.put_ring(&RingRecord {
        id: id.default_ring(),
        instance: id,
        name: DEFAULT.to_owned(),
        created_at_ms: now_ms,
        created_by: by,
        keys: 0,
        migration: None,
        defaults: None,
    });
}

/// Runs the keys' due timers and returns the keys that still exist; `None` if any of them is not destroyed.
pub(crate) fn all_destroyed(step: &mut ApplyContext, ids: Vec<KeyId>) -> Option<Vec<KeyRecord>> {
    let mut keys = Vec::with_capacity(ids.len());
    for id in ids {
        // Skip a key that a due timer has just purged.
        if let Some(key) = step.settle(id) {
            (key.state == KeyState::Destroyed).then(|| keys.push(key))?;
        }
    }
    Some(keys)
}

pub(crate) fn find(step: &ApplyContext, id: InstanceId) -> Result<InstanceRecord, Refusal> {
    seal::confirmed(step.state)?;
    step.read().instance(id).ok_or(Refusal::NotFound { what: ObjectKind::Instance })
}

/// Looks up an instance, and refuses if it is closing.
pub(crate) fn find_open(step: &ApplyContext, id: InstanceId) -> Result<InstanceRecord, Refusal> {
    let instance = find(step, id)?;
    is_open(instance.closing)?;
    Ok(instance)
}

/// Refuses one more key if the instance has reached its bound on keys or on tombstones.
pub(crate) fn has_room(step: &ApplyContext, instance: &InstanceRecord) -> Result<(), Refusal> {
    let quota = instance.quota.map(|quota| quota.keys).filter(|keys| *keys > 0);
    let is_bounded = step.machine.feature_level() >= feature_levels::TENANT_BOUNDS;
    let Some(most) = quota.or(is_bounded.then_some(limits::KEYS_PER_INSTANCE)) else {
        return Ok(());
    };
    let counts = step.read().counts(instance.id);
    if counts.keys.iter().sum::<u64>() >= most {
        return Err(Refusal::Limit { what: LimitKind::Keys, limit: most });
    }
    let limit = most.max(limits::KEYS_PER_INSTANCE).saturating_mul(limits::TOMBSTONES_PER_KEY);
    match counts.purged.unwrap_or_default() >= limit {
        true => Err(Refusal::Limit { what: LimitKind::Tombstones, limit }),
        false => Ok(()),
    }
}

/// Removes an empty instance and leaves a tombstone, so that its id is never reused.
pub(crate) fn remove(step: &mut ApplyContext, instance: &InstanceRecord) {
    for ring in step.read().rings(instance.id) {
        step.state.delete_ring(&ring);
        // The default ring has the id of the instance, so this covers the bindings on the instance.
        binding_limits_and_gc::orphan(step, ring.id.0);
    }
    for params in step.read().import_params_of(instance.id) {
        step.state.delete_import_params(instance.id, params.id);
    }
    services::remove_all(step, instance);
    step.state.delete_accepted(instance.id.0);
    step.state.delete_instance(instance);
    let tombstone = Tombstone::new(instance.id, step.index, step.now_ms);
    step.state.put_tombstone(instance.id.0, &tombstone);
}

/// Purges a bounded number of a closed instance's keys, then the instance once empty. Returns the key count.
pub(crate) fn purge_closed(step: &mut ApplyContext) -> u32 {
    if step.machine.closing.unwrap_or_default() == 0 {
        return 0;
    }
    let now_ms = step.now_ms;
    let Some(instance) = step.read().instances().into_iter().find(|it| it.is_over(now_ms)) else {
        return 0;
    };
    let (mut purged, mut records) = (0, 0);
    for id in step.read().keys_of(instance.id, None, limits::KEYS_PER_TICK) {
        if records >= limits::RECORDS_PER_TICK {
            break;
        }
        if let Some(key) = step.read().key(id) {
            records += keys::records_of(&key);
            let facts = keys::audit_records::purge_facts(step, &key);
            record_purge(step, Some(id), facts);
            keys::remove(step, &key, now_ms);
        }
        purged += 1;
    }
    if step.read().keys_of(instance.id, None, 1).is_empty() {
        set_closing(step, &instance, None);
        remove(step, &instance);
        if step.has_complete_records() {
            record_purge(step, None, AuditFacts::one(AuditFacts::INSTANCE, instance.id));
        }
    }
    purged
}

/// Records the purge of a closed instance, or of one of its keys.
pub(super) fn record_purge(step: &mut ApplyContext, key: Option<KeyId>, facts: AuditFacts) {
    let draft = AuditRecordDraft {
        index: step.index,
        principal: PrincipalId::NOBODY,
        action: CommandName::PurgeClosed.as_str(),
        key,
        refused: None,
        request: RequestId::NONE,
    };
    audit::append_with(step.state, step.machine, draft, None, facts);
}

/// Until when an instance can be reopened if its window starts now.
pub(crate) fn reopen_until_ms(step: &ApplyContext) -> u64 {
    step.now_ms.saturating_add(limits::REOPEN_MS.max(step.machine.deletion_floor_ms))
}

/// Marks an instance as closing or open, and updates the count of closing instances.
pub(crate) fn set_closing(
    step: &mut ApplyContext,
    instance: &InstanceRecord,
    closing: Option<InstanceClosure>,
) {
    let others = step.machine.closing.unwrap_or_default();
    let others = others.saturating_sub(u32::from(instance.closing.is_some()));
    step.machine.closing = Some(others + u32::from(closing.is_some()));
    let turned_at = Some(step.index);
    step.state.put_instance(&InstanceRecord { closing, turned_at, ..instance.clone() });
}

/// Records in the instance that one of its keys has this policy, until the cluster has the index of key policies.
pub(crate) fn note_approvals(step: &mut ApplyContext, id: InstanceId, policy: &ApprovalPolicy) {
    let level = step.machine.feature_level();
    if level >= feature_levels::ACCEPTED_APPROVERS {
        return;
    }
    let Some(mut instance) = step.read().instance(id) else { return };
    let known = instance.key_approvals.get_or_insert_default();
    match known.iter_mut().find(|known| known.role == policy.role) {
        Some(known) if known.includes(policy, level) => return,
        Some(known) => *known = known.with(policy, level),
        None => known.push(policy.clone()),
    }
    step.state.put_instance(&instance);
}

/// Raises the alarm `object_deleted` for an instance that is being closed, if it has objects.
pub(crate) fn record_deleted_objects(step: &mut ApplyContext, instance: InstanceId) {
    let closing = step.read().instance(instance).and_then(|record| record.closing);
    let is_awaited = closing.is_some_and(|closing| closing.awaits_acknowledgement.is_some());
    if step.machine.feature_level() >= feature_levels::KEY_HOLDERS
        && (is_awaited || !step.read().rings_with_objects(instance).is_empty())
    {
        step.state.put_deleted_object(&DeletedObject { instance, key: None, at_ms: step.now_ms });
    }
}
