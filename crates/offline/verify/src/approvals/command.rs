//! Says what a statement's command does, from the signed bytes alone.

use conclave_core::approvals::bulk::model::KeyListDigest;
use conclave_core::approvals::description::{self, NameResolver};
use conclave_core::approvals::statement::ApprovalStatement;
use conclave_core::codec;
use conclave_core::ids::{InstanceId, KeyId, PrincipalId, RingId};
use conclave_core::machine::command::{ApplyManifest, Command};
use conclave_formats::values::time::UtcTime;
use std::collections::BTreeMap;
use std::fmt::Display;

/// Describes the command with all of its parameters, and with objects as ids. Returns `None` if it cannot be decoded.
pub fn describe(statement: &ApprovalStatement) -> Option<String> {
    let command: Command = codec::decode(&statement.command).ok()?;
    Some(description::describe(&command, &OfflineNameResolver(&BTreeMap::new())))
}

/// The digest of the list of keys that a statement covers, if it is for many keys.
pub fn signed_key_list(statement: &ApprovalStatement) -> Option<KeyListDigest> {
    match codec::decode(&statement.command) {
        Ok(Command::ChangeKeys(command)) => Some(command.keys.digest()),
        _ => None,
    }
}

/// The manifest that a statement covers, if it is for one.
pub fn signed_manifest(statement: &ApprovalStatement) -> Option<ApplyManifest> {
    match codec::decode(&statement.command) {
        Ok(Command::ApplyManifest(manifest)) => Some(manifest),
        _ => None,
    }
}

/// Describes each part of a manifest. `names` has the names of objects, by `KIND:ID`.
pub fn describe_parts(manifest: &ApplyManifest, names: &BTreeMap<String, String>) -> Vec<String> {
    description::parts::describe_all(&manifest.parts, &OfflineNameResolver(names))
}

struct OfflineNameResolver<'a>(&'a BTreeMap<String, String>);

impl OfflineNameResolver<'_> {
    fn name(&self, kind: &str, id: impl Display) -> String {
        self.0.get(&format!("{kind}:{id}")).cloned().unwrap_or_else(|| id.to_string())
    }
}

impl NameResolver for OfflineNameResolver<'_> {
    fn key(&self, id: KeyId) -> String {
        self.name("key", id)
    }

    fn instance(&self, id: InstanceId) -> String {
        self.name("instance", id)
    }

    fn ring(&self, id: RingId) -> String {
        self.name("ring", id)
    }

    fn principal(&self, id: PrincipalId) -> String {
        self.name("principal", id)
    }

    fn credential_owner(&self, id: &str) -> Option<PrincipalId> {
        self.0.get(&format!("owner:{id}"))?.parse().ok().map(PrincipalId)
    }

    fn time(&self, at_ms: u64) -> String {
        let time = UtcTime::from_unix_ms(at_ms);
        time.map_or_else(|| "after the year 9999".to_owned(), |time| time.to_string())
    }
}
