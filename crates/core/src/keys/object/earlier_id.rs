//! An earlier identifier never changes, and is unique in its key ring until the object is purged. A hidden object therefore
//! always comes back with it.

use uuid::Uuid;

use super::Revocation;
use super::provenance::Provenance;
use crate::approvals::description::format_values::quoted;
use crate::ids::{KeyId, RingId};
use crate::keys::model::KeyRecord;
use crate::limits;
use crate::machine::prelude::*;
use crate::state::State;

/// The refusal of a command that would give one identifier two meanings.
pub const IDENTIFIER_TAKEN: Refusal = Refusal::AlreadyExists { what: ObjectKind::ObjectIdentifier };

impl Provenance {
    /// Checks the limits, and that the identifier is neither a key's ID nor taken in `ring`.
    pub(crate) fn check(&self, state: &State<'_>, ring: RingId) -> Result<(), Refusal> {
        let is_key_id =
            Uuid::try_parse(&self.identifier).is_ok_and(|id| state.key(KeyId(id)).is_some());
        if is_key_id || state.object_by_earlier_id(ring, &self.identifier).is_some() {
            return Err(IDENTIFIER_TAKEN);
        }

        LimitKind::NameBytes.check(self.identifier.len(), limits::OBJECT_IDENTIFIER_BYTES)?;
        LimitKind::DescriptionBytes
            .check(self.revocation_message.len(), limits::REVOCATION_MESSAGE_BYTES)
    }

    pub(crate) fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                identifier: record.erasable("identifier", !identifier.is_empty()),
                created_at_ms: record.fact("created_at_ms", created_at_ms),
                revoked: if let Some((at_ms, Revocation { code, compromised_at_ms })) = revoked {
                    record.fact("revoked_at_ms", at_ms);
                    record.fact("revocation_code", code);
                    record.fact("compromised_at_ms", compromised_at_ms);
                },
                revocation_message: record.erasable("message", !revocation_message.is_empty()),
                starts_migration: record.flag("starts_migration", *starts_migration)
            } = self
        );
    }

    /// Describes the import for approvers.
    pub(crate) fn description(&self) -> String {
        let mut text = format!("earlier identifier {}", quoted(&self.identifier));
        if self.revoked.is_some() {
            text.push_str(", revoked");
        }
        if !self.starts_migration {
            return text;
        }

        let hours = limits::MIGRATION_MS / limits::HOUR_MS;
        format!(
            "{text}; under dual-control, also let the requester import any further objects into this key ring for {hours} hours"
        )
    }
}

impl KeyRecord {
    /// The identifier by which KMIP clients know this key.
    pub fn object_identifier(&self) -> String {
        self.earlier_id().map_or_else(|| self.id.to_string(), str::to_owned)
    }

    /// The identifier that this object had on another server.
    pub fn earlier_id(&self) -> Option<&str> {
        self.object.as_ref()?.earlier_id.as_deref()
    }
}

/// Refuses to move a key into a ring in which another object has its earlier identifier.
pub(crate) fn check_move(state: &State<'_>, key: &KeyRecord, ring: RingId) -> Result<(), Refusal> {
    match key.earlier_id().and_then(|earlier| state.object_by_earlier_id(ring, earlier)) {
        Some(holder) if holder != key.id => Err(IDENTIFIER_TAKEN),
        _ => Ok(()),
    }
}
