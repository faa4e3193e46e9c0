//! Shows the parts of a key that only a KMIP object has.

use conclave_client::v1::{self, ObjectStatus, object_attribute};
use serde_json::{Value, json};

use crate::io::value_formats::{text_json, time_json, time_or_empty};

fn status(object: &v1::StoredObject) -> &'static str {
    match object.status() {
        ObjectStatus::PreActive => "PreActive",
        ObjectStatus::Active => "Active",
        ObjectStatus::Revoked => "Revoked",
        ObjectStatus::Compromised => "Compromised",
        ObjectStatus::Unspecified => "unknown",
    }
}

/// Returns what a list shows in place of aliases.
pub(super) fn label(object: &v1::StoredObject) -> String {
    // The state of a deleted key says enough, but that of a disabled one does not.
    let status = match object.revoked_at {
        _ if object.hidden && object.state() == v1::KeyState::Disabled => ", hidden",
        Some(_) => ", revoked",
        None => "",
    };
    let colon = if object.name.is_empty() { "" } else { ": " };
    format!("(KMIP{status}{colon}{:.80})", object.name)
}

pub(super) fn fields(object: &v1::StoredObject) -> Vec<(&'static str, String)> {
    let hidden =
        if object.hidden { "; hidden from its client until the key is enabled" } else { "" };
    let mut fields = vec![
        ("KMIP status", format!("{}{hidden}", status(object))),
        ("revoked", time_or_empty(object.revoked_at)),
        ("revoked because", object.revocation.clone().unwrap_or_default().message),
    ];
    fields.extend(
        object.attributes.iter().map(|it| ("attribute", format!("{} = {}", it.name, it.display))),
    );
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
    json!({
        "name": text_json(&object.name),
        "status": status(object),
        "hidden": object.hidden,
        "active_from": time_json(object.active_from),
        "revoked_at": time_json(object.revoked_at),
        "attributes": object.attributes.iter().map(attribute).collect::<Vec<_>>(),
    })
}
