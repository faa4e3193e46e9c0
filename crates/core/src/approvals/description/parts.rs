//! Describes a list of commands, of which some refer to what others create.

use super::NameResolver;
use crate::ids::{InstanceId, KeyId, PrincipalId, RingId, TokenId};
use crate::instances::model::DEFAULT;
use crate::machine::command::Command;
use std::collections::BTreeMap;
use uuid::Uuid;

/// Adds the names of what the parts create, which no state has yet.
pub struct NewNames<'a> {
    new: BTreeMap<Uuid, String>,
    /// Apart from the others, because a default ring has the ID of its instance.
    rings: BTreeMap<RingId, String>,
    known: &'a dyn NameResolver,
}

impl<'a> NewNames<'a> {
    /// Takes the names from `parts`, and all others from `known`.
    pub fn of(parts: &[Command], known: &'a dyn NameResolver) -> Self {
        let mut names = Self { new: BTreeMap::new(), rings: BTreeMap::new(), known };
        for part in parts {
            if let Command::CreateInstance(new) = part {
                names.rings.insert(new.id.default_ring(), DEFAULT.to_owned());
                names.new.insert(new.id.0, new.name.clone());
            } else if let Command::CreateRing(new) = part {
                names.rings.insert(new.id, new.name.clone());
            } else if let Command::CreatePrincipal(new) = part {
                names.new.insert(new.id.0, new.name.clone());
            } else if let Command::CreateKey(new) = part {
                let alias = new.alias.clone().unwrap_or_else(|| new.key.to_string());
                names.new.insert(new.key.0, format!("{}/{alias}", names.instance(new.instance)));
            }
        }
        names
    }

    /// Describes one of the parts.
    pub fn describe(&self, part: &Command) -> String {
        match part {
            // Its own description would say that the principal has no credential.
            Command::CreatePrincipal(new) if new.mail.is_none() && new.certificate.is_none() => {
                format!("create the principal {}", new.name)
            }
            // The ID changes each time that the part is planned.
            Command::CreateKey(new) => {
                super::describe(part, self).replacen(&new.key.to_string(), &self.key(new.key), 1)
            }
            part => super::describe(part, self),
        }
    }
}

/// Describes each of `parts`.
pub fn describe_all(parts: &[Command], known: &dyn NameResolver) -> Vec<String> {
    let names = NewNames::of(parts, known);
    parts.iter().map(|part| names.describe(part)).collect()
}

impl NameResolver for NewNames<'_> {
    fn time(&self, at_ms: u64) -> String {
        self.known.time(at_ms)
    }

    fn key(&self, id: KeyId) -> String {
        self.new.get(&id.0).cloned().unwrap_or_else(|| self.known.key(id))
    }

    fn instance(&self, id: InstanceId) -> String {
        self.new.get(&id.0).cloned().unwrap_or_else(|| self.known.instance(id))
    }

    fn ring(&self, id: RingId) -> String {
        self.rings.get(&id).cloned().unwrap_or_else(|| self.known.ring(id))
    }

    fn principal(&self, id: PrincipalId) -> String {
        self.new.get(&id.0).cloned().unwrap_or_else(|| self.known.principal(id))
    }

    fn token_owner(&self, id: TokenId) -> Option<PrincipalId> {
        self.known.token_owner(id)
    }

    fn credential_owner(&self, id: &str) -> Option<PrincipalId> {
        self.known.credential_owner(id)
    }
}
