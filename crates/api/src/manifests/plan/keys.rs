//! Plans keys. New material never gets the name or the ID of an earlier key.

use super::names::alive;
use super::{Described, Planner, Stop, changed, items, mistake};
use crate::keys::parse_deletion_policy::{millis, policy_change};
use crate::keys::{parse_options, parse_settings};
use crate::manifests::export;
use conclave_core::approvals::manifest::marks;
use conclave_core::ids::KeyId;
use conclave_core::instances::model::InstanceRecord;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::model::{ImportExportFlags, KeyRecord};
use conclave_core::machine::command::{
    Algorithm, Command, ConfigureKey, CreateKey, KeyOptions, NewExpiry, Scope, SetAlias,
    UsageLimitChange,
};
use conclave_core::ports::platform::key_uuid;
use conclave_formats::{Reason, names};
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::request::validate;
use std::collections::BTreeMap;

const NEVER_AGAIN: &str = "restore the key, or remove it from the manifest; for new material, choose another name or run: conclave key create";

impl Planner<'_> {
    pub(super) fn key(&mut self, entry: &v1::ManifestKey) -> Result<(), Stop> {
        let (instance, name) = self.within(&entry.name)?;
        self.reach.read_keys(instance.id)?;
        let aliases = [name]
            .into_iter()
            .filter(|it| !it.is_empty())
            .chain(entry.aliases.iter().map(String::as_str));
        let aliases: Vec<_> = aliases.collect();

        let key = match self.existing_key(entry, &instance, &aliases)? {
            Some(key) => key,
            None => self.create_key(entry, &instance, &aliases)?,
        };
        self.describe(Described::Place(Scope::Key(key.id)))?;
        if key.state == KeyState::Disabled {
            self.notes.push(format!("the key {} is disabled, and stays so", entry.name));
        }

        for alias in key.aliases.iter().filter(|own| !aliases.contains(&own.as_str())) {
            self.notes.push(format!(
                "the alias {alias} of the key {} is not in the manifest, and stays",
                entry.name
            ));
        }
        for alias in aliases.iter().filter(|alias| !key.aliases.iter().any(|own| own == *alias)) {
            self.check_unused(&instance, alias)?;
            let alias = validate::some_alias(alias)?;
            self.push(Command::SetAlias(SetAlias {
                key: key.id,
                alias,
                present: true,
                release: None,
            }))?;
        }
        self.settings(entry, &instance, &key)?
            .parts()
            .into_iter()
            .try_for_each(|part| self.push(part))
    }

    fn check_unused(&self, instance: &InstanceRecord, alias: &str) -> Result<(), ApiError> {
        let state = self.state();
        if state.alias(instance.id, alias).is_some()
            || marks::of_key_name(&state, &instance.name, alias).is_none()
        {
            return Ok(());
        }
        let message = format!(
            "the name {}/{alias} belonged to a key that was deleted or renamed",
            instance.name
        );
        Err(ApiError::new(Reason::KeyState, message, NEVER_AGAIN))
    }

    fn existing_key(
        &self,
        entry: &v1::ManifestKey,
        instance: &InstanceRecord,
        aliases: &[&str],
    ) -> Result<Option<KeyRecord>, ApiError> {
        let state = self.state();
        let id = match entry.id.as_str() {
            "" => aliases.iter().find_map(|alias| state.alias(instance.id, alias)),
            id => Some(KeyId(id.parse().map_err(|_| ApiError::field("id", "expected a UUID"))?)),
        };
        let Some(id) = id else { return Ok(None) };

        let key = state.key(id).filter(|key| key.instance == instance.id).ok_or_else(|| {
            ApiError::new(
                Reason::NotFound,
                format!("the instance {} has no key with the ID {id}", instance.name),
                NEVER_AGAIN,
            )
        })?;
        alive(key, &entry.name).map(Some)
    }

    fn create_key(
        &mut self,
        entry: &v1::ManifestKey,
        instance: &InstanceRecord,
        aliases: &[&str],
    ) -> Result<KeyRecord, Stop> {
        let Some((alias, more_aliases)) = aliases.split_first() else {
            return Err(mistake("the key has neither a name nor an ID", "give it a name").into());
        };
        aliases.iter().try_for_each(|alias| self.check_unused(instance, alias))?;

        let ring = if entry.ring.is_empty() {
            conclave_core::instances::model::DEFAULT
        } else {
            &entry.ring
        };
        let (_, ring) = self.find_ring(&format!("{}/{ring}", instance.name))?;
        let defaults =
            self.state().ring(instance.id, ring).and_then(|it| it.defaults).unwrap_or_default();
        let algorithm = if entry.algorithm.is_empty() {
            defaults.new_algorithm()
        } else {
            validate::algorithm(&entry.algorithm)?
        };
        if entry.imported || algorithm == Algorithm::Secret {
            let message =
                format!("the key {} does not exist, and a manifest holds no material", entry.name);
            return Err(ApiError::new(Reason::NotFound, message, "import the key first").into());
        }

        let options = KeyOptions {
            more_aliases: more_aliases
                .iter()
                .map(|it| validate::some_alias(it))
                .collect::<Result<_, _>>()?,
            no_default_rotation: entry.rotate_every_s == Some(0),
            max_versions: entry.max_versions.map(parse_options::version_limit).transpose()?,
            ..Default::default()
        };
        let key = KeyId(key_uuid(&*self.node.ctx.clock, &*self.node.entropy));
        self.push(Command::CreateKey(CreateKey {
            key,
            instance: instance.id,
            ring,
            alias: Some(validate::some_alias(alias)?),
            algorithm,
            description: description(entry.description.clone())?.unwrap_or_default(),
            labels: validate::labels("labels", labels(entry)?)?,
            expires_at_ms: validate::time("expires_at", entry.expires_at)?
                .filter(|at_ms| *at_ms > 0),
            rotate_every_ms: entry
                .rotate_every_s
                .filter(|it| *it > 0)
                .map(|it| millis("rotate_every_s", it))
                .transpose()?,
            material: self.blank_secret(),
            origin: entry
                .exportable
                .filter(|is| *is)
                .map(|exportable| ImportExportFlags { imported: false, exportable }),
            options: (options != KeyOptions::default()).then(|| Box::new(options)),
        }))?;
        Ok(self.find_key(&key.to_string())?)
    }

    /// Returns the settings in which `entry` differs from `key`.
    fn settings(
        &self,
        entry: &v1::ManifestKey,
        instance: &InstanceRecord,
        key: &KeyRecord,
    ) -> Result<ConfigureKey, ApiError> {
        if !entry.algorithm.is_empty() && validate::algorithm(&entry.algorithm)? != key.algorithm {
            let message = format!(
                "the key {} has the algorithm {}, which cannot change",
                entry.name, key.algorithm
            );
            return Err(mistake(message, "correct the algorithm, or choose another name"));
        }
        if entry.exportable == Some(true) && !export::is_exportable(key) {
            let message = format!("the key {} is not exportable, and cannot become so", entry.name);
            return Err(mistake(message, "set exportable to false, or choose another name"));
        }

        let present = export::key(&self.state(), instance, key, 0);
        let rotate_every_s = changed(entry.rotate_every_s, present.rotate_every_s.unwrap_or(0));
        let max_cache_age_s = changed(entry.max_cache_age_s, present.max_cache_age_s.unwrap_or(0));
        let message_format = changed(entry.message_format, present.message_format.unwrap_or(1));
        let public_jwks = changed(entry.public_jwks, present.public_jwks.unwrap_or(false));
        // A key that becomes public would otherwise get a default in place of the written value.
        let publish_ahead_s = changed(entry.publish_ahead_s, present.publish_ahead_s.unwrap_or(0))
            .or(public_jwks.and(entry.publish_ahead_s));
        let expires_at_ms = changed(
            validate::time("expires_at", entry.expires_at)?,
            key.expires_at_ms.unwrap_or(0),
        );
        let windows = policy_change(entry.windows.as_ref())?;
        let ring = changed(Some(&entry.ring).filter(|it| !it.is_empty()), &present.ring);
        let jwt_algorithm = parse_settings::jwt_algorithm(&entry.jwt_algorithm, key.algorithm)?;

        let (mut set_labels, wanted) = (BTreeMap::new(), labels(entry)?);
        set_labels.extend(
            wanted.clone().into_iter().filter(|(name, value)| key.labels.get(name) != Some(value)),
        );
        let omitted =
            key.labels.keys().filter(|name| entry.labels.is_some() && !wanted.contains_key(*name));

        Ok(ConfigureKey {
            max_versions: changed(entry.max_versions, key.version_limit())
                .map(parse_options::version_limit)
                .transpose()?,
            rotation: rotate_every_s.map(parse_settings::rotation).transpose()?,
            windows: Box::new(if windows.of(&key.policy) == key.policy {
                Default::default()
            } else {
                windows
            }),
            usage_limit: usage_limit(entry, key),
            expiry: expires_at_ms
                .map(|at_ms| if at_ms == 0 { NewExpiry::Never } else { NewExpiry::At(at_ms) }),
            max_cache_age_s: max_cache_age_s.map(parse_settings::cache_age_s).transpose()?,
            message_format: message_format.map(parse_settings::message_format).transpose()?,
            publish_ahead_ms: publish_ahead_s.map(parse_settings::publish_ahead_ms).transpose()?,
            public_jwks,
            jwt_algorithm: changed(jwt_algorithm, present.jwt_algorithm),
            lock_export: entry.exportable == Some(false) && export::is_exportable(key),
            description: description(changed(entry.description.clone(), key.description.clone()))?,
            set_labels: validate::labels("labels", set_labels)?,
            remove_labels: omitted.cloned().collect(),
            ring: ring
                .map(|name| self.find_ring(&format!("{}/{name}", instance.name)))
                .transpose()?
                .map(|(_, id)| id),
            ..ConfigureKey::unchanged(key.id)
        })
    }
}

fn usage_limit(entry: &v1::ManifestKey, key: &KeyRecord) -> Option<UsageLimitChange> {
    let present = key.usage_limit.map(|it| (it.uses, it.rotates));
    let uses = entry.max_uses.or(present.map(|it| it.0)).unwrap_or(0);
    let rotates = entry.rotates_at_limit.or(present.map(|it| it.1)).unwrap_or(true);

    // The algorithm may have a lower limit of its own.
    let change = UsageLimitChange { uses, rotates };
    (change.limit_of(key, 0).map(|it| (it.uses, it.rotates)) != present).then_some(change)
}

fn description(text: Option<String>) -> Result<Option<String>, ApiError> {
    let checked = text.as_deref().map_or(Ok(()), names::key_description);
    checked.map(|()| text).map_err(|error| ApiError::field("description", error))
}

fn labels(entry: &v1::ManifestKey) -> Result<BTreeMap<String, String>, ApiError> {
    let pair = |label: &String| {
        label.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()))
    };
    items(&entry.labels)
        .iter()
        .map(pair)
        .collect::<Option<_>>()
        .ok_or_else(|| ApiError::field("labels", "expected NAME=VALUE"))
}
