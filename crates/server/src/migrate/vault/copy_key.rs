//! Copies one key: creates it or adds its missing versions, verifies it, and then applies its settings.

use super::source::{Source, SourceError};
use super::{unavailable, verify};
use conclave_client::{Client, Error, Reason};
use conclave_core::limits::{MAX_VERSIONS_PER_KEY, VERSIONS_PER_KEY};
use conclave_crypto::transit::encoding::material_of_text;
use conclave_formats::KeyKind;
use conclave_formats::values::duration;
use conclave_proto::v1;
use conclave_transit::portable::{self, PortableKey, PortableVersion};
use data_encoding::BASE64;
use serde::Deserialize;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use tonic::Code;
use zeroize::Zeroizing;

pub(super) struct KeyCopier<'a> {
    pub(super) source: &'a Source,
    pub(super) client: &'a Client,
    pub(super) lock_export: bool,
    pub(super) dry_run: bool,
    /// The version limit that a new copy gets, which is low until all nodes are upgraded.
    pub(super) new_version_limit: u32,
}

pub(super) struct CopiedKey {
    pub(super) outcome: CopyOutcome,
    /// Whether the copy is locked against export.
    pub(super) is_locked: bool,
    /// Notes for the user.
    pub(super) notes: Vec<String>,
}

pub(super) enum CopyOutcome {
    Copied,
    /// The key was there, and has got versions or settings.
    Updated,
    Unchanged,
}

pub(super) enum CopyError {
    /// This key cannot be copied, for this reason.
    Key(String),
    /// No further key can be copied.
    Fatal(Box<Error>),
}

impl From<Error> for CopyError {
    fn from(error: Error) -> Self {
        match error.code {
            Code::Unavailable | Code::Unauthenticated | Code::DeadlineExceeded => {
                Self::Fatal(Box::new(error))
            }
            _ => Self::Key(format!("{}; {}", error.message, error.next)),
        }
    }
}

/// What Vault says about a key.
#[derive(Default, Deserialize)]
#[serde(default)]
#[allow(clippy::struct_excessive_bools, reason = "the format is Vault's")]
struct Description {
    #[serde(rename = "type")]
    kind: String,
    key_size: u32,
    derived: bool,
    kdf: String,
    convergent_encryption: bool,
    convergent_encryption_version: i32,
    exportable: bool,
    allow_plaintext_backup: bool,
    deletion_allowed: bool,
    imported_key: bool,
    imported_key_allow_rotation: bool,
    soft_deleted: bool,
    auto_rotate_period: u64,
    latest_version: u32,
    min_available_version: u32,
    min_decryption_version: u32,
    min_encryption_version: u32,
}

#[derive(Deserialize)]
struct Export {
    keys: BTreeMap<u32, String>,
}

impl Description {
    /// The versions that the source exports.
    fn versions(&self) -> RangeInclusive<u32> {
        self.min_decryption_version.max(1)..=self.latest_version
    }

    fn portable(&self, name: &str) -> Result<PortableKey, String> {
        let algorithm = portable::algorithm_of(&self.kind, self.key_size).map_err(|_| {
            format!(
                "Conclave has no key type {}; rewrap its data under a new key",
                self.kind.escape_debug()
            )
        })?;
        if self.soft_deleted {
            return Err("it is soft-deleted; restore it in the source first".to_owned());
        }
        if self.convergent_encryption && matches!(self.convergent_encryption_version, 1 | 2) {
            return Err(
                "it uses the convergent encryption of Vault before 0.11; rewrap its data under a new key"
                    .to_owned(),
            );
        }
        if !self.exportable {
            return Err("it is not exportable; set exportable=true in its configuration, which is permanent".to_owned());
        }
        if self.versions().count() > MAX_VERSIONS_PER_KEY as usize {
            return Err(format!(
                "it has more than {MAX_VERSIONS_PER_KEY} usable versions; rewrap its data and raise min_decryption_version"
            ));
        }
        Ok(PortableKey {
            name: name.to_owned(),
            algorithm,
            features: v1::TransitFeatures {
                derived: self.derived,
                convergent: self.convergent_encryption && algorithm.is_cipher(),
                rotatable: !self.imported_key || self.imported_key_allow_rotation,
                key_size: self.key_size,
                counter_kdf: self.derived && self.kdf == portable::COUNTER_KDF,
            },
            config: v1::TransitChange {
                deletion_allowed: Some(self.deletion_allowed),
                allow_plaintext_backup: self.allow_plaintext_backup,
                exportable: true,
                min_encryption_version: Some(self.min_encryption_version),
                min_decryption_version: Some(self.min_decryption_version),
            },
            is_imported: self.imported_key,
            rotate_every_s: portable::supported_period_s(self.auto_rotate_period),
        })
    }

    fn notes(&self, key: &PortableKey, outcome: &CopyOutcome) -> Vec<String> {
        let (first, mut notes) = (*self.versions().start(), Vec::new());
        if matches!(outcome, CopyOutcome::Updated) {
            notes.push(
                "the copy takes the source's newer versions and its present settings".to_owned(),
            );
        }
        if key.rotate_every_s > 0 {
            let period = duration::format(key.rotate_every_s);
            notes.push(format!("the copy rotates every {period}; turn rotation off in the source, or the two will differ"));
        }
        if first > self.min_available_version.max(1) {
            notes.push(format!("versions below {first} exist only in the source, because min_decryption_version forbids their export"));
        }
        notes
    }
}

/// Returns whether `json` describes a key that can be copied.
pub(crate) fn is_portable(json: &[u8]) -> bool {
    let Ok(described) = serde_json::from_slice::<Description>(json) else { return false };
    described.portable("key").map(|key| described.notes(&key, &CopyOutcome::Updated)).is_ok()
}

impl KeyCopier<'_> {
    pub(super) async fn copy(&self, name: &str) -> Result<CopiedKey, CopyError> {
        let alias = portable::alias_of(name).map_err(CopyError::Key)?;
        let described: Description = self
            .source
            .get(&format!("keys/{name}"))
            .await
            .map_err(|it| self.of_source("read it", it))?;
        let (mut key, versions) =
            (described.portable(name).map_err(CopyError::Key)?, described.versions());
        let present = match self.client.get_key(&alias).await {
            Err(error) if error.reason == Reason::NotFound => None,
            answer => answer?.key,
        };
        let was_locked = present.as_ref().is_some_and(|it| it.export_locked);
        let is_locked = was_locked || self.lock_export;
        if is_locked {
            key.forbid_export();
        }
        let (next, outcome) = match &present {
            None => (*versions.start(), CopyOutcome::Copied),
            Some(present) => {
                check_extends(present, &key, &versions)?;
                let is_complete = present.primary_version >= *versions.end()
                    && key.policy_request(present).is_none()
                    && was_locked == is_locked;
                (
                    present.primary_version + 1,
                    if is_complete { CopyOutcome::Unchanged } else { CopyOutcome::Updated },
                )
            }
        };
        let mut notes = described.notes(&key, &outcome);
        notes.extend(self.check_room(present.as_ref(), next..=*versions.end())?);
        let copied = CopiedKey { outcome, is_locked, notes };
        if self.dry_run {
            return Ok(copied);
        }
        // A key of the same name must be the same key, before anything is added to it.
        if let Some(present) = &present {
            verify::versions(
                self,
                &key,
                present,
                *versions.start()..=present.primary_version.min(*versions.end()),
            )
            .await?;
        }
        let mut target = present;
        if next <= *versions.end() {
            for version in self.export(&key, next..=*versions.end()).await? {
                let request = match &target {
                    None => key.import_request(alias.clone(), version.version),
                    Some(target) => v1::ImportKeyRequest {
                        into: target.id.clone(),
                        version: version.version,
                        ..Default::default()
                    },
                };
                target = self.client.import_key(version.added_to(request)).await?.key;
            }
        }
        let target = target
            .ok_or_else(|| CopyError::Key("the source reports no version of it".to_owned()))?;
        if next <= *versions.end() {
            verify::versions(self, &key, &target, next..=*versions.end()).await.map_err(
                |error| match error {
                    CopyError::Key(reason) => CopyError::Key(format!(
                        "it was copied, but neither verified nor configured: {reason}"
                    )),
                    fatal @ CopyError::Fatal(_) => fatal,
                },
            )?;
        }
        if is_locked && !was_locked {
            let lock = v1::KeyRequest { key: target.id.clone(), ..Default::default() };
            self.client.lock_key_export(lock).await?;
        }
        // Last, because a minimum version would prevent the verification of older ones.
        if let Some(policy) = key.policy_request(&target) {
            self.client.set_key_policy(policy).await?;
        }
        Ok(copied)
    }

    /// Checks that the copy can take the versions `added`. Returns a note if it then has no room for another.
    fn check_room(
        &self,
        present: Option<&v1::Key>,
        added: RangeInclusive<u32>,
    ) -> Result<Option<String>, CopyError> {
        let (count, limit) = match present {
            None => (0, self.new_version_limit),
            // A node of an earlier release reports neither number.
            Some(key) if key.max_versions == 0 => (key.versions.len(), VERSIONS_PER_KEY),
            Some(key) => (key.versions.len(), key.max_versions),
        };
        let count = count + added.count();
        let advice = if self.new_version_limit < MAX_VERSIONS_PER_KEY {
            "upgrade all nodes, which raises the limit"
        } else if limit < MAX_VERSIONS_PER_KEY {
            "raise the limit with conclave key policy --max-versions"
        } else {
            "trim old versions of the copy"
        };
        match count.cmp(&(limit as usize)) {
            Ordering::Less => Ok(None),
            Ordering::Equal => Ok(Some(format!(
                "the copy has reached its limit of {limit} versions, and cannot be rotated; {advice}"
            ))),
            Ordering::Greater => Err(CopyError::Key(format!(
                "its copy would have {count} versions, but the limit is {limit}; {advice}, and run again"
            ))),
        }
    }

    async fn export(
        &self,
        key: &PortableKey,
        versions: RangeInclusive<u32>,
    ) -> Result<Vec<PortableVersion>, CopyError> {
        let part = async |part: &str| {
            let export: Result<Export, _> =
                self.source.get(&format!("export/{part}/{}", key.name)).await;
            export.map(|it| it.keys).map_err(|error| self.of_source("export it", error))
        };
        let (materials, mac_keys) = match key.algorithm.spec().kind {
            KeyKind::Mac => (part("hmac-key").await?, BTreeMap::new()),
            KeyKind::Aead => (part("encryption-key").await?, part("hmac-key").await?),
            _ => (part("signing-key").await?, part("hmac-key").await?),
        };
        let secrets = |version: u32| {
            let material = material_of_text(key.algorithm, materials.get(&version)?)
                .filter(|it| !it.is_empty())?;
            let mac_key =
                BASE64.decode(mac_keys.get(&version).map_or("", String::as_str).as_bytes()).ok()?;
            Some(PortableVersion { version, material, mac_key: Zeroizing::new(mac_key) })
        };
        let lacking = |version| {
            CopyError::Key(format!("the source exports no private key for version {version}"))
        };
        versions.map(|version| secrets(version).ok_or_else(|| lacking(version))).collect()
    }

    pub(super) fn of_source(&self, action: &str, error: SourceError) -> CopyError {
        match error {
            SourceError::Refused(status, message) => {
                CopyError::Key(format!("the source refuses to {action}: {status}: {message}"))
            }
            SourceError::Unavailable(problem) => {
                CopyError::Fatal(Box::new(unavailable(self.source, &problem)))
            }
        }
    }
}

/// Checks that `present` can be an earlier copy of `key`.
fn check_extends(
    present: &v1::Key,
    key: &PortableKey,
    versions: &RangeInclusive<u32>,
) -> Result<(), CopyError> {
    let features = present.transit.and_then(|it| it.features);
    let is_alike = features.is_some_and(|it| {
        v1::TransitFeatures { rotatable: key.features.rotatable, ..it } == key.features
    });
    let problem = if !is_alike || present.algorithm != key.algorithm.name() {
        verify::ANOTHER_KEY.to_owned()
    } else if present.primary_version < *versions.start() {
        format!(
            "its copy ends at version {}, which the source no longer exports; lower min_decryption_version there",
            present.primary_version
        )
    } else if let Some(oldest) =
        present.versions.first().filter(|it| it.version > *versions.start())
    {
        format!(
            "its copy starts at version {}, and older ones cannot be added; to get them, remove the copy's alias and run again",
            oldest.version
        )
    } else {
        return Ok(());
    };
    Err(CopyError::Key(problem))
}
