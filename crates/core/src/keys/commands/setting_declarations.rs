//! What audit records say about the settings inside the commands on keys.
//!
//! A parameter `level` is the feature level from which the enclosing command has recorded the setting.

use super::{
    AliasRelease, KeyOptions, KeyPairPart, ObjectChange, RotationChange, UsageLimitChange,
};
use crate::approvals::policy::PolicyExtras;
use crate::feature_levels::SETTINGS_AUDITED;
use crate::keys::lifecycle::{DeletionPolicyChange, RestoredKeyState};
use crate::keys::material_expiry::ImportTerms;
use crate::keys::model::ImportExportFlags;
use crate::keys::object::attributes::Attribute;
use crate::keys::object::dates::ObjectDates;
use crate::keys::object::replacement::Replacement;
use crate::keys::object::{CipherUses, NewObject, Revocation};
use crate::keys::transit::{NewTransitKey, TransitFeatures};
use crate::keys::wrapped_import::WrappedImport;
use crate::machine::declaration::{Declaration, decide};

impl DeletionPolicyChange {
    /// Declares each setting that changes, under its name in the API.
    pub(crate) fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                preset: record.since(
                    SETTINGS_AUDITED,
                    "preset",
                    &preset.map(|preset| preset.name())
                ),
                grace_ms: record.seconds(SETTINGS_AUDITED, "grace_s", *grace_ms),
                restore_window_ms: record.seconds(
                    SETTINGS_AUDITED,
                    "restore_window_s",
                    *restore_window_ms
                ),
                purge_floor_ms: record.seconds(SETTINGS_AUDITED, "purge_floor_s", *purge_floor_ms),
                auto_purge_ms: record.seconds(SETTINGS_AUDITED, "auto_purge_s", *auto_purge_ms),
                enable_cooldown_ms: record.seconds(
                    SETTINGS_AUDITED,
                    "enable_cooldown_s",
                    *enable_cooldown_ms
                ),
                restore_cooldown_ms: record.seconds(
                    SETTINGS_AUDITED,
                    "restore_cooldown_s",
                    *restore_cooldown_ms
                ),
                rotate_cooldown_ms: record.seconds(
                    SETTINGS_AUDITED,
                    "rotate_cooldown_s",
                    *rotate_cooldown_ms
                ),
                delete_now: record.since(SETTINGS_AUDITED, "delete_now", delete_now),
                rotate_while_disabled: record.since(
                    SETTINGS_AUDITED,
                    "rotate_while_disabled",
                    rotate_while_disabled
                ),
                rotate_while_pending: record.since(
                    SETTINGS_AUDITED,
                    "rotate_while_pending",
                    rotate_while_pending
                ),
                disable_deactivated: record.since(
                    SETTINGS_AUDITED,
                    "disable_deactivated",
                    disable_deactivated
                ),
                rotation_restarts: record.since(
                    SETTINGS_AUDITED,
                    "rotation_restarts",
                    rotation_restarts
                ),
                restore_to: {
                    let state = restore_to.map(|state| match state {
                        RestoredKeyState::AskedFrom => "prior",
                        RestoredKeyState::Enabled => "enabled",
                    });
                    record.since(SETTINGS_AUDITED, "restore_to", &state);
                },
                drops_history: {
                    let history = drops_history.map(|drops| if drops { "drop" } else { "keep" });
                    record.since(SETTINGS_AUDITED, "history", &history);
                },
                locks_grants: record.since(SETTINGS_AUDITED, "lock_grants", locks_grants)
            } = self
        );
    }
}

impl PolicyExtras {
    pub(crate) fn declare(&self, record: &mut Declaration, level: u32) {
        decide!(
            Self {
                dual_delete: record.since(level, "dual_delete", dual_delete),
                annotations: record.erasable("annotations", !annotations.is_empty())
            } = self
        );
    }
}

impl ImportExportFlags {
    pub(super) fn declare(self, record: &mut Declaration) {
        decide!(
            Self {
                imported: record.flag("imported", *imported),
                exportable: record.since(
                    SETTINGS_AUDITED,
                    "exportable",
                    &exportable.then_some(true)
                )
            } = &self
        );
    }
}

impl KeyOptions {
    pub(super) fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                more_aliases: record.erasable("more_aliases", !more_aliases.is_empty()),
                no_default_rotation: record.flag("no_default_rotation", *no_default_rotation),
                extras: extras.declare(record, SETTINGS_AUDITED),
                transit: if let Some(transit) = transit {
                    transit.declare(record);
                },
                awaits_import: record.fact("awaits_import", awaits_import),
                wrapped_import: if let Some(wrapped_import) = wrapped_import {
                    wrapped_import.declare(record);
                },
                in_home_ring: record.fact("in_home_ring", in_home_ring),
                has_ring_algorithm: record
                    .exempt(has_ring_algorithm, "the record has the algorithm"),
                access_policy: if let Some(access_policy) = access_policy {
                    access_policy.declare(record, SETTINGS_AUDITED);
                },
                max_versions: record.since(SETTINGS_AUDITED, "max_versions", max_versions),
                public_only: record.since(
                    SETTINGS_AUDITED,
                    "key_part",
                    &public_only.map(|_| "public")
                ),
                object: if let Some(object) = object {
                    object.declare(record);
                }
            } = self
        );
    }
}

impl NewTransitKey {
    fn declare(self, record: &mut Declaration) {
        decide!(
            Self {
                features: features.declare(record),
                first_version: record.fact("first_version", first_version),
                allow_plaintext_backup: record.since(
                    SETTINGS_AUDITED,
                    "allow_plaintext_backup",
                    &allow_plaintext_backup.then_some(true)
                )
            } = &self
        );
    }
}

impl TransitFeatures {
    fn declare(self, record: &mut Declaration) {
        decide!(
            Self {
                derived: record.flag("derived", *derived),
                convergent: record.flag("convergent", *convergent),
                rotatable: record.flag("rotatable", *rotatable),
                key_size: record.fact("key_size", &(*key_size > 0).then_some(key_size)),
                counter_kdf: record.flag("counter_kdf", *counter_kdf)
            } = &self
        );
    }
}

impl NewObject {
    fn declare(&self, record: &mut Declaration) {
        record.since(SETTINGS_AUDITED, "object", &true);
        decide!(
            Self {
                attributes: record.erasable("attributes", !attributes.is_empty()),
                ciphers: ciphers.declare(record),
                dates: if let Some(dates) = dates {
                    dates.declare(record);
                },
                completes: if let Some(completion) = completes {
                    completion.declare(record);
                },
                replaces: if let Some(Replacement { key, offset_ms }) = replaces {
                    record.fact("replaces", key);
                    record.fact("offset_ms", offset_ms);
                },
                provenance: if let Some(provenance) = provenance {
                    provenance.declare(record);
                },
                active_from_ms: record.fact("active_from_ms", active_from_ms)
            } = self
        );
    }
}

impl ObjectDates {
    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                process_from_ms: record.fact("process_from_ms", process_from_ms),
                protect_until_ms: record.fact("protect_until_ms", protect_until_ms),
                active_until_ms: record.fact("active_until_ms", active_until_ms)
            } = self
        );
    }
}

impl CipherUses {
    fn declare(self, record: &mut Declaration) {
        decide!(
            Self {
                encrypts: record.flag("encrypts", *encrypts),
                decrypts: record.flag("decrypts", *decrypts)
            } = &self
        );
    }
}

impl WrappedImport {
    pub(super) fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                expires_at_ms: record.fact(crate::audit::key_facts::WRAPPED_UNTIL, expires_at_ms),
                material: record.secret(material),
                temporary_key: record.secret_if(temporary_key.is_some())
            } = self
        );
    }
}

impl ImportTerms {
    pub(super) fn declare(self, record: &mut Declaration, level: u32, version: u32) {
        decide!(
            Self {
                expires_at_ms: match expires_at_ms {
                    Some(at_ms) => record.since(level, "expires_at_ms", at_ms),
                    None => record.fact("expires_at_ms", &"never"),
                },
                is_renewal: record.since(level, "renews_version", &is_renewal.then_some(version))
            } = &self
        );
    }
}

impl UsageLimitChange {
    pub(super) fn declare(self, record: &mut Declaration) {
        decide!(
            Self {
                uses: record.since(SETTINGS_AUDITED, "max_uses", uses),
                rotates: {
                    let at_limit = if *rotates { "rotate" } else { "refuse" };
                    match uses {
                        0 => record.fact("at_limit", &at_limit),
                        _ => record.since(SETTINGS_AUDITED, "at_limit", &at_limit),
                    }
                }
            } = &self
        );
    }
}

impl RotationChange {
    pub(super) fn declare(self, record: &mut Declaration) {
        let every_ms = match self {
            Self::Every(every_ms) => every_ms,
            Self::Off => 0,
        };
        record.seconds(SETTINGS_AUDITED, "rotate_every_s", Some(every_ms));
    }
}

impl KeyPairPart {
    pub(super) fn declare(&self, record: &mut Declaration, level: u32) {
        match self {
            Self::Public(hash) => {
                record.since(level, "key_part", &"public");
                record.since(level, "public_key_sha256", hash);
            }
            Self::Private => record.since(level, "key_part", &"private"),
        }
    }
}

impl AliasRelease {
    pub(super) fn declare(&self, record: &mut Declaration, level: u32) {
        match self {
            Self::Free => record.flag("frees_aliases", true),
            Self::MoveTo(key) => record.since(level, "moved_to", key),
        }
    }
}

impl ObjectChange {
    pub(super) fn declare(&self, record: &mut Declaration) {
        match self {
            Self::AddAttribute(attribute) => {
                record.fact("change", &"add");
                attribute.declare(record);
            }
            Self::ModifyAttribute(attribute) => {
                record.fact("change", &"modify");
                attribute.declare(record);
            }
            Self::DeleteAttribute(name, index) => {
                record.fact("change", &"remove");
                record.erasable("attribute", !name.is_empty());
                record.fact("attribute_index", index);
            }
            Self::RemoveName(_, index) => {
                record.fact("change", &"remove_name");
                record.erasable("attribute", true);
                record.fact("attribute_index", index);
            }
            Self::MoveName { name: _, from } => {
                record.fact("change", &"move");
                record.erasable("attribute", true);
                record.fact("name_from", from);
            }
            Self::Activate(at_ms) => record.fact("active_from_ms", at_ms),
            Self::Revoke(Revocation { code, compromised_at_ms }, message) => {
                record.since(1, "revocation_code", code);
                record.since(1, "compromised", &compromised_at_ms.is_some());
                record.fact("compromised_at_ms", compromised_at_ms);
                record.erasable("message", !message.is_empty());
            }
            Self::SetDate(kind, at_ms) => {
                let mut dates = ObjectDates::default();
                *dates.date_mut(*kind) = Some(*at_ms);
                dates.declare(record);
            }
            Self::ReinstateWithoutDates => record.flag("removes_dates", true),
            // These have actions of their own.
            Self::Reinstate | Self::Hide => {}
        }
    }
}

impl Attribute {
    /// A purge erases the whole attribute, with its name and type.
    fn declare(&self, record: &mut Declaration) {
        record.erasable("attribute", true);
        record.fact("attribute_index", &self.index);
    }
}
