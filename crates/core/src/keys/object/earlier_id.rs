//! An earlier identifier never changes, and is unique in its key ring until the object is purged. A hidden object therefore
//! always comes back with it.

use std::convert::Infallible;

use uuid::Uuid;

use super::Revocation;
use super::provenance::Provenance;
use crate::approvals::description::format_values::{counted, quoted};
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
        if find(state, ring, &self.identifier).is_some() {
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
                further_imports: if *further_imports > 0 {
                    record.fact("further_imports", further_imports);
                }
            } = self
        );
    }

    /// Describes the import for approvers.
    pub(crate) fn description(&self) -> String {
        let mut text = format!("earlier identifier {}", quoted(&self.identifier));
        if self.revoked.is_some() {
            text.push_str(", revoked");
        }
        if self.further_imports == 0 {
            return text;
        }

        let objects = counted(self.further_imports.into(), "further object");
        let hours = limits::MIGRATION_MS / limits::HOUR_MS;
        format!(
            "{text}; under dual-control, also let the requester import up to {objects} into this key ring, for {hours} hours or until one of its clients connects"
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

/// Returns the key that a KMIP client means by `identifier`. An earlier identifier never shadows a key's ID.
pub fn resolve<E>(
    identifier: &str,
    is_key: impl FnOnce(KeyId) -> Result<bool, E>,
    by_earlier_id: impl FnOnce() -> Result<Option<KeyId>, E>,
) -> Result<Option<KeyId>, E> {
    if let Ok(id) = Uuid::try_parse(identifier).map(KeyId)
        && is_key(id)?
    {
        return Ok(Some(id));
    }
    by_earlier_id()
}

/// Resolves `identifier` for a client of `ring`.
pub(crate) fn find(state: &State<'_>, ring: RingId, identifier: &str) -> Option<KeyId> {
    let Ok(found) = resolve::<Infallible>(
        identifier,
        |id| Ok(state.key(id).is_some()),
        || Ok(state.object_by_earlier_id(ring, identifier)),
    );
    found
}

/// Refuses to move a key into a ring in which another object has its earlier identifier.
pub(crate) fn check_move(state: &State<'_>, key: &KeyRecord, ring: RingId) -> Result<(), Refusal> {
    match key.earlier_id().and_then(|earlier| state.object_by_earlier_id(ring, earlier)) {
        Some(holder) if holder != key.id => Err(IDENTIFIER_TAKEN),
        _ => Ok(()),
    }
}
