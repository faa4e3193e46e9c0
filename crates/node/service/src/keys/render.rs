//! Converts keys and key versions to API messages.

use super::row_warnings::written_by_all_at_ms;
use crate::limits::VERSIONS_IN_RESPONSE;
use crate::time::timestamp;
use conclave_core::access::AccessLookup;
use conclave_core::access::roles::Action;
use conclave_core::annotations::{Annotation, Annotations};
use conclave_core::ids::{KeyId, PrincipalId};
use conclave_core::instances::model::ImportParams;
use conclave_core::keys::history::HistoryRecord;
use conclave_core::keys::lifecycle::{DeletionPolicy, KeyState, RestoredKeyState};
use conclave_core::keys::model::{
    AliasDates, Deletion, KeyRecord, RegistrationRecord, Rotation, VersionRecord,
};
use conclave_core::keys::timers::DeletionTimes;
use conclave_core::keys::transit::TransitFeatures;
use conclave_core::machine::entry::EntryTime;
use conclave_core::machine::outcome::Effect;
use conclave_core::state::State;
use conclave_core::state::view::StateView;
use conclave_formats::consequence::Consequence;
use conclave_proto::v1;

/// Returns the id of the key that a mutation changed, and the key as it was right afterwards (`None` if purged).
/// `state` may be newer, so the lifecycle state, primary version and revision are taken from `effect`. A retry
/// therefore shows the same values.
pub fn key_after(
    state: &State<'_>,
    view: &StateView,
    effect: &Effect,
) -> Option<(KeyId, Option<v1::Key>)> {
    let (key, lifecycle, primary_version, revision) = match effect {
        Effect::Key { key, state, primary_version, revision } => {
            (*key, *state, *primary_version, *revision)
        }
        Effect::Purged { key } => return Some((*key, None)),
        _ => return None,
    };
    let Some(mut record) = state.key(key) else { return Some((key, None)) };
    record.state = lifecycle;
    record.primary_version = primary_version;
    record.revision = revision;
    Some((key, Some(self::key(state, view, record))))
}

/// Renders a key with its newest versions, up to the primary one.
pub fn key(state: &State<'_>, view: &StateView, record: KeyRecord) -> v1::Key {
    let (id, last) = (record.id, record.primary_version);
    let versions = if record.version_count() <= VERSIONS_IN_RESPONSE {
        state.versions_to(id, last)
    } else {
        let first = record.version_numbers().take(VERSIONS_IN_RESPONSE as usize).last();
        state.versions_between(id, first.unwrap_or(last), last)
    };
    key_of(state, view, record, versions)
}

/// Renders a key with all its versions in `state`.
pub fn key_with_all_versions(state: &State<'_>, view: &StateView, record: KeyRecord) -> v1::Key {
    let versions = state.versions(record.id);
    key_of(state, view, record, versions)
}

/// Renders what names a key, for which no other record is read.
pub fn key_names(view: &StateView, record: KeyRecord) -> v1::Key {
    v1::Key {
        id: record.id.to_string(),
        algorithm: record.algorithm.name().to_owned(),
        annotations: annotations(view, record.annotations.as_ref()),
        aliases: record.aliases,
        alias_dates: record.alias_dates.into_iter().flatten().map(alias_dates).collect(),
        ..Default::default()
    }
}

/// Returns until when clients may write under a version older than the primary one.
pub fn old_versions_written_until(
    key: &KeyRecord,
    now: EntryTime,
) -> Option<prost_types::Timestamp> {
    written_by_all_at_ms(key, key.primary_version, now).map(timestamp)
}

/// Converts a key's lifecycle state to the protobuf enum.
pub fn key_state(state: KeyState) -> v1::KeyState {
    match state {
        KeyState::Enabled => v1::KeyState::Enabled,
        KeyState::Disabled => v1::KeyState::Disabled,
        KeyState::Deactivated => v1::KeyState::Deactivated,
        KeyState::PendingDeletion => v1::KeyState::PendingDeletion,
        KeyState::Destroyed => v1::KeyState::Destroyed,
    }
}

fn key_of(
    state: &State<'_>,
    view: &StateView,
    record: KeyRecord,
    versions: Vec<VersionRecord>,
) -> v1::Key {
    let origin = record.origin();
    let deletion = record.deletion.as_ref().map(|of| deletion(view, &record, of));
    let erased = record.deletion.as_ref().is_some_and(|deletion| deletion.erased);
    let oldest = record.transit().min_decryption_version;
    let has_expired_material =
        record.material_expires.is_some() && record.state == KeyState::Deactivated;
    let versions = versions.iter().map(|version| {
        let shown = key_version(version, record.state, erased);
        let usable = shown.usable && version.version >= oldest && !has_expired_material;
        v1::KeyVersion { usable, ..shown }
    });
    v1::Key {
        id: record.id.to_string(),
        instance: view
            .instance(record.instance)
            .map_or_else(|| record.instance.to_string(), |instance| instance.name.clone()),
        ring: state
            .ring(record.instance, record.ring)
            .map_or_else(|| record.ring.to_string(), |ring| ring.name),
        algorithm: record.algorithm.name().to_owned(),
        state: key_state(record.state).into(),
        origin: match origin.imported {
            true => v1::KeyOrigin::Imported.into(),
            false => v1::KeyOrigin::Generated.into(),
        },
        exportable: origin.exportable,
        export_locked: record.is_export_locked(),
        max_versions: record.version_limit(),
        max_cache_age_s: record.max_cache_age_s.unwrap_or(0),
        message_format: match record.has_local_messages() {
            true => record.message_format().number(),
            false => 0,
        },
        old_versions_written_until: old_versions_written_until(&record, view.time()),
        rotation_warning: if record.is_deterministic() {
            Consequence::MissedRows.meaning().to_owned()
        } else {
            String::new()
        },
        object: super::render_object::object_in_key(state, &record, view.time().at_ms),
        version_count: record.version_count(),
        awaits_import: record.awaits_import.is_some() || has_expired_material,
        updated_at: record.updated_at_ms.map(timestamp),
        usage_limit: record.usage_limit.map(|limit| v1::UsageLimit {
            uses: limit.uses,
            rotates: false,
            refuses: !record.rotates_at_limit(),
        }),
        backup: None,
        last_used_at: state.last_use(record.id).map(|last| timestamp(last.at_ms)),
        primary_version: record.primary_version,
        signing_version: record.signing_version(view.time().at_ms),
        publication: publication(&record, view.time().at_ms),
        created_at: Some(timestamp(record.created_at_ms)),
        created_by: name_of(view, record.created_by),
        versions: versions.collect(),
        revision: record.revision,
        expires_at: record.expires_at_ms.map(timestamp),
        rotation: record.rotation.as_ref().map(rotation),
        deletion_policy: Some(policy(&record.policy)),
        deletion,
        registrations: registrations(state, view, &record),
        dual_auth: deletion_needs_approval(view, &record),
        annotations: annotations(view, record.annotations.as_ref()),
        transit: transit(&record),
        aliases: record.aliases,
        alias_dates: record.alias_dates.into_iter().flatten().map(alias_dates).collect(),
        description: record.description,
        labels: record.labels.into_iter().collect(),
    }
}

/// Whether the key's policy or the cluster's makes its deletion wait. Deleting a usable key also disables it.
fn deletion_needs_approval(view: &StateView, key: &KeyRecord) -> bool {
    let disables = key.state.is_usable();
    let mut policies = view.approval_policy().into_iter().chain(&key.approvals);

    policies.any(|policy| {
        policy.covers(Action::DeleteKey) || (disables && policy.covers(Action::DisableKey))
    })
}

fn publication(key: &KeyRecord, now_ms: u64) -> Option<v1::Publication> {
    let settings = key.publication();
    Some(v1::Publication {
        jwt_algorithm: key.jwt_algorithm()?.to_owned(),
        publish_ahead_s: settings.ahead_ms / 1_000,
        public_jwks: settings.public_jwks,
        next_version_signs_at: key.outgoing_version(now_ms).map(|it| timestamp(it.signs_until_ms)),
    })
}

fn alias_dates((alias, dates): (String, AliasDates)) -> (String, v1::AliasDates) {
    let [created_at, updated_at] =
        [dates.created_at_ms, dates.updated_at_ms].map(|ms| Some(timestamp(ms)));
    (alias, v1::AliasDates { created_at, updated_at })
}

fn transit(key: &KeyRecord) -> Option<v1::TransitSettings> {
    let settings = key.transit?;
    let features = |TransitFeatures { derived, convergent, rotatable, key_size, counter_kdf }| {
        v1::TransitFeatures { derived, convergent, rotatable, key_size, counter_kdf }
    };
    Some(v1::TransitSettings {
        features: settings.features.map(features),
        deletion_allowed: settings.deletion_allowed,
        allow_plaintext_backup: settings.allow_plaintext_backup,
        min_encryption_version: settings.min_encryption_version,
        min_decryption_version: settings.min_decryption_version,
        min_available_version: settings.min_available_version,
        trim_erases_at: key.trim_due_ms().map(timestamp),
        has_generated_version: settings.has_generated_version == Some(true),
    })
}

/// Renders the annotations of a key or an instance.
pub fn annotations<M: FromIterator<(String, v1::Annotation)>>(
    view: &StateView,
    all: Option<&Annotations>,
) -> M {
    let shown = |it: &Annotation| v1::Annotation {
        value: it.value.clone(),
        created_at: Some(timestamp(it.created_at_ms)),
        created_by: name_of(view, it.created_by),
        updated_at: Some(timestamp(it.updated_at_ms)),
        updated_by: name_of(view, it.updated_by),
    };
    all.into_iter().flatten().map(|(name, it)| (name.clone(), shown(it))).collect()
}

/// Returns a principal's name, or its id if the principal no longer exists.
pub fn name_of(view: &StateView, id: PrincipalId) -> String {
    view.principal(id).map_or_else(|| id.to_string(), |record| record.name.clone())
}

/// Returns an approver's name, or `(custodians)` for approval by recovery. Principal names cannot have parentheses.
pub(crate) fn approver(view: &StateView, id: PrincipalId) -> String {
    if id == PrincipalId::NOBODY { "(custodians)".to_owned() } else { name_of(view, id) }
}

fn key_version(version: &VersionRecord, state: KeyState, key_erased: bool) -> v1::KeyVersion {
    let erased = key_erased || version.material.is_none();
    v1::KeyVersion {
        version: version.version,
        uses: version.reserved,
        public_only: version.public_only.is_some(),
        certificate_expires_at: version.certificate.map(|it| timestamp(it.not_after_ms)),
        enabled: version.enabled,
        usable: version.enabled && state.is_usable() && !erased,
        created_at: Some(timestamp(version.created_at_ms)),
        erased,
    }
}

fn rotation(rotation: &Rotation) -> v1::Rotation {
    v1::Rotation {
        every_s: rotation.every_ms / 1_000,
        next_at: Some(timestamp(rotation.next_at_ms)),
        on: rotation.on,
    }
}

fn deletion(view: &StateView, key: &KeyRecord, deletion: &Deletion) -> v1::Deletion {
    let times = DeletionTimes::of(key, deletion);
    v1::Deletion {
        requested_at: Some(timestamp(deletion.requested_at_ms)),
        requested_by: name_of(view, deletion.requested_by),
        destroys_at: times.destroys_at_ms.map(timestamp),
        destroyed_at: deletion.destroyed_at_ms.map(timestamp),
        restore_until: times.restore_until_ms.map(timestamp),
        purge_from: times.purge_from_ms.map(timestamp),
        purge_at: times.purge_at_ms.map(timestamp),
        material_erases_at: times.restore_until_ms.map(timestamp),
        held: key.is_held(),
    }
}

/// Renders a deletion policy.
pub fn policy(policy: &DeletionPolicy) -> v1::DeletionPolicy {
    v1::DeletionPolicy {
        preset: policy.preset_name().to_owned(),
        grace_s: policy.grace_ms / 1_000,
        restore_window_s: policy.restore_window_ms / 1_000,
        purge_floor_s: policy.purge_floor_ms / 1_000,
        auto_purge_s: policy.auto_purge_ms / 1_000,
        delete_now: policy.delete_now,
        rotate_while_disabled: policy.rotate_while_disabled,
        rotate_while_pending: policy.rotate_while_pending,
        restore_to: match policy.restore_to {
            RestoredKeyState::AskedFrom => v1::RestoreTo::Prior.into(),
            RestoredKeyState::Enabled => v1::RestoreTo::Enabled.into(),
        },
        disable_deactivated: policy.disable_deactivated,
        enable_cooldown_s: policy.enable_cooldown_ms / 1_000,
        restore_cooldown_s: policy.restore_cooldown_ms / 1_000,
        rotate_cooldown_s: policy.rotate_cooldown_ms / 1_000,
        rotation_restarts: policy.rotation_restarts,
        history: if policy.drops_history == Some(true) { "drop" } else { "keep" }.to_owned(),
        lock_grants: policy.locks_grants == Some(true),
    }
}

/// Renders the resources that are registered as protected by a key.
pub(crate) fn registrations(
    state: &State<'_>,
    view: &StateView,
    key: &KeyRecord,
) -> Vec<v1::Registration> {
    let found = if key.registrations == 0 { Vec::new() } else { state.registrations(key.id) };
    found.into_iter().map(|registration| registered(view, registration)).collect()
}

fn registered(view: &StateView, record: RegistrationRecord) -> v1::Registration {
    v1::Registration {
        resource: record.resource,
        description: record.description,
        prevent_deletion: record.prevent_deletion,
        version: record.version,
        registered_at: Some(timestamp(record.registered_at_ms)),
        registered_by: name_of(view, record.registered_by),
    }
}

/// Renders an entry of a key's history.
pub fn history(view: &StateView, record: HistoryRecord) -> v1::HistoryEntry {
    let by_itself = record.principal == PrincipalId::NOBODY;
    let state = |state: Option<KeyState>| state.map_or(v1::KeyState::Unspecified, key_state).into();
    v1::HistoryEntry {
        at: Some(timestamp(record.at_ms)),
        principal: if by_itself { String::new() } else { name_of(view, record.principal) },
        action: record.action,
        refused: record.refused.unwrap_or_default(),
        from: state(record.from),
        to: state(record.to),
        version: record.version,
        request_id: if by_itself { String::new() } else { record.request.to_string() },
        approvals: record.approved_by.iter().flatten().map(|id| approver(view, *id)).collect(),
    }
}

/// Renders import parameters. `log_index` is the index of the entry that created or retrieved them.
pub fn import_params(params: ImportParams, log_index: u64) -> v1::ImportParamsAnswer {
    v1::ImportParamsAnswer {
        id: params.id.to_string(),
        public_key: params.public,
        nonce: params.nonce.to_vec(),
        created_at: Some(timestamp(params.created_at_ms)),
        expires_at: Some(timestamp(params.expires_at_ms)),
        retrievals: params.retrievals.map_or(0, |retrievals| retrievals.most),
        retrievals_left: params.retrievals.map_or(0, |retrievals| retrievals.left),
        log_index,
    }
}
