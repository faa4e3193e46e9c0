//! Describes the changes of a manifest.

use super::command_description::DisplayNameResolver;
use conclave_core::approvals::description::NameResolver;
use conclave_core::approvals::manifest::review;
use conclave_core::ids::{InstanceId, KeyId, PrincipalId, RingId};
use conclave_core::machine::command::Command;
use conclave_core::state::State;
use conclave_formats::names::qualified;
use conclave_proto::v1;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;

/// Returns the changes in the order of their review, and the names that they use, by `KIND:ID`. `now_ms` is set if they may
/// still run.
pub fn changes(
    state: &State<'_>,
    parts: &[Command],
    now_ms: Option<u64>,
) -> (Vec<v1::ManifestChange>, BTreeMap<String, String>) {
    let names = UsedNames {
        known: DisplayNameResolver { state, instance: None },
        used: RefCell::default(),
    };
    let reviewed = review(parts, state, now_ms, &names).into_iter();
    let changes = reviewed.map(|part| v1::ManifestChange {
        position: part.position as u32,
        kind: part.kind.name().to_owned(),
        description: part.description,
        warning: part.warning.unwrap_or_default(),
    });
    (changes.collect(), names.used.into_inner())
}

/// Remembers each name that it resolves.
struct UsedNames<'a> {
    known: DisplayNameResolver<'a>,
    used: RefCell<BTreeMap<String, String>>,
}

impl UsedNames<'_> {
    fn name(&self, kind: &str, id: impl Display, resolve: impl FnOnce() -> String) -> String {
        self.used.borrow_mut().entry(format!("{kind}:{id}")).or_insert_with(resolve).clone()
    }
}

impl NameResolver for UsedNames<'_> {
    fn time(&self, at_ms: u64) -> String {
        self.known.time(at_ms)
    }

    fn key(&self, id: KeyId) -> String {
        self.name("key", id, || match self.known.state.key(id) {
            Some(key) => {
                qualified::key(&self.known.instance(key.instance), &key.aliases, &id.to_string())
            }
            None => id.to_string(),
        })
    }

    fn instance(&self, id: InstanceId) -> String {
        self.name("instance", id, || self.known.instance(id))
    }

    fn ring(&self, id: RingId) -> String {
        self.name("ring", id, || self.known.ring(id))
    }

    fn principal(&self, id: PrincipalId) -> String {
        self.name("principal", id, || self.known.principal(id))
    }

    fn credential_owner(&self, id: &str) -> Option<PrincipalId> {
        let owner = self.known.credential_owner(id)?;
        self.name("owner", id, || owner.to_string());
        Some(owner)
    }
}
