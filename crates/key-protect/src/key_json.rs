//! Converts Conclave keys to Key Protect's JSON representation.

use crate::error::RestError;
use crate::response::KEY;
use conclave_proto::v1;
use prost_types::Timestamp;
use serde_json::{Value, json};
use uuid::Uuid;

/// The labels that store a key's Key Protect name and tags, for which Conclave has no fields.
pub(crate) const NAME: &str = "name";
pub(crate) const TAGS: &str = "tags";

/// Returns Key Protect's number for the key's state. Key Protect has no state 4.
pub(crate) fn state(key: &v1::Key) -> u8 {
    match key.state() {
        v1::KeyState::Unspecified => 0,
        v1::KeyState::Enabled => 1,
        v1::KeyState::Disabled => 2,
        v1::KeyState::Deactivated => 3,
        v1::KeyState::PendingDeletion | v1::KeyState::Destroyed => 5,
    }
}

pub(crate) fn must_be_active(key: &v1::Key) -> Result<(), RestError> {
    match state(key) {
        1 => Ok(()),
        5 => Err(RestError::gone()),
        _ => {
            let message = "Key is not in active state";
            Err(RestError::conflict("KEY_ACTION_INVALID_STATE_ERR", message))
        }
    }
}

pub(crate) fn name(key: &v1::Key) -> &str {
    let given = key.labels.get(NAME).or(key.aliases.first());
    given.map_or(&key.id, String::as_str)
}

pub(crate) fn date(at: Option<&Timestamp>) -> Value {
    at.map_or(Value::Null, |at| at.to_string().into())
}

/// Derives a version UUID from the key id and version number, because Key Protect identifies versions by id.
pub(crate) fn version_id(key: &str, version: u32) -> String {
    let id = Uuid::try_parse(key).unwrap_or_default().as_u128() ^ u128::from(version);
    uuid::Builder::from_custom_bytes(id.to_be_bytes()).into_uuid().to_string()
}

pub(crate) fn version(key: &v1::Key, number: u32) -> Value {
    let version = key.versions.iter().find(|version| version.version == number);
    let created = version.and_then(|version| version.created_at.as_ref());
    json!({ "id": version_id(&key.id, number), "creationDate": date(created) })
}

pub(crate) fn crn(key: &v1::Key) -> String {
    format!("crn:v1:conclave:private:kms:local:a/conclave:{}:key:{}", key.instance, key.id)
}

/// Returns the time of the key's last rotation, or `None` if it was never rotated.
pub(crate) fn rotated_at(key: &v1::Key) -> Option<&Timestamp> {
    let newest = key.versions.last().filter(|version| version.version > 1);
    newest.and_then(|version| version.created_at.as_ref())
}

pub(crate) fn updated_at(key: &v1::Key) -> Option<&Timestamp> {
    key.updated_at.as_ref().or(key.created_at.as_ref())
}

/// Returns the short JSON form of a key, used in the response to a creation without a `Prefer` header.
pub(crate) fn short(key: &v1::Key) -> Value {
    let mut shown = json!({
        "type": KEY,
        "id": key.id,
        "name": name(key),
        "state": state(key),
        "extractable": key.exportable,
        "crn": crn(key),
        "imported": key.origin() == v1::KeyOrigin::Imported,
        "keyRingID": key.ring,
        "deleted": state(key) == 5,
    });
    if !key.aliases.is_empty() {
        shown["aliases"] = key.aliases.clone().into();
    }
    if !key.description.is_empty() {
        shown["description"] = key.description.as_str().into();
    }
    if key.expires_at.is_some() {
        shown["expirationDate"] = date(key.expires_at.as_ref());
    }
    shown
}

/// Returns the full JSON representation of a key. `deletions` are those that await their second authorization.
pub(crate) fn full(key: &v1::Key, deletions: &[v1::Approval], now_ms: u64) -> Value {
    let mut shown = short(key);
    shown["creationDate"] = date(key.created_at.as_ref());
    shown["createdBy"] = key.created_by.as_str().into();
    shown["lastUpdateDate"] = date(updated_at(key));
    shown["algorithmType"] = "Deprecated".into();
    shown["algorithmMetadata"] = json!({ "bitLength": "256", "mode": "Deprecated" });
    shown["algorithmBitSize"] = 256.into();
    shown["algorithmMode"] = "Deprecated".into();
    shown["keyVersion"] = version(key, key.primary_version);
    shown["dualAuthDelete"] = dual_auth(key, deletions);
    if let Some(at) = rotated_at(key) {
        shown["lastRotateDate"] = date(Some(at));
    }
    if let Some(tags) = key.labels.get(TAGS) {
        shown["tags"] = tags.split(',').collect();
    }
    if let Some(deletion) = &key.deletion {
        let has_come = |at: Option<&Timestamp>| at.is_some_and(|at| millis(at) <= now_ms);
        let is_erased = key.versions.iter().all(|version| version.erased);
        shown["deletionDate"] = date(deletion.destroyed_at.as_ref());
        shown["deletedBy"] = deletion.requested_by.as_str().into();
        shown["restoreAllowed"] = (!is_erased).into();
        shown["restoreExpirationDate"] = date(deletion.restore_until.as_ref());
        shown["purgeAllowed"] = has_come(deletion.purge_from.as_ref()).into();
        shown["purgeAllowedFrom"] = date(deletion.purge_from.as_ref());
        shown["purgeScheduledOn"] = date(deletion.purge_at.as_ref());
    }
    shown
}

fn dual_auth(key: &v1::Key, deletions: &[v1::Approval]) -> Value {
    if !key.dual_auth {
        return json!({ "enabled": false });
    }
    match deletions.iter().find(|it| it.target.strip_prefix("key:") == Some(&key.id)) {
        Some(found) => json!({
            "enabled": true,
            "keySetForDeletion": true,
            "authExpiration": date(found.expires_at.as_ref()),
        }),
        None => json!({ "enabled": true, "keySetForDeletion": false }),
    }
}

pub(crate) fn millis(at: &Timestamp) -> u64 {
    let millis = at.seconds.saturating_mul(1_000).saturating_add(i64::from(at.nanos) / 1_000_000);
    u64::try_from(millis).unwrap_or_default()
}
