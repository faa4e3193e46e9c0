//! Decides which fields the SDKs leave out when they format a message for debugging.

use prost_types::field_descriptor_proto::Type;
use prost_types::{DescriptorProto, FieldDescriptorProto};

/// The text fields that can hold a secret, as `field` in any message or as `Message.field`.
const SECRET_TEXTS: [&str; 9] = [
    "DealtShare.text",
    "admin_token",
    "jwt",
    "new_share",
    "secret",
    "secret_access_key",
    "share",
    "token",
    "url",
];

/// Whether a field is left out. All bytes are, so that a new field for a plaintext or a key is safe by default.
pub fn is_secret(field: &FieldDescriptorProto, parent: &DescriptorProto) -> bool {
    let qualified = format!("{}.{}", parent.name(), field.name());

    match field.r#type() {
        Type::String => SECRET_TEXTS.iter().any(|name| *name == field.name() || *name == qualified),
        other => other == Type::Bytes,
    }
}
