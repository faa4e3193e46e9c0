//! The optional fields of a data-plane audit record. Readers get them as [`AuditFacts`], which members and clients of older
//! releases pass on unchanged.

use super::frame::take;
use crate::audit::attributes::AuditFacts;
use crate::ids::InstanceId;
use std::net::IpAddr;
use std::str::FromStr;
use uuid::Uuid;

/// Flags that say which fields a record has, in the order of the fields. They share a byte with the verdict.
const IPV4: u8 = 0x10;
const IPV6: u8 = 0x20;
const INSTANCE: u8 = 0x40;
const RECIPIENT: u8 = 0x80;
/// The mask of all optional-field flags.
pub(super) const FLAGS: u8 = IPV4 | IPV6 | INSTANCE | RECIPIENT;
/// The maximum size of all optional fields together, in bytes.
pub(super) const MAX_OPTIONAL_BYTES: usize = 16 + 16 + 4;

const INSTANCE_FACT: &str = "instance";
const RECIPIENT_FACT: &str = "to_node";

/// The optional fields of a data-plane audit record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OptionalAuditFields {
    /// The caller's address.
    pub source: Option<IpAddr>,
    /// The instance that a refused call named, if it named no key.
    pub instance: Option<InstanceId>,
    /// The node to which a snapshot was sent.
    pub recipient: Option<u32>,
}

impl OptionalAuditFields {
    /// Appends the fields that are present, and returns their flags.
    pub(super) fn append(&self, to: &mut Vec<u8>) -> u8 {
        let mut flags = 0;
        let mut add = |flag: u8, bytes: &[u8]| {
            flags |= flag;
            to.extend_from_slice(bytes);
        };
        match self.source {
            Some(IpAddr::V4(address)) => add(IPV4, &address.octets()),
            Some(IpAddr::V6(address)) => add(IPV6, &address.octets()),
            None => {}
        }
        if let Some(instance) = &self.instance {
            add(INSTANCE, instance.bytes());
        }
        if let Some(node) = self.recipient {
            add(RECIPIENT, &node.to_le_bytes());
        }
        flags
    }

    /// Reads the optional fields that `flags` marks as present.
    pub(super) fn read(flags: u8, rest: &mut &[u8]) -> Option<Self> {
        let source = match flags & (IPV4 | IPV6) {
            0 => None,
            IPV4 => Some(IpAddr::from(take::<4>(rest)?)),
            IPV6 => Some(IpAddr::from(take::<16>(rest)?)),
            _ => return None,
        };
        let mut details = Self { source, ..Self::default() };
        if flags & INSTANCE != 0 {
            details.instance = Some(InstanceId(Uuid::from_bytes(take(rest)?)));
        }
        if flags & RECIPIENT != 0 {
            details.recipient = Some(u32::from_le_bytes(take(rest)?));
        }
        Some(details)
    }

    /// Converts the fields that are present to audit attributes; `None` if there are none.
    pub(super) fn facts(&self) -> Option<AuditFacts> {
        let facts = AuditFacts::default()
            .with_source(self.source)
            .and_some(INSTANCE_FACT, self.instance)
            .and_some(RECIPIENT_FACT, self.recipient);
        (!facts.0.is_empty()).then_some(facts)
    }

    /// The inverse of [`OptionalAuditFields::facts`]; `None` if no record could produce exactly these attributes.
    pub(super) fn of_facts(facts: Option<&AuditFacts>) -> Option<Self> {
        let details = Self {
            source: parsed(facts, AuditFacts::SOURCE),
            instance: parsed(facts, INSTANCE_FACT).map(InstanceId),
            recipient: parsed(facts, RECIPIENT_FACT),
        };
        (details.facts().as_ref() == facts).then_some(details)
    }
}

fn parsed<T: FromStr>(facts: Option<&AuditFacts>, name: &str) -> Option<T> {
    facts?.0.get(name)?.parse().ok()
}
