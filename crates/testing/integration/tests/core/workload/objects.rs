//! Generates objects and their changes. The generators of the other commands on keys pick objects too.

use super::*;
use conclave_core::keys::lifecycle::KeyAction;
use conclave_core::keys::model::ImportExportFlags;
use conclave_core::keys::object::attributes::Attribute;
use conclave_core::keys::object::{CipherUses, NewObject, Revocation};

impl Workload {
    fn attribute(&mut self) -> Attribute {
        Attribute { is_fixed: self.rng.chance(20), ..attribute(&self.text(), &self.text()) }
    }

    fn create_object(&mut self) -> (Caller, Command) {
        let instance = self.open_instance();
        let object = NewObject {
            attributes: vec![attribute("Object Type", "Symmetric Key"), self.attribute()],
            ciphers: CipherUses { encrypts: self.rng.chance(80), decrypts: true },
            active_from_ms: self.maybe(40, |_| 0),
        };
        let command = CreateKey {
            key: KeyId(self.fresh_id()),
            instance,
            ring: self.ring_in(instance),
            alias: None,
            material: self.material(),
            origin: Some(ImportExportFlags {
                imported: self.flip(),
                exportable: self.rng.chance(80),
            }),
            ..create_object("", object)
        };
        self.by_staff(Command::CreateKey(command))
    }

    pub(super) fn update_object(&mut self) -> (Caller, Command) {
        let key = self
            .key_where(KeyAction::Update, |key| key.object.is_some())
            .filter(|_| self.rng.chance(90));
        let Some((key, object)) = key.and_then(|key| Some((key.id, key.object?))) else {
            return self.create_object();
        };
        let present = self.one_of(&object.attributes).unwrap_or_else(|| self.attribute());
        let change = match self.rng.below(8) {
            0 => ObjectChange::AddAttribute(self.attribute()),
            1 => ObjectChange::ModifyAttribute(attribute(&present.name, &self.text())),
            2 => ObjectChange::DeleteAttribute(present.name, present.index),
            3 => ObjectChange::Activate(self.maybe(30, |it| it.now_ms() + DAY)),
            4..7 if object.status.revoked.is_some() => ObjectChange::Reinstate,
            _ => ObjectChange::Revoke(
                Revocation { code: 2, compromised_at_ms: self.maybe(50, |it| it.now_ms()) },
                self.text(),
            ),
        };
        self.by_staff(Command::UpdateObject(UpdateObject { key, change }))
    }
}
