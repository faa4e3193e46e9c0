//! The settings that keys have in Vault's transit engine: minimum versions, trimming and key derivation.

use super::model::KeyRecord;
use super::operation::Operation;
use crate::machine::outcome::{Refusal, TransitProblem};
use crate::{feature_levels, limits};
use minicbor::{Decode, Encode};
use std::ops::RangeInclusive;

/// The lengths that the generated versions of an HMAC key can have, in bytes, as in Vault.
pub const HMAC_KEY_BYTES: RangeInclusive<u32> = 32..=512;

/// Returns the rotation periods that a transit key can have at a feature level.
pub fn rotation_periods_ms(level: u32) -> RangeInclusive<u64> {
    match level >= feature_levels::TRANSIT_ROTATION {
        true => limits::TRANSIT_ROTATION_MS,
        false => limits::ROTATION_MS,
    }
}

/// A key's transit settings. A minimum version of 0 means that there is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct TransitSettings {
    /// Set if the key was created as a transit key.
    #[n(0)]
    pub features: Option<TransitFeatures>,
    /// Whether the transit front end deletes the key on request.
    #[n(1)]
    pub deletion_allowed: bool,
    /// Whether the transit front end exports the key as a backup.
    #[n(2)]
    pub allow_plaintext_backup: bool,
    /// The oldest version that a caller may select to protect new data.
    #[n(3)]
    pub min_encryption_version: u32,
    /// Older versions can only be exported.
    #[n(4)]
    pub min_decryption_version: u32,
    /// Older versions are trimmed.
    #[n(5)]
    pub min_available_version: u32,
    /// Older versions are erased. The trimmed versions from here on can still be brought back.
    #[n(6)]
    pub erased_below: u32,
    /// When a pending trim was requested that has no date of its own; see [`KeyRecord::pending_trims`].
    #[n(7)]
    pub trimmed_at_ms: Option<u64>,
    /// Set once the cluster has generated a version of an imported key.
    #[n(8)]
    pub has_generated_version: Option<bool>,
}

/// The permanent properties of a transit key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct TransitFeatures {
    /// Whether transit operations derive a key for each context.
    #[n(0)]
    pub derived: bool,
    /// Whether nonces are derived from the plaintext.
    #[n(1)]
    pub convergent: bool,
    /// Whether the cluster may generate versions although the key was imported.
    #[n(2)]
    pub rotatable: bool,
    /// The length of an HMAC key in bytes, as clients see it; otherwise 0.
    #[n(3)]
    pub key_size: u32,
    /// Whether keys are derived by HMAC in counter mode instead of HKDF.
    #[n(4)]
    pub counter_kdf: bool,
}

/// What makes a new key a transit key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NewTransitKey {
    /// Its permanent properties.
    #[n(0)]
    pub features: TransitFeatures,
    /// The number of its first version, which is above 1 if the source had trimmed the key.
    #[n(1)]
    pub first_version: u32,
    /// See [`TransitSettings::allow_plaintext_backup`].
    #[n(2)]
    pub allow_plaintext_backup: bool,
}

/// A change of [`TransitSettings`]. `None` and `false` change nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[allow(missing_docs, reason = "the settings describe them")]
pub struct TransitChange {
    #[n(0)]
    pub deletion_allowed: Option<bool>,
    #[n(1)]
    pub allow_plaintext_backup: bool,
    #[n(2)]
    pub exportable: bool,
    #[n(3)]
    pub min_encryption_version: Option<u32>,
    #[n(4)]
    pub min_decryption_version: Option<u32>,
}

impl NewTransitKey {
    pub(super) fn settings(self) -> TransitSettings {
        let first = if self.first_version > 1 { self.first_version } else { 0 };
        TransitSettings {
            features: Some(self.features),
            allow_plaintext_backup: self.allow_plaintext_backup,
            min_decryption_version: first,
            min_available_version: first,
            erased_below: first,
            ..TransitSettings::default()
        }
    }
}

impl TransitChange {
    /// Returns the settings of `key` after this change, unless its minimum versions would be out of order.
    pub(super) fn applied_to(self, key: &KeyRecord) -> Result<TransitSettings, Refusal> {
        let mut settings = key.transit();
        settings.deletion_allowed = self.deletion_allowed.unwrap_or(settings.deletion_allowed);
        settings.allow_plaintext_backup |= self.allow_plaintext_backup;
        let encryption = self.min_encryption_version.unwrap_or(settings.min_encryption_version);
        let decryption = self.min_decryption_version.unwrap_or(settings.min_decryption_version);
        let problem = if self.exportable && settings.features.is_none() && !key.origin().exportable
        {
            TransitProblem::NoTransitKey
        } else if self.min_encryption_version.max(self.min_decryption_version)
            > Some(key.primary_version)
        {
            TransitProblem::AboveLatest
        } else if encryption > 0 && encryption < decryption {
            TransitProblem::EncryptionBelowDecryption
        } else if decryption.max(1) < settings.min_available_version {
            TransitProblem::Trimmed
        } else {
            return Ok(TransitSettings {
                min_encryption_version: encryption,
                min_decryption_version: decryption,
                ..settings
            });
        };
        Err(Refusal::Transit(problem))
    }

    /// Describes the change for approvers. Audit records contain these words, so they must not change.
    pub(crate) fn describe(&self) -> Vec<String> {
        let Self {
            deletion_allowed,
            allow_plaintext_backup,
            exportable,
            min_encryption_version,
            min_decryption_version,
        } = *self;

        let deletion = |allowed| {
            if allowed {
                "allow deletion through transit"
            } else {
                "forbid deletion through transit"
            }
        };
        [
            exportable.then(|| "make it exportable, permanently".to_owned()),
            allow_plaintext_backup.then(|| "allow plaintext backups".to_owned()),
            deletion_allowed.map(|allowed| deletion(allowed).to_owned()),
            min_encryption_version.map(|version| format!("minimum encryption version {version}")),
            min_decryption_version.map(|version| format!("minimum decryption version {version}")),
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}

impl KeyRecord {
    /// Returns the key's transit settings, or the defaults.
    pub fn transit(&self) -> TransitSettings {
        self.transit.unwrap_or_default()
    }

    /// Whether the cluster can generate new versions of the key.
    pub fn generates_versions(&self) -> bool {
        !self.origin().imported || self.transit().features.is_some_and(|it| it.rotatable)
    }

    /// Whether the key supports `operation` because it is a transit key, whatever its kind.
    pub(super) fn supports_as_transit_key(&self, operation: Operation) -> bool {
        use Operation::{Decrypt, Encrypt, GenerateDataKey, Mac, Rewrap, Verify};
        self.transit().features.is_some()
            && match operation {
                Mac | Verify => true,
                Encrypt | Decrypt | Rewrap | GenerateDataKey => self.algorithm.rsa_bits().is_some(),
                _ => false,
            }
    }

    /// Refuses a version that is too old for `operation`.
    pub fn check_min_version(&self, operation: Operation, version: u32) -> Result<(), Refusal> {
        let settings = self.transit();
        let minimum = match operation {
            Operation::ExportKey => settings.min_available_version,
            Operation::Encrypt | Operation::GenerateDataKey | Operation::Sign | Operation::Mac => {
                settings.min_encryption_version.max(settings.min_decryption_version)
            }
            _ => settings.min_decryption_version,
        };
        if version < minimum { Err(Refusal::VersionTooOld { version, minimum }) } else { Ok(()) }
    }
}
