//! Validates the request fields that change a key deletion policy.

use conclave_core::keys::lifecycle::{DeletionPolicyChange, DeletionPreset, RestoredKeyState};
use conclave_formats::values::name::choose;
use conclave_proto::v1;
use conclave_service::error::ApiError;

/// Converts seconds to milliseconds, failing on overflow.
pub fn millis(field: &str, seconds: u64) -> Result<u64, ApiError> {
    seconds
        .checked_mul(1_000)
        .ok_or_else(|| ApiError::field(field, "the number of seconds is out of range"))
}

pub fn policy_change(given: Option<&v1::PolicyChange>) -> Result<DeletionPolicyChange, ApiError> {
    let Some(given) = given else { return Ok(DeletionPolicyChange::default()) };
    let window =
        |name: &str, seconds: Option<u64>| seconds.map(|seconds| millis(name, seconds)).transpose();
    Ok(DeletionPolicyChange {
        preset: preset(&given.preset)?,
        grace_ms: window("grace_s", given.grace_s)?,
        restore_window_ms: window("restore_window_s", given.restore_window_s)?,
        purge_floor_ms: window("purge_floor_s", given.purge_floor_s)?,
        auto_purge_ms: window("auto_purge_s", given.auto_purge_s)?,
        delete_now: given.delete_now,
        rotate_while_disabled: given.rotate_while_disabled,
        rotate_while_pending: given.rotate_while_pending,
        restore_to: given.restore_to.map(restore_to).transpose()?,
        disable_deactivated: given.disable_deactivated,
        enable_cooldown_ms: window("enable_cooldown_s", given.enable_cooldown_s)?,
        restore_cooldown_ms: window("restore_cooldown_s", given.restore_cooldown_s)?,
        rotate_cooldown_ms: window("rotate_cooldown_s", given.rotate_cooldown_s)?,
        rotation_restarts: given.rotation_restarts,
        drops_history: drops_history(&given.history)?,
        locks_grants: given.lock_grants,
    })
}

fn preset(text: &str) -> Result<Option<DeletionPreset>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    text.parse().map(Some).map_err(|error| ApiError::field("preset", error))
}

fn drops_history(text: &str) -> Result<Option<bool>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    let chosen = choose("history", text, ["keep", "drop"]);
    Ok(Some(chosen.map_err(|error| ApiError::field("history", error))? == "drop"))
}

fn restore_to(number: i32) -> Result<RestoredKeyState, ApiError> {
    match v1::RestoreTo::try_from(number) {
        Ok(v1::RestoreTo::Prior) => Ok(RestoredKeyState::AskedFrom),
        Ok(v1::RestoreTo::Enabled) => Ok(RestoredKeyState::Enabled),
        _ => Err(ApiError::field("restore_to", "expected RESTORE_TO_PRIOR or RESTORE_TO_ENABLED")),
    }
}
