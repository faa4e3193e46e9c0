//! The typed attributes of an object, and their limits.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::codec::hex;
use crate::limits;
use crate::machine::outcome::{LimitKind, ObjectKind, Refusal};

/// The attribute whose texts are an object's names.
pub const NAME: &str = "Name";

/// One value of an attribute. An object can have several values under one name.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Attribute {
    /// The name, which can be any text.
    #[n(0)]
    pub name: String,
    /// Distinguishes the values of one name.
    #[n(1)]
    pub index: u32,
    /// The value.
    #[n(2)]
    pub value: AttributeValue,
    /// A number with which the client refines the value's type. Searches ignore it.
    #[n(3)]
    pub format: u32,
    /// Whether the attribute describes the object's bytes, and so can never change.
    #[n(4)]
    pub is_fixed: bool,
}

/// A typed value. Values of different types are never equal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AttributeValue {
    /// A text.
    #[n(0)]
    Text(#[n(0)] String),
    /// A number.
    #[n(1)]
    Integer(#[n(0)] i64),
    /// True or false.
    #[n(2)]
    Boolean(#[n(0)] bool),
    /// Seconds since the Unix epoch.
    #[n(3)]
    Time(#[n(0)] i64),
    /// Anything else.
    #[n(4)]
    Bytes(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
}

impl Attribute {
    /// The name that this attribute gives its object, if any.
    pub fn as_name(&self) -> Option<&str> {
        match &self.value {
            AttributeValue::Text(text) if self.name == NAME => Some(text),
            _ => None,
        }
    }
}

impl fmt::Display for AttributeValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => text.fmt(f),
            Self::Integer(number) | Self::Time(number) => number.fmt(f),
            Self::Boolean(flag) => flag.fmt(f),
            Self::Bytes(bytes) => hex(bytes).fmt(f),
        }
    }
}

/// Returns the size of the names and values.
pub fn size(attributes: &[Attribute]) -> usize {
    let of_value = |value: &AttributeValue| match value {
        AttributeValue::Text(text) => text.len(),
        AttributeValue::Bytes(bytes) => bytes.len(),
        _ => size_of::<i64>(),
    };
    attributes.iter().map(|it| it.name.len() + of_value(&it.value)).sum()
}

/// Checks the number and the size of attributes.
///
/// # Errors
/// They are more than an object can have.
pub fn check_limits(attributes: &[Attribute]) -> Result<(), Refusal> {
    LimitKind::Attributes.check(attributes.len(), limits::ATTRIBUTES_PER_OBJECT)?;
    LimitKind::AttributeBytes.check(size(attributes), limits::ATTRIBUTE_BYTES)
}

/// Checks all attributes of an object.
pub(crate) fn check(attributes: &[Attribute]) -> Result<(), Refusal> {
    check_limits(attributes)?;
    let distinct: std::collections::BTreeSet<_> =
        attributes.iter().map(|it| (&it.name, it.index)).collect();
    if distinct.len() < attributes.len() {
        return Err(Refusal::AlreadyExists { what: ObjectKind::Attribute });
    }
    Ok(())
}
