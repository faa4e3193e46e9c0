//! Descriptions of the commands for keys and their import parameters.

use super::CommandDescriber;
use super::format_values::{self, counted, duration, list, quoted};
use crate::codec::hex;
use crate::keys::model::ImportExportFlags;
use crate::machine::command::*;

impl CommandDescriber<'_> {
    pub(super) fn create_key(&self, command: &CreateKey) -> String {
        let CreateKey {
            key,
            instance,
            ring,
            alias,
            algorithm,
            description,
            labels,
            expires_at_ms,
            rotate_every_ms,
            material: _,
            origin,
            options,
        } = command;
        let ImportExportFlags { imported, exportable } = origin.unwrap_or_default();
        let mut details = vec![format!("algorithm {}", algorithm.name())];
        details.extend(alias.iter().map(|alias| format!("alias {alias}")));
        details.extend(imported.then(|| "imported material".to_owned()));
        details.extend(exportable.then(|| "exportable".to_owned()));
        details.extend(expires_at_ms.map(|at| format!("expires {}", self.0.time(at))));
        details
            .extend(rotate_every_ms.map(|ms| format_values::rotation(RotationChange::Every(ms))));
        if !description.is_empty() {
            details.push(format!("description {}", quoted(description)));
        }
        details
            .extend(labels.iter().map(|(name, value)| format!("label {name}={}", quoted(value))));
        if let Some(KeyOptions {
            more_aliases,
            no_default_rotation,
            extras,
            transit,
            awaits_import,
            public_only,
            access_policy,
            max_versions,
            wrapped_import: _,
            in_home_ring: _,
            object,
        }) = options.as_deref()
        {
            details.extend(more_aliases.iter().map(|alias| format!("alias {alias}")));
            details.extend(no_default_rotation.then(|| "no default rotation".to_owned()));
            details.extend(
                max_versions.map(|it| format!("at most {}", counted(it.into(), "version"))),
            );
            details.extend(format_values::extras(extras));
            details.extend(
                access_policy
                    .iter()
                    .map(|it| format!("access policy {}", self.access_document(it))),
            );
            details.extend(object.iter().map(|it| {
                format!(
                    "KMIP object with {}",
                    list(it.attributes.iter().map(attribute), "no attributes")
                )
            }));
            details.extend(public_only.map(|_| "only a public key, which verifies".to_owned()));
            details.extend(awaits_import.map(|_| "unusable until material is imported".to_owned()));
            details.extend(transit.map(|_| "transit key, which can be made exportable".to_owned()));
        }
        let ring = self.scope(&Scope::Ring(*instance, *ring));
        format!("create key {key} in {ring}: {}", details.join(", "))
    }

    pub(super) fn update_key(&self, command: &UpdateKey) -> String {
        let UpdateKey { key, description, set_labels, remove_labels, ring } = command;
        let ring = ring.iter().map(|ring| format!("move it to key ring {}", self.0.ring(*ring)));
        let description =
            description.iter().map(|text| format!("set the description to {}", quoted(text)));
        let set =
            set_labels.iter().map(|(name, value)| format!("set label {name}={}", quoted(value)));
        let removed = remove_labels.iter().map(|name| format!("remove label {name}"));
        let changes = list(ring.chain(description).chain(set).chain(removed), "no change");
        format!("update {}: {changes}", self.key(key))
    }

    pub(super) fn update_object(&self, UpdateObject { key, change }: &UpdateObject) -> String {
        let key = self.key(key);
        match change {
            ObjectChange::AddAttribute(it) => {
                format!("add the attribute {} to {key}", attribute(it))
            }
            ObjectChange::ModifyAttribute(it) => {
                format!("set the attribute {} of {key}", attribute(it))
            }
            ObjectChange::DeleteAttribute(name, index) => {
                format!("remove the attribute {}[{index}] of {key}", quoted(name))
            }
            ObjectChange::Activate(None) => format!("activate {key}"),
            ObjectChange::Activate(Some(at_ms)) => {
                format!("activate {key} {}", self.0.time(*at_ms))
            }
            ObjectChange::Revoke(it, message) => {
                let cause = if it.compromised_at_ms.is_some() { " as compromised" } else { "" };
                format!(
                    "revoke {key}{cause}, with reason {} and message {}",
                    it.code,
                    quoted(message)
                )
            }
            ObjectChange::Reinstate => format!("undo the revocation of {key}"),
        }
    }

    pub(super) fn rotate_key(&self, command: &RotateKey) -> String {
        let RotateKey { key, version, part, material: _, imported, wrapped_import: _, terms } =
            command;
        match part.filter(|_| *imported == Some(true)) {
            Some(KeyPairPart::Public(hash)) => {
                return format!(
                    "import the public key with SHA-256 {} as version {version} of {}, which then accepts the signatures of its owner",
                    hex(&hash),
                    self.key(key)
                );
            }
            Some(KeyPairPart::Private) => {
                return format!("import the private key of version {version} of {}", self.key(key));
            }
            None => {}
        }
        let material = if *imported == Some(true) { "imported" } else { "generated" };
        let expiry = terms
            .and_then(|it| it.expires_at_ms)
            .map(|at_ms| format!(", and let all its versions stop working {}", self.0.time(at_ms)));
        if terms.is_some_and(|it| it.is_renewal) {
            let expiry = expiry.as_deref().unwrap_or(", as material that does not expire");
            return format!("import version {version} of {} again{expiry}", self.key(key));
        }
        let expiry = expiry.map_or_else(String::new, |it| it + " at the latest");
        format!("rotate {} to version {version}, with {material} material{expiry}", self.key(key))
    }

    pub(super) fn set_version_enabled(&self, command: &SetVersionEnabled) -> String {
        let SetVersionEnabled { key, version, enabled } = command;
        let verb = if *enabled { "enable" } else { "disable" };
        format!("{verb} version {version} of {}", self.key(key))
    }

    pub(super) fn delete_key(&self, command: &DeleteKey) -> String {
        let DeleteKey { key, force, aliases, min_grace_ms } = command;
        let after =
            min_grace_ms.map_or_else(String::new, |ms| format!(" after at least {}", duration(ms)));
        let despite = if *force { ", even if resources are registered" } else { "" };
        let aliases = match aliases {
            None => String::new(),
            Some(AliasRelease::Free) => ", and free its aliases".to_owned(),
            Some(AliasRelease::MoveTo(to)) => format!(", and move its aliases to {}", self.key(to)),
        };
        format!("delete {}{after}{despite}{aliases}", self.key(key))
    }

    pub(super) fn replace_key(&self, ReplaceKey { key, successor }: &ReplaceKey) -> String {
        let (key, successor) = (self.key(key), self.key(successor));
        format!("delete {key}, and move its aliases and role bindings to {successor}")
    }

    pub(super) fn trim_key(&self, command: &TrimKey) -> String {
        let TrimKey { key, min_available_version: version, cancels } = command;
        match cancels {
            Some(true) => format!("cancel the trim of {} from version {version} on", self.key(key)),
            _ => format!("delete the versions of {} below {version}", self.key(key)),
        }
    }

    pub(super) fn set_key_expiry(&self, command: &SetKeyExpiry) -> String {
        let SetKeyExpiry { key, expires_at_ms } = command;
        match expires_at_ms {
            Some(at_ms) => format!("let {} expire {}", self.key(key), self.0.time(*at_ms)),
            None => format!("remove the expiry date of {}", self.key(key)),
        }
    }

    pub(super) fn set_version_limit(&self, command: &SetVersionLimit) -> String {
        let SetVersionLimit { key, max_versions } = command;
        format!("limit {} to {}", self.key(key), counted((*max_versions).into(), "version"))
    }

    pub(super) fn set_cache_age(&self, command: &SetCacheAge) -> String {
        let SetCacheAge { key, max_age_s } = command;
        match u64::from(*max_age_s) {
            0 => format!("forbid local encryption with {}", self.key(key)),
            age_s => format!(
                "allow local encryption with {}, which is not audited for each message and goes on for {} without contact to the cluster",
                self.key(key),
                duration(1_000 * age_s)
            ),
        }
    }

    pub(super) fn set_publication(&self, command: &SetPublication) -> String {
        let SetPublication { key, ahead_ms, public_jwks, jwt_algorithm } = command;
        let changes = [
            ahead_ms.map(|ms| match ms {
                0 => "let new versions sign immediately".to_owned(),
                ms => format!("publish new versions {} before they sign", duration(ms)),
            }),
            public_jwks.map(|is_public| match is_public {
                true => "serve its JWK set without a credential".to_owned(),
                false => "stop serving its JWK set without a credential".to_owned(),
            }),
            jwt_algorithm.as_ref().map(|name| format!("sign JWTs with {}", quoted(name))),
        ];
        let changes = list(changes.into_iter().flatten(), "no change");
        format!("change the publication of {}: {changes}", self.key(key))
    }

    pub(super) fn set_certificate(&self, command: &SetCertificate) -> String {
        let SetCertificate { key, version, chain } = command;
        let holder = format!("version {version} of {}", self.key(key));
        match chain {
            Some(chain) => format!(
                "store a chain of {} (SHA-256 of the first: {}) with {holder}",
                counted(chain.certificates.len() as u64, "certificate"),
                chain.fingerprint()
            ),
            None => format!("remove the certificate chain of {holder}"),
        }
    }

    pub(super) fn cancel_deletion(&self, CancelDeletion { key }: &CancelDeletion) -> String {
        format!("cancel the deletion of {}", self.key(key))
    }

    pub(super) fn delete_now(&self, DeleteNow { key }: &DeleteNow) -> String {
        format!("destroy {} now, skipping the rest of its grace period", self.key(key))
    }

    pub(super) fn sync_key(&self, SyncKey { key }: &SyncKey) -> String {
        format!("notify the subscribers of {} again", self.key(key))
    }

    pub(super) fn set_alias(&self, SetAlias { key, alias, present, release }: &SetAlias) -> String {
        match (present, release) {
            (true, _) => format!("add the alias {alias} to {}", self.key(key)),
            (false, Some(AliasRelease::MoveTo(to))) => {
                format!("move the alias {alias} from {} to {}", self.key(key), self.key(to))
            }
            (false, _) => format!("remove the alias {alias} from {}", self.key(key)),
        }
    }

    pub(super) fn set_key_policy(&self, command: &SetKeyPolicy) -> String {
        let SetKeyPolicy { key, rotation, windows, usage_limit, extras, transit } = command;
        let mut changes = format_values::deletion_policy(windows);
        changes.extend(rotation.map(format_values::rotation));
        changes.extend(usage_limit.map(format_values::usage_limit));
        changes.extend(transit.iter().flat_map(|it| it.describe()));
        changes.extend(extras.iter().flat_map(format_values::extras));
        format!("change the policy of {}: {}", self.key(key), list(changes, "no change"))
    }

    pub(super) fn register_resource(&self, command: &RegisterResource) -> String {
        let RegisterResource { key, resource, description, prevent_deletion } = command;
        let retention = if *prevent_deletion { "with" } else { "without" };
        let (resource, key) = (quoted(resource), self.key(key));
        let description = match description.as_str() {
            "" => String::new(),
            text => format!(", described as {}", quoted(text)),
        };
        format!("register {resource} for {key}, {retention} retention{description}")
    }

    pub(super) fn unregister_resource(&self, command: &UnregisterResource) -> String {
        let UnregisterResource { key, resource } = command;
        format!("unregister {} from {}", quoted(resource), self.key(key))
    }

    pub(super) fn create_import_params(&self, command: &CreateImportParams) -> String {
        let CreateImportParams {
            instance,
            id,
            public: _,
            private: _,
            nonce: _,
            life_ms,
            retrievals,
            scope,
        } = command;
        let place = self.scope(&scope.unwrap_or(Scope::Instance(*instance)));
        let life = duration(*life_ms);
        let limit = retrievals.map(|most| format!(" and {}", counted(most.into(), "retrieval")));
        let limit = limit.unwrap_or_default();
        format!("create the import parameters {id} in {place}, valid for {life}{limit}")
    }

    pub(super) fn take_import_params(&self, command: &TakeImportParams) -> String {
        let TakeImportParams { instance, id, scope } = command;
        let place = self.scope(&scope.unwrap_or(Scope::Instance(*instance)));
        format!("retrieve the import parameters {id} of {place}")
    }
}

fn attribute(it: &crate::keys::object::attributes::Attribute) -> String {
    format!("{}[{}]={}", quoted(&it.name), it.index, quoted(&it.value.to_string()))
}
