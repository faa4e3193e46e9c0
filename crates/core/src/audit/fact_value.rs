//! How values are written in the facts of audit records, and read back.
//!
//! Every command pays for its facts, so numbers and IDs are written without `fmt`.

use crate::codec::hex;
use crate::ids::{
    ApprovalId, CeremonyId, ImportId, InstanceId, KeyId, KeyspaceId, MemberId, PrincipalId,
    RecipientId, RequestId, RingId, TokenId,
};
use crate::limits;
use aws_lc_rs::digest::{SHA256, digest};
use std::fmt;
use uuid::Uuid;

/// A value that can be a fact.
pub(crate) trait FactValue {
    /// Returns the text of the fact, or `None` to leave the fact out.
    fn to_fact(&self) -> Option<String>;
}

/// Joins items with commas. An item that is empty, or contains a comma or a double quote, is quoted as in CSV.
pub(crate) fn join_list(items: impl IntoIterator<Item = impl FactValue>) -> String {
    let mut list = String::new();
    for item in items {
        push_item(&mut list, &item);
    }
    list
}

fn push_item(list: &mut String, item: &dyn FactValue) {
    let Some(item) = item.to_fact() else { return };
    if !list.is_empty() {
        list.push(',');
    }

    if item.is_empty() || item.contains([',', '"']) {
        list.extend(["\"", &item.replace('"', "\"\""), "\""]);
    } else {
        list.push_str(&item);
    }
}

/// Returns the items of a fact that is a list.
pub fn split_list(list: &str) -> Vec<String> {
    let mut items = Vec::new();
    let mut item = String::new();
    let mut is_quoted = false;

    let mut characters = list.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => item.push('"'),
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => items.push(std::mem::take(&mut item)),
            _ => item.push(character),
        }
    }

    if !list.is_empty() {
        items.push(item);
    }
    items
}

/// Cuts a value that is longer than [`limits::FACT_BYTES`], and appends its length and SHA-256. The result is still a
/// little longer than the limit, so no uncut value can imitate it.
pub(crate) fn shorten(value: &mut String) {
    if value.len() > limits::FACT_BYTES {
        let summary = format!("... ({} bytes, SHA-256 {})", value.len(), sha256(value.as_bytes()));
        value.truncate(value.floor_char_boundary(limits::FACT_BYTES));
        value.push_str(&summary);
    }
}

/// Returns the SHA-256 of public data, in hexadecimal.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    hex(digest(&SHA256, bytes).as_ref())
}

impl FactValue for bool {
    fn to_fact(&self) -> Option<String> {
        (if *self { "true" } else { "false" }).to_fact()
    }
}

impl FactValue for str {
    fn to_fact(&self) -> Option<String> {
        Some(self.to_owned())
    }
}

impl FactValue for Uuid {
    fn to_fact(&self) -> Option<String> {
        Some(self.hyphenated().encode_lower(&mut Uuid::encode_buffer()).to_owned())
    }
}

impl<const N: usize> FactValue for [u8; N] {
    fn to_fact(&self) -> Option<String> {
        Some(hex(self))
    }
}

impl<T: FactValue> FactValue for Option<T> {
    fn to_fact(&self) -> Option<String> {
        self.as_ref()?.to_fact()
    }
}

impl<T: FactValue + ?Sized> FactValue for &T {
    fn to_fact(&self) -> Option<String> {
        (**self).to_fact()
    }
}

macro_rules! id_facts {
    ($($id:ty),*) => {$(
        impl FactValue for $id {
            fn to_fact(&self) -> Option<String> {
                self.0.to_fact()
            }
        }
    )*};
}

id_facts!(ApprovalId, CeremonyId, ImportId, InstanceId, KeyId, KeyspaceId);
id_facts!(PrincipalId, RecipientId, RequestId, RingId, TokenId);

/// Implements [`FactValue`] with `to_string`. The audit chain then covers the type's `Display`, which must not change.
macro_rules! displayed_facts {
    ($($name:ty),*) => {$(
        impl $crate::audit::fact_value::FactValue for $name {
            fn to_fact(&self) -> Option<String> {
                Some(self.to_string())
            }
        }
    )*};
}
pub(crate) use displayed_facts;

displayed_facts!(u8, u16, u32, u64, usize, i32, i64, String, fmt::Arguments<'_>, MemberId);
