//! Recognizes a command that changes nothing, and so needs no approval.
//!
//! The command runs on an overlay, and each record that it writes is compared with the stored one. Counters and the dates of
//! earlier changes are ignored. The command is then answered without being applied, so that those stay as they are.

use super::dry_run::dry_run_command;
use crate::access::Authenticated;
use crate::access::document::DocumentRecord;
use crate::access::model::BindingRecord;
use crate::annotations::{Annotation, Annotations};
use crate::codec::{self, Encodable};
use crate::ids::PrincipalId;
use crate::instances::model::InstanceRecord;
use crate::keys;
use crate::keys::model::{KeyRecord, RegistrationRecord, VersionRecord};
use crate::machine::command::Command;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::Effect;
use crate::membership::MembersRecord;
use crate::state::MEMBERS;
use crate::state::record_store::Table;

/// Returns the response to a command that would succeed without changing anything.
pub(super) fn effect(
    step: &ApplyContext,
    who: &Authenticated,
    command: &Command,
) -> Option<Effect> {
    // The whole always writes the audit records of its parts.
    if let Command::ConfigureKey(configure) = command {
        let has_no_effect = |part: &Command| effect(step, who, part).is_some();
        let is_unchanged = configure.parts().iter().all(has_no_effect)
            && dry_run_command(step, who, configure).is_ok();
        return step.key.as_ref().filter(|_| is_unchanged).map(keys::effect);
    }

    let run = super::dry_run::run(step, who, command.rules()).ok()?;

    // The machine record counts events, so a notification is a change too.
    let is_unchanged = run.machine == *step.machine
        && run.changed.iter().all(|((table, key), written)| {
            let stored = step.state.0.get(*table, key);
            is_equivalent(*table, key, stored.as_deref(), written.as_deref())
        });
    if !is_unchanged {
        return None;
    }

    if let Command::BindRole(bind) = command {
        return step.read().binding(&bind.grant).map(|binding| Effect::Binding(binding.id));
    }
    match run.effect {
        Effect::Key { key, .. } => step.read().key(key).as_ref().map(keys::effect),
        Effect::ApprovalPolicy { .. }
        | Effect::AutoUnseal
        | Effect::BackupsScheduled
        | Effect::Binding(_)
        | Effect::Certificate
        | Effect::DeletionFloor { .. }
        | Effect::Instance(_)
        | Effect::Issuer
        | Effect::Member { .. }
        | Effect::Principal(_)
        | Effect::RestoreConfirmed
        | Effect::Ring { .. }
        | Effect::DeletionsAcknowledged
        | Effect::Token { .. } => Some(run.effect),
        // Any other command may act later or outside the state, as a key use does.
        _ => None,
    }
}

/// Whether two values of a record mean the same.
fn is_equivalent(table: Table, key: &[u8], stored: Option<&[u8]>, written: Option<&[u8]>) -> bool {
    let values = [stored, written];
    match table {
        _ if stored == written => true,
        // These only follow from the key's record.
        Table::History | Table::Rotations => true,
        Table::Keys => are_equal(values, normalize_key),
        Table::Versions => are_equal(values, |version: &mut VersionRecord| version.changed_at = 0),
        Table::Registrations => are_equal(values, |registration: &mut RegistrationRecord| {
            registration.registered_at_ms = 0;
        }),
        Table::Instances => are_equal(values, |instance: &mut InstanceRecord| {
            normalize_annotations(&mut instance.annotations);
        }),
        Table::Bindings => are_equal(values, |binding: &mut BindingRecord| {
            binding.id = uuid::Uuid::nil();
            binding.since = None;
        }),
        Table::AccessDocuments => {
            are_equal(values, |document: &mut DocumentRecord| document.created_at_ms = 0)
        }
        Table::Meta if key == MEMBERS => {
            let empty = codec::encode(&MembersRecord::default());
            are_equal([stored.or(Some(&empty[..])), written], |members: &mut MembersRecord| {
                members.revoked.sort_by_key(|certificate| certificate.sha256);
                members.sites.get_or_insert_default();
            })
        }
        _ => false,
    }
}

/// Whether both values exist, and are equal after `normalize`.
fn are_equal<T: Encodable + PartialEq>(values: [Option<&[u8]>; 2], normalize: fn(&mut T)) -> bool {
    let [stored, written] = values.map(|value| {
        let mut record: T = codec::decode(value?).ok()?;
        normalize(&mut record);
        Some(record)
    });
    stored.is_some() && stored == written
}

fn normalize_key(key: &mut KeyRecord) {
    key.revision = 0;
    key.history = 0;
    key.changed_at = 0;
    key.latest_change = None;
    key.updated_at_ms = None;
    normalize_annotations(&mut key.annotations);

    if let Some(rotation) = &mut key.rotation {
        rotation.next_at_ms = 0;
    }
    if let Some(limit) = &mut key.usage_limit {
        limit.set_at = 0;
    }
    if let Some(object) = &mut key.object {
        object.status.attribute_changes = 0;
    }

    // These settings have several forms of their default.
    key.max_versions = Some(key.version_limit());
    key.max_cache_age_s.get_or_insert(0);
    let transit = key.transit.get_or_insert_default();
    transit.min_decryption_version = transit.min_decryption_version.max(1);
}

fn normalize_annotations(annotations: &mut Option<Annotations>) {
    for annotation in annotations.iter_mut().flat_map(Annotations::values_mut) {
        let value = std::mem::take(&mut annotation.value);
        *annotation = Annotation::new(value, 0, PrincipalId::NOBODY);
    }
}
