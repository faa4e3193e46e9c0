//! Decoders for format 1 state records. Fields that format 1 lacks are set to `None`, as for any older record.

use conclave_core::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use conclave_core::audit::AuditRecord;
use conclave_core::ids::{
    CeremonyId, InstanceId, KeyId, KeyspaceId, MemberId, PrincipalId, RequestId, RingId, TokenId,
};
use conclave_core::instances::model::{InstanceRecord, KeyStateCounts, RingRecord};
use conclave_core::keys::history::{EventKind, EventRecord, HistoryRecord, Tombstone};
use conclave_core::keys::lifecycle::{DeletionPolicy, KeyState};
use conclave_core::keys::model::{
    Deletion, KeyRecord, RegistrationRecord, Rotation, VersionRecord,
};
use conclave_core::machine::model::MachineRecord;
use conclave_core::seal::model::{CeremonyRecord, SealRecord};

use super::postcard::{MalformedPostcard, PostcardReader, PostcardResult};
use super::values::{algorithm, grant, labels, material, restore_to, wrapping_key};

pub fn seal(from: &mut PostcardReader<'_>) -> PostcardResult<SealRecord> {
    Ok(SealRecord {
        keyspace: KeyspaceId(from.uuid()?),
        epoch: from.u32()?,
        threshold: from.u8()?,
        commitments: from.list(|from| from.hash())?,
        check_value: from.bytes()?,
        wrapping_keys: from.list(wrapping_key)?,
        confirmed: from.bool()?,
        generation: from.u64()?,
        last_proven_ms: from.list(|from| from.optional_u64())?,
        ceremony: from.option(ceremony)?,
        first_admin: Some((PrincipalId(from.uuid()?), TokenId(from.uuid()?))),
        command_key: None,
        lineage: None,
        drills: None,
        renewal: None,
        dealt_epoch: None,
        recoveries: None,
        auto_unseal: None,
        retired_login_keys: None,
        endorsements: None,
        holders: None,
        plan: None,
        last_unseal_ms: None,
        restored: None,
    })
}

fn ceremony(from: &mut PostcardReader<'_>) -> PostcardResult<CeremonyRecord> {
    Ok(CeremonyRecord {
        id: CeremonyId(from.uuid()?),
        collector: MemberId(from.u64()?),
        accepted: from.bytes()?.into_iter().collect(),
        expires_at_ms: from.u64()?,
        renewal: None,
    })
}

/// Decodes the machine record. Also returns the log index of the newest request evicted from the idempotency table.
pub fn machine(from: &mut PostcardReader<'_>) -> PostcardResult<(MachineRecord, u64)> {
    let mut machine = MachineRecord {
        cluster_time_ms: from.u64()?,
        unscaled_ms: from.u64()?,
        clock_rate: from.u32()?,
        deletion_floor_ms: from.u64()?,
        next_event: from.u64()?,
        remembered: from.u64()?,
        ..MachineRecord::default()
    };
    let request_floor = from.u64()?;
    let _oldest_request_ms = from.u64()?;
    (machine.next_audit, machine.audit_head) = (from.u64()?, from.hash()?);
    Ok((machine, request_floor))
}

pub fn key(from: &mut PostcardReader<'_>) -> PostcardResult<KeyRecord> {
    let id = KeyId(from.uuid()?);
    let instance = InstanceId(from.uuid()?);
    let ring = RingId(from.uuid()?);
    let aliases = from.strings()?;
    let algorithm = algorithm(from)?;
    let state = key_state(from)?;
    let description = from.string()?;
    let labels = labels(from)?;
    let primary_version = from.u32()?;
    let created_at_ms = from.u64()?;
    let created_by = PrincipalId(from.uuid()?);

    Ok(KeyRecord {
        aliases,
        state,
        description,
        labels,
        primary_version,
        expires_at_ms: from.optional_u64()?,
        policy: policy(from)?,
        rotation: from.option(rotation)?,
        rotated_at_ms: from.optional_u64()?,
        disabled_at_ms: from.optional_u64()?,
        deletion: from.option(deletion)?,
        registrations: from.u32()?,
        protecting: from.u32()?,
        history: from.u64()?,
        revision: from.u64()?,
        changed_at: from.u64()?,
        ..KeyRecord::new(id, instance, ring, algorithm, created_at_ms, created_by)
    })
}

fn key_state(from: &mut PostcardReader<'_>) -> PostcardResult<KeyState> {
    use KeyState::{Deactivated, Destroyed, Disabled, Enabled, PendingDeletion};
    from.variant(&[Enabled, Disabled, Deactivated, PendingDeletion, Destroyed])
}

fn policy(from: &mut PostcardReader<'_>) -> PostcardResult<DeletionPolicy> {
    Ok(DeletionPolicy {
        grace_ms: from.u64()?,
        restore_window_ms: from.u64()?,
        purge_floor_ms: from.u64()?,
        auto_purge_ms: from.u64()?,
        delete_now: from.bool()?,
        rotate_while_disabled: from.bool()?,
        rotate_while_pending: from.bool()?,
        restore_to: restore_to(from)?,
        disable_deactivated: from.bool()?,
        enable_cooldown_ms: from.u64()?,
        restore_cooldown_ms: from.u64()?,
        rotate_cooldown_ms: from.u64()?,
        rotation_restarts: from.bool()?,
        drops_history: None,
        locks_grants: None,
    })
}

fn rotation(from: &mut PostcardReader<'_>) -> PostcardResult<Rotation> {
    Ok(Rotation { every_ms: from.u64()?, next_at_ms: from.u64()?, on: from.bool()? })
}

fn deletion(from: &mut PostcardReader<'_>) -> PostcardResult<Deletion> {
    Ok(Deletion {
        requested_at_ms: from.u64()?,
        requested_by: PrincipalId(from.uuid()?),
        asked_from: key_state(from)?,
        force: from.bool()?,
        destroyed_at_ms: from.optional_u64()?,
        erased: from.bool()?,
        hold: None,
        min_grace_ms: None,
        awaits_acknowledgement: None,
    })
}

pub fn version(from: &mut PostcardReader<'_>) -> PostcardResult<VersionRecord> {
    Ok(VersionRecord {
        version: from.u32()?,
        enabled: from.bool()?,
        created_at_ms: from.u64()?,
        material: from.option(material)?,
        changed_at: from.u64()?,
        reserved: None,
        public_only: None,
        certificate: None,
    })
}

pub fn registration(from: &mut PostcardReader<'_>) -> PostcardResult<RegistrationRecord> {
    Ok(RegistrationRecord {
        resource: from.string()?,
        description: from.string()?,
        prevent_deletion: from.bool()?,
        version: from.u32()?,
        registered_at_ms: from.u64()?,
        registered_by: PrincipalId(from.uuid()?),
    })
}

pub fn history(from: &mut PostcardReader<'_>) -> PostcardResult<HistoryRecord> {
    Ok(HistoryRecord {
        at_ms: from.u64()?,
        principal: PrincipalId(from.uuid()?),
        action: from.string()?,
        refused: from.optional_string()?,
        from: from.option(key_state)?,
        to: from.option(key_state)?,
        version: from.u32()?,
        request: RequestId(from.uuid()?),
        index: from.u64()?,
        approved_by: None,
    })
}

pub fn tombstone(from: &mut PostcardReader<'_>) -> PostcardResult<Tombstone> {
    let instance = InstanceId(from.uuid()?);
    Ok(Tombstone::new(instance, from.u64()?, from.u64()?))
}

pub fn event(from: &mut PostcardReader<'_>) -> PostcardResult<EventRecord> {
    Ok(EventRecord {
        seq: from.u64()?,
        at_ms: from.u64()?,
        key: Some(KeyId(from.uuid()?)),
        instance: Some(InstanceId(from.uuid()?)),
        kind: match from.u32()? {
            0 => EventKind::StateChanged {
                from: from.option(key_state)?,
                to: from.option(key_state)?,
            },
            1 => EventKind::VersionsNearLimit { versions: from.u32()?, limit: None },
            2 => EventKind::RotationStopped,
            3 => EventKind::MaterialErased,
            4 => EventKind::DeletionHeld,
            _ => return Err(MalformedPostcard),
        },
        ring: None,
        by: None,
        queued_at_ms: None,
    })
}

pub fn instance(from: &mut PostcardReader<'_>) -> PostcardResult<InstanceRecord> {
    Ok(InstanceRecord {
        id: InstanceId(from.uuid()?),
        name: from.string()?,
        policy: policy(from)?,
        created_at_ms: from.u64()?,
        created_by: PrincipalId(from.uuid()?),
        rings: from.u32()?,
        approvals: None,
        key_approvals: None,
        closing: None,
        turned_at: None,
        quota: None,
        sweep: None,
        annotations: None,
        rules: None,
        exclusive_since: None,
        login_prefixes: None,
    })
}

pub fn counts(from: &mut PostcardReader<'_>) -> PostcardResult<KeyStateCounts> {
    let mut counts = KeyStateCounts::default();
    for count in counts.keys.iter_mut().chain(&mut counts.versions) {
        *count = from.u64()?;
    }
    Ok(counts)
}

pub fn ring(from: &mut PostcardReader<'_>) -> PostcardResult<RingRecord> {
    Ok(RingRecord {
        id: RingId(from.uuid()?),
        instance: InstanceId(from.uuid()?),
        name: from.string()?,
        created_at_ms: from.u64()?,
        created_by: PrincipalId(from.uuid()?),
        keys: from.u64()?,
        migration: None,
        defaults: None,
    })
}

pub fn principal(from: &mut PostcardReader<'_>) -> PostcardResult<PrincipalRecord> {
    Ok(PrincipalRecord {
        id: PrincipalId(from.uuid()?),
        name: from.string()?,
        disabled: from.bool()?,
        groups: from.strings()?.into_iter().collect(),
        certificate: from.optional_string()?,
        tokens: from.u32()?,
        since: None,
        credentials: None,
        mail: None,
        until_ms: None,
        joined: None,
        home_rings: None,
        home_instance: None,
        suspended: None,
        disabled_at: None,
        suspended_at: None,
        instance: None,
    })
}

pub fn token(from: &mut PostcardReader<'_>) -> PostcardResult<TokenRecord> {
    Ok(TokenRecord {
        id: TokenId(from.uuid()?),
        principal: PrincipalId(from.uuid()?),
        hash: from.hash()?,
        created_at_ms: from.u64()?,
        expires_at_ms: from.optional_u64()?,
        revoked: from.bool()?,
        bound_certificate: from.option(|from| from.hash())?,
        over_ms: None,
        since: None,
        former: None,
        session: None,
        inherited: None,
        extended_from_ms: None,
        access_key: None,
        max_expires_at_ms: None,
        renewal: None,
    })
}

pub fn binding(from: &mut PostcardReader<'_>) -> PostcardResult<BindingRecord> {
    let (id, grant) = (from.uuid()?, grant(from)?);
    Ok(BindingRecord { id, grant, until_ms: from.optional_u64()?, since: None, restriction: None })
}

/// Decodes an audit record. Its hash is unchanged, so the audit chain continues across the migration.
pub fn audit(from: &mut PostcardReader<'_>) -> PostcardResult<AuditRecord> {
    Ok(AuditRecord {
        seq: from.u64()?,
        prev: from.hash()?,
        at_ms: from.u64()?,
        index: from.u64()?,
        principal: PrincipalId(from.uuid()?),
        action: from.string()?,
        key: from.option(|from| from.uuid())?.map(KeyId),
        refused: from.optional_string()?,
        request: RequestId(from.uuid()?),
        journals: None,
        about: None,
        removed: None,
    })
}
