//! Creating a key.

use super::set_alias::is_free;
use super::{CreateKey, KeyOptions, RotationChange};
use crate::access::document::AccessDocument;
use crate::access::document_change::DocumentChange;
use crate::access::{self, Resource};
use crate::approvals::description::format_values::{self, counted, list, quoted};
use crate::approvals::{ImpliedAction, PrivilegeImpact};
use crate::ids::KeyId;
use crate::instances::check_open;
use crate::instances::model::KeyDefaults;
use crate::instances::rules::InstanceRules;
use crate::keys::metadata::MetadataLimits;
use crate::keys::model::{ImportExportFlags, KeyRecord, UsageLimit};
use crate::keys::object::PairCompletion;
use crate::keys::object::provenance::Provenance;
use crate::keys::object::replacement::{LinkedObject, Replacement};
use crate::keys::object::{NewObject, attributes, migration, names};
use crate::keys::transit::NewTransitKey;
use crate::keys::version_limit::check_version_limit;
use crate::keys::wrapped_import::WrappedImport;
use crate::keys::{self, public_only, rotation};
use crate::machine::outcome::KeyKindProblem;
use crate::machine::prelude::*;
use crate::{annotations, feature_levels, instances, limits, seal};
use conclave_formats::{Algorithm, KeyKind};

impl CommandRules for CreateKey {
    fn about(&self) -> CommandSpec {
        CommandSpec {
            name: if self.is_imported() && self.awaits_import().is_none() {
                CommandName::ImportKey
            } else {
                CommandName::CreateKey
            },
            given_by: RequiredCaller::Principal(Action::CreateKey),
            acts_on: CommandTarget::NewKey(self.key, Scope::Ring(self.instance, self.ring)),
        }
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        let inherited = || step.read().instance(self.instance)?.approvals;
        let changes_approvals =
            self.options.as_ref().is_some_and(|it| it.extras.changes(inherited().as_ref()));
        match (changes_approvals, self.access_policy().filter(|it| !it.allowances.is_empty())) {
            (false, None) => PrivilegeImpact::Nothing,
            (true, None) => PrivilegeImpact::Policy(Scope::Key(self.key)),
            (false, Some(policy)) => {
                PrivilegeImpact::RolesOnNewKey(policy.highest_role(step.principal))
            }
            // The policies in force in the key ring include those of both other cases.
            (true, Some(_)) => PrivilegeImpact::Policy(Scope::Ring(self.instance, self.ring)),
        }
    }

    fn implied_actions(&self, _: &ApplyContext) -> Vec<ImpliedAction> {
        let changed = self.linked_key();
        changed.into_iter().map(|key| ImpliedAction { key, action: Action::UpdateKey }).collect()
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let generation = seal::wrapping_generation::confirmed(&step.read())?;
        self.check_home_ring(step)?;
        let now_ms = step.now_ms;
        let instance = step.read().instance(self.instance);
        let instance = instance.ok_or(Refusal::NotFound { what: ObjectKind::Instance })?;
        check_open::is_open(instance.closing)?;
        instances::has_room(step, &instance)?;
        let ring = step.read().ring(self.instance, self.ring);
        let ring = ring.ok_or(Refusal::NotFound { what: ObjectKind::Ring })?;
        let defaults = ring.defaults.unwrap_or_default();
        self.check_ring_algorithm(step, defaults)?;
        if step.read().key(self.key).is_some() || step.read().tombstone(self.key.0).is_some() {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Key });
        }
        let options = self.options.as_deref().cloned().unwrap_or_default();
        let aliases = self.free_aliases(step, &options)?;
        if let Some(provenance) = self.provenance() {
            provenance.check(&step.read(), self.ring)?;
        }
        let rules = instance.rules.unwrap_or_default();
        let admission = rules.admission.unwrap_or_default();
        admission.check(self.is_imported(), self.algorithm == Algorithm::Secret)?;
        // An exportable key can be read like a secret, so both rules apply to it.
        if self.origin.is_some_and(|origin| origin.exportable) {
            admission.check(self.is_imported(), true)?;
        }
        if self.is_imported() && self.rotate_every_ms.is_some() {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::Imported });
        }
        self.check_object(&options)?;
        let every_ms = self.rotation_period(step, who, &rules, defaults, &options)?;
        let splits_rows = every_ms.is_some() || self.expires_at_ms.is_some();
        step.accept(Consequence::MissedRows, splits_rows && self.is_deterministic(&options))?;

        let ring = Scope::Ring(self.instance, self.ring);
        let approvals =
            options.extras.approval_policy(step, who, ring, instance.approvals.as_ref())?;
        options.extras.record_policy(
            step,
            Scope::Key(self.key),
            instance.approvals.as_ref(),
            approvals.as_ref(),
        );
        let annotations = annotations::update::write(step, None, &options.extras.annotations)?;
        if self.expires_at_ms.is_some_and(|end| end <= now_ms) {
            return Err(Refusal::ExpiryInThePast);
        }
        options.max_versions.map_or(Ok(()), |limit| check_version_limit(limit, 1))?;
        let allowed = MetadataLimits::at(step.machine.feature_level());
        allowed.check_texts(self.alias.as_deref(), &self.description, &self.labels)?;
        rotation::check_generation(generation, &self.material)?;
        let mut key = KeyRecord {
            aliases,
            description: self.description.clone(),
            labels: self.labels.clone(),
            primary_version: self.first_version(),
            expires_at_ms: self.expires_at_ms,
            policy: instance.policy,
            rotation: every_ms.map(|every_ms| rotation::schedule(every_ms, now_ms)),
            changed_at: step.index,
            approvals,
            origin: self.origin,
            usage_limit: UsageLimit::of(self.algorithm, 0, true, step.index),
            skipped_versions: (self.first_version() > 1)
                .then(|| vec![(1, self.first_version() - 1)]),
            annotations,
            transit: options.transit.map(NewTransitKey::settings),
            awaits_import: options.awaits_import.filter(|_| self.is_imported()),
            object: self.object().map(|it| Box::new(it.record(now_ms))),
            max_versions: options.max_versions,
            ..KeyRecord::new(
                self.key,
                self.instance,
                self.ring,
                self.algorithm,
                now_ms,
                step.principal,
            )
        };
        if step.machine.feature_level() >= feature_levels::VERSION_LIMITS {
            key.upgrade_version_limit();
        }
        allow_local_encryption(step, defaults, &mut key);
        let linked = self.prepare_object(step, who, &mut key)?;
        let is_public = self.is_imported() && self.public_only().is_some();
        if is_public {
            public_only::check_key(&key)?;
        }
        let access = self
            .access_policy()
            .map(|it| DocumentChange::check(step, who, &key, it))
            .transpose()?;
        if let Some(import) = self.wrapped_import() {
            import.admit(step, &mut key)?;
        }
        if let Some(policy) = &key.approvals {
            instances::note_approvals(step, key.instance, policy);
        }
        if let Some(linked) = linked {
            linked.write(step, self.about().name);
        }
        let effect = keys::add(step, key, self.about().name.as_str(), &self.material);
        if is_public {
            public_only::mark(step, self.key, self.first_version());
        }
        if let Some(access) = access {
            access.write(step);
        }
        if let Some(provenance) = self.provenance() {
            migration::record_import(step, who, self.instance, self.ring, provenance);
        }
        Ok(effect)
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                key: record.key(key),
                instance: record.fact(AuditFacts::INSTANCE, instance),
                ring: if *ring != instance.default_ring() {
                    record.fact("ring", ring);
                },
                alias: record.erasable("alias", alias.is_some()),
                algorithm: record.fact("algorithm", &algorithm.name()),
                description: record.erasable("description", !description.is_empty()),
                labels: record.erasable("labels", !labels.is_empty()),
                expires_at_ms: record.since(
                    feature_levels::SETTINGS_AUDITED,
                    "expires_at_ms",
                    expires_at_ms
                ),
                rotate_every_ms: record.seconds(
                    feature_levels::SETTINGS_AUDITED,
                    "rotate_every_s",
                    *rotate_every_ms
                ),
                material: record.secret(material),
                origin: if let Some(origin) = origin {
                    origin.declare(record);
                },
                options: if let Some(options) = options {
                    options.declare(record);
                }
            } = self
        );

        record.text(&|words| {
            let ImportExportFlags { imported, exportable } = origin.unwrap_or_default();

            let mut details = vec![format!("algorithm {}", algorithm.name())];
            details.extend(alias.iter().map(|alias| format!("alias {alias}")));
            details.extend(imported.then(|| "imported material".to_owned()));
            details.extend(exportable.then(|| "exportable".to_owned()));
            details.extend(expires_at_ms.map(|at| format!("expires {}", words.names.time(at))));
            details.extend(
                rotate_every_ms.map(|ms| format_values::rotation(RotationChange::Every(ms))),
            );
            if !description.is_empty() {
                details.push(format!("description {}", quoted(description)));
            }
            details.extend(
                labels.iter().map(|(name, value)| format!("label {name}={}", quoted(value))),
            );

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
                has_ring_algorithm: _,
                object,
            }) = options.as_deref()
            {
                details.extend(more_aliases.iter().map(|alias| format!("alias {alias}")));
                details.extend(no_default_rotation.then(|| "no default rotation".to_owned()));
                details.extend(
                    max_versions
                        .map(|limit| format!("at most {}", counted(limit.into(), "version"))),
                );
                details.extend(format_values::extras(extras));
                details.extend(
                    access_policy.iter().map(|document| {
                        format!("access policy {}", words.access_document(document))
                    }),
                );
                details.extend(object.iter().map(|object| {
                    format!(
                        "KMIP object with {}",
                        list(
                            object.attributes.iter().map(format_values::attribute),
                            "no attributes"
                        )
                    )
                }));
                details.extend(public_only.map(|_| "only a public key, which verifies".to_owned()));
                details.extend(
                    awaits_import.map(|_| "unusable until material is imported".to_owned()),
                );
                details.extend(
                    transit.map(|_| "transit key, which can be made exportable".to_owned()),
                );
            }

            details.extend(self.provenance().map(Provenance::description));
            let dates = self.object().and_then(|object| object.dates).unwrap_or_default();
            details.extend(
                dates
                    .each()
                    .map(|(kind, at_ms)| format!("{} {}", kind.name(), words.names.time(at_ms))),
            );
            if let Some(PairCompletion { private, names }) = self.completion() {
                let added = list(names.iter().map(format_values::attribute), "no name");
                details
                    .push(format!("the public half of {}, which gets {added}", words.key(private)));
            }
            if let Some(Replacement { key: old, offset_ms }) = self.replacement() {
                details.push(format!("replaces {} and takes over its names", words.key(&old)));
                details.extend(
                    offset_ms.map(|ms| format!("active after {}", counted(ms / 1_000, "second"))),
                );
            }

            let ring = words.scope(&Scope::Ring(*instance, *ring));

            format!("create key {key} in {ring}: {}", details.join(", "))
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}

/// Gives a new key its ring's cache age and message format, unless its kind or a policy rules local encryption out.
fn allow_local_encryption(step: &mut ApplyContext, of_ring: KeyDefaults, key: &mut KeyRecord) {
    if key.algorithm.spec().kind != KeyKind::Aead {
        return;
    }
    if of_ring.max_cache_age_s.is_some() {
        key.max_cache_age_s = of_ring.max_cache_age_s;
        key.max_cache_age_s = key.cache_age_s(step.machine.approvals.as_ref()).ok();
        step.record_result("max_cache_age_s", &key.max_cache_age_s);
    }
    if let Some(format) = of_ring.message_format {
        key.message_format = Some(format);
        step.record_result("message_format", &format.number());
    }
}

impl CreateKey {
    /// The number of the key's first version, to which the material is bound.
    pub fn first_version(&self) -> u32 {
        self.options.as_ref().and_then(|it| it.transit).map_or(1, |it| it.first_version.max(1))
    }

    /// Returns all aliases of the new key, if none is taken or repeated.
    fn free_aliases(
        &self,
        step: &mut ApplyContext,
        options: &KeyOptions,
    ) -> Result<Vec<String>, Refusal> {
        let aliases: Vec<String> =
            self.alias.iter().chain(&options.more_aliases).cloned().collect();
        MetadataLimits::at(step.machine.feature_level()).check_aliases(aliases.len())?;
        for (at, alias) in aliases.iter().enumerate() {
            is_free(step, self.instance, alias)?;
            if aliases[..at].contains(alias) {
                return Err(Refusal::AlreadyExists { what: ObjectKind::Alias });
            }
        }
        for alias in &options.more_aliases {
            LimitKind::NameBytes.check(alias.len(), limits::NAME_BYTES)?;
        }
        Ok(aliases)
    }

    fn is_deterministic(&self, options: &KeyOptions) -> bool {
        self.algorithm == Algorithm::Aes256Siv
            || options.transit.is_some_and(|transit| transit.features.convergent)
    }

    /// Returns the key's rotation period. Deviating from the ring's or the instance's, or stopping it with a low version limit, takes the
    /// right to change a key's policy.
    fn rotation_period(
        &self,
        step: &ApplyContext,
        who: &Authenticated,
        rules: &InstanceRules,
        of_ring: KeyDefaults,
        options: &KeyOptions,
    ) -> Result<Option<u64>, Refusal> {
        // Others depend on a public key, or on equal ciphertexts, so these keys rotate only if they are told to.
        let can_rotate = !self.is_imported() && !self.is_deterministic(options);
        let is_cipher = self.algorithm.is_cipher();
        let is_for_ring = is_cipher || of_ring.algorithm == Some(self.algorithm);
        let of_ring = of_ring.rotate_every_ms.filter(|_| is_for_ring);
        let of_instance = rules.rotate_every_ms.filter(|ms| *ms > 0 && is_cipher);
        let default = of_ring.or(of_instance).filter(|_| can_rotate);
        let every_ms = self.rotate_every_ms.or(default.filter(|_| !options.no_default_rotation));
        let stops_early = options.max_versions.is_some_and(|it| it < limits::VERSIONS_PER_KEY);
        if default.is_some() && (every_ms != default || stops_early) {
            let on = Resource::Ring(self.instance, self.ring);
            access::authorize(&step.read(), who, Action::SetKeyPolicy, on, step.time.rights_ms())?;
        }
        let (is_transit_key, level) = (options.transit.is_some(), step.machine.feature_level());
        every_ms.map(|it| rotation::check_key_period(it, is_transit_key, level)).transpose()
    }

    /// Refuses a command whose node had not yet applied a change of the ring's algorithm.
    fn check_ring_algorithm(
        &self,
        step: &ApplyContext,
        of_ring: KeyDefaults,
    ) -> Result<(), Refusal> {
        let is_default = self.options.as_ref().is_some_and(|it| it.has_ring_algorithm.is_some());
        if is_default && step.approved_by.is_empty() && self.algorithm != of_ring.new_algorithm() {
            return Err(Refusal::Superseded);
        }
        Ok(())
    }

    /// Refuses a command whose node had not yet applied a change of the caller's home ring. Approvers agree to the ring
    /// that the command names.
    fn check_home_ring(&self, step: &ApplyContext) -> Result<(), Refusal> {
        if !self.is_in_home_ring() || !step.approved_by.is_empty() {
            return Ok(());
        }
        match step.read().principal(step.principal) {
            Some(it) if it.ring_for_new_keys(self.instance) != self.ring => {
                Err(Refusal::Superseded)
            }
            _ => Ok(()),
        }
    }

    fn check_object(&self, options: &KeyOptions) -> Result<(), Refusal> {
        let Some(object) = &options.object else { return Ok(()) };
        let gets_versions = self.rotate_every_ms.is_some()
            || options.awaits_import.is_some()
            || options.transit.is_some();
        if self.algorithm != Algorithm::Secret || gets_versions {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::ObjectBytes });
        }

        object.dates.unwrap_or_default().check_order(object.active_from_ms)?;
        attributes::check(&object.attributes)
    }

    fn object(&self) -> Option<&NewObject> {
        self.options.as_ref()?.object.as_ref()
    }

    pub(crate) fn provenance(&self) -> Option<&Provenance> {
        self.object()?.provenance.as_ref()
    }

    pub(crate) fn replacement(&self) -> Option<Replacement> {
        self.object()?.replaces
    }

    fn completion(&self) -> Option<&PairCompletion> {
        self.object()?.completes.as_ref()
    }

    /// The existing object that the command changes.
    pub(crate) fn linked_key(&self) -> Option<KeyId> {
        self.replacement().map(|old| old.key).or(self.completion().map(|pair| pair.private))
    }

    /// Checks the names of a new object, and returns the change of the object that it replaces or completes.
    fn prepare_object(
        &self,
        step: &mut ApplyContext,
        who: &Authenticated,
        key: &mut KeyRecord,
    ) -> Result<Option<LinkedObject>, Refusal> {
        match (self.replacement(), self.completion()) {
            (Some(_), Some(_)) => Err(Refusal::KeyKind { problem: KeyKindProblem::ObjectUsage }),
            (Some(replacement), None) => {
                let replaced = replacement.prepare(step, who, key)?;
                names::check(step, Some(&replaced.before), key).map(|()| Some(replaced))
            }
            (None, completion) => {
                let private = completion.map(|pair| pair.prepare(step, who, key)).transpose()?;
                names::check(step, None, key).map(|()| private)
            }
        }
    }

    fn is_in_home_ring(&self) -> bool {
        self.options.as_ref().is_some_and(|it| it.in_home_ring.is_some())
    }

    fn access_policy(&self) -> Option<&AccessDocument> {
        self.options.as_ref()?.access_policy.as_ref()
    }

    fn wrapped_import(&self) -> Option<WrappedImport> {
        self.options.as_ref()?.wrapped_import
    }

    fn public_only(&self) -> Option<bool> {
        self.options.as_ref()?.public_only
    }

    fn awaits_import(&self) -> Option<bool> {
        self.options.as_ref()?.awaits_import
    }

    fn is_imported(&self) -> bool {
        self.origin.is_some_and(|origin| origin.imported)
    }
}
