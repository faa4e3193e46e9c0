//! The attributes that follow from an object's status and from the state of its key.

use conclave_proto::v1::{KeyState, ObjectStatus, StoredObject};

use super::attribute::Attribute;
use super::attribute_table::{self, ACTIVATION_DATE, Access, POLICY_NAME, REVOCATION_REASON};
use crate::wire::{Item, Tag, Value, Version};

enum State {
    PreActive = 1,
    Active = 2,
    Deactivated = 3,
    Compromised = 4,
}

pub(crate) fn state_attribute(status: ObjectStatus, of_key: KeyState) -> Attribute {
    let state = match (status, of_key) {
        (ObjectStatus::Compromised, _) => State::Compromised,
        (ObjectStatus::Active, KeyState::Enabled) => State::Active,
        (ObjectStatus::PreActive, KeyState::Enabled) => State::PreActive,
        _ => State::Deactivated,
    };
    Attribute::new("State", Value::Enumeration(state as u32))
}

/// Returns the stored and the derived attributes that `version` has.
pub(crate) fn attributes_of(object: &StoredObject, version: Version) -> Vec<Attribute> {
    let is_known = |it: &Attribute| {
        attribute_table::spec(&it.name)
            .is_some_and(|it| it.since <= version && it.access != Access::Derived)
    };
    let mut all = vec![Attribute::new("Unique Identifier", Value::Text(object.key_id.clone()))];
    all.extend(object.attributes.iter().filter_map(Attribute::from_stored).filter(is_known));
    if all.iter().all(|it| it.name != POLICY_NAME) {
        all.push(Attribute::new(POLICY_NAME, Value::Text("default".to_owned())));
    }
    all.push(state_attribute(object.status(), object.state()));
    let compromised_at = object.revocation.as_ref().and_then(|it| it.compromised_at);
    let dates = [
        ("Initial Date", object.created_at),
        ("Last Change Date", object.updated_at),
        (ACTIVATION_DATE, object.active_from),
        (
            if compromised_at.is_some() { "Compromise Date" } else { "Deactivation Date" },
            object.revoked_at,
        ),
        ("Compromise Occurrence Date", compromised_at),
    ];
    all.extend(
        dates
            .into_iter()
            .filter_map(|(name, at)| Some(Attribute::new(name, Value::DateTime(at?.seconds)))),
    );
    if let Some(revocation) = &object.revocation {
        let mut fields =
            vec![Item(Tag::RevocationReasonCode, Value::Enumeration(revocation.code.max(1)))];
        if !revocation.message.is_empty() {
            fields.push(Item(Tag::RevocationMessage, Value::Text(revocation.message.clone())));
        }
        all.push(Attribute::new(REVOCATION_REASON, Value::Structure(fields)));
    }
    all
}
