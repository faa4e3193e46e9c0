//! Shows the parts of a key that only a KMIP object has.

use conclave_client::v1::{self, ObjectStatus, object_attribute};
use serde_json::{Value, json};

use crate::io::value_formats::{text_json, time_json, time_or_empty};

fn status(object: &v1::StoredObject) -> &'static str {
    match object.status() {
        ObjectStatus::PreActive => "PreActive",
        ObjectStatus::Active => "Active",
        ObjectStatus::Revoked if object.revoked_at.is_none() => "Deactivated",
        ObjectStatus::Revoked => "Revoked",
        ObjectStatus::Compromised => "Compromised",
        ObjectStatus::Unspecified => "unknown",
    }
}

fn earlier_id(object: &v1::StoredObject) -> &str {
    if object.identifier == object.key_id { "" } else { &object.identifier }
}

/// Returns what a list shows in place of aliases.
pub(super) fn label(object: &v1::StoredObject) -> String {
    // The state of a deleted key says enough, but that of a disabled one does not.
    let status = match object.revoked_at {
        _ if object.hidden && object.state() == v1::KeyState::Disabled => ", hidden",
        Some(_) => ", revoked",
        None if object.status() == ObjectStatus::Revoked => ", deactivated",
        None => "",
    };
    if let Some(lost) = object.lost_names.first().filter(|_| object.name.is_empty()) {
        return format!("(KMIP{status}, lost name: {lost:.80})");
    }

    let colon = if object.name.is_empty() { "" } else { ": " };
    format!("(KMIP{status}{colon}{:.80})", object.name)
}

pub(super) fn fields(object: &v1::StoredObject) -> Vec<(&'static str, String)> {
    let hidden =
        if object.hidden { "; hidden from its client until the key is enabled" } else { "" };
    let dates = object.dates.unwrap_or_default();
    let is_pre_active = object.status() == ObjectStatus::PreActive;
    let mut fields = vec![
        ("KMIP status", format!("{}{hidden}", status(object))),
        ("active from", time_or_empty(object.active_from.filter(|_| is_pre_active))),
        ("decrypts from", time_or_empty(dates.process_from)),
        ("encrypts until", time_or_empty(dates.protect_until)),
        ("active until", time_or_empty(dates.active_until)),
        ("replaces", object.replaces.clone()),
        ("replaced by", object.replaced_by.clone()),
        ("KMIP identifier", earlier_id(object).to_owned()),
        ("revoked", time_or_empty(object.revoked_at)),
        ("revoked because", object.revocation.clone().unwrap_or_default().message),
    ];
    fields.extend(
        object.attributes.iter().map(|it| ("attribute", format!("{} = {}", it.name, it.display))),
    );
    fields.extend(object.lost_names.iter().map(|name| ("lost name", name.clone())));
    fields.extend(object.name_warnings.iter().map(|warning| ("warning", warning.clone())));
    fields
}

pub(super) fn to_json(object: &v1::StoredObject) -> Value {
    let attribute = |it: &v1::ObjectAttribute| {
        let value = match it.value {
            Some(object_attribute::Value::Integer(number)) => json!(number),
            Some(object_attribute::Value::Boolean(flag)) => json!(flag),
            _ => json!(it.display),
        };
        json!({"name": it.name, "index": it.index, "value": value})
    };
    let dates = object.dates.unwrap_or_default();
    json!({
        "name": text_json(&object.name),
        "earlier_identifier": text_json(earlier_id(object)),
        "status": status(object),
        "hidden": object.hidden,
        "lost_names": object.lost_names,
        "duplicate_names": object.duplicate_names,
        "active_from": time_json(object.active_from),
        "process_from": time_json(dates.process_from),
        "protect_until": time_json(dates.protect_until),
        "active_until": time_json(dates.active_until),
        "replaces": text_json(&object.replaces),
        "replaced_by": text_json(&object.replaced_by),
        "revoked_at": time_json(object.revoked_at),
        "attributes": object.attributes.iter().map(attribute).collect::<Vec<_>>(),
    })
}
