//! Helpers for key versions and rotation schedules, shared by several commands.

use super::model::{KeyRecord, Rotation, VersionRecord};
use super::wrapped::WrappedMaterial;
use crate::limits;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::Refusal;
use crate::seal::model::SealRecord;

/// Refuses material that is not wrapped under the newest wrapping key, since a running rewrap could miss it.
pub(crate) fn accept_generation(
    seal: &SealRecord,
    material: &WrappedMaterial,
) -> Result<(), Refusal> {
    check_generation(seal.wrapping_generation(), material)
}

/// Like `accept_generation`, for a caller that has read only the current generation.
pub(crate) fn check_generation(current: u32, material: &WrappedMaterial) -> Result<(), Refusal> {
    if current != material.generation {
        return Err(Refusal::Superseded);
    }
    Ok(())
}

pub(crate) fn put_version(
    step: &mut ApplyContext,
    key: &KeyRecord,
    version: u32,
    material: &WrappedMaterial,
) {
    let version = VersionRecord {
        version,
        enabled: key.awaits_import.is_none(),
        created_at_ms: step.now_ms,
        material: Some(material.clone()),
        changed_at: step.index,
        // A restore may have given a placeholder the count of the material that it lost.
        reserved: step.read().version(key.id, version).and_then(|it| it.reserved),
        public_only: None,
        certificate: None,
    };
    step.state.put_version(key.id, &version);
}

pub(crate) fn check_period(every_ms: u64, level: u32) -> Result<u64, Refusal> {
    let periods = match level >= crate::feature_levels::LONG_ROTATION {
        true => limits::LONG_ROTATION_MS,
        false => limits::ROTATION_MS,
    };
    if !periods.contains(&every_ms) {
        return Err(Refusal::RotationPeriod);
    }
    Ok(every_ms)
}

/// Like [`check_period`], for the schedule of one key, which may be a transit key.
pub(crate) fn check_key_period(
    every_ms: u64,
    is_transit_key: bool,
    level: u32,
) -> Result<u64, Refusal> {
    match is_transit_key && super::transit::rotation_periods_ms(level).contains(&every_ms) {
        true => Ok(every_ms),
        false => check_period(every_ms, level),
    }
}

pub(crate) fn schedule(every_ms: u64, now_ms: u64) -> Rotation {
    Rotation { every_ms, next_at_ms: now_ms.saturating_add(every_ms), on: true }
}
