//! Generates the commands on keys. No literal here has `..`, so a new field does not compile until it gets values.

use super::coverage::KeyOrigin;
use super::*;
use conclave_core::access::last_use::CredentialUse;
use conclave_core::approvals::policy::PolicyExtras;
use conclave_core::ids::MemberId;
use conclave_core::keys::client_cache::MessageFormat;
use conclave_core::keys::lifecycle::{self, KeyAction};
use conclave_core::keys::material_expiry::ImportTerms;
use conclave_core::keys::model::{ImportExportFlags, KeyRecord};
use conclave_core::keys::operation::Operation;
use conclave_core::keys::result_form::VersionPart;
use conclave_core::keys::timers;
use conclave_core::keys::transit::{NewTransitKey, TransitChange, TransitFeatures};
use conclave_core::keys::usage_counts::UsageReportId;
use conclave_core::keys::wrapped_import::{ImportFingerprint, WrappedImport};
use conclave_formats::KeyKind;
use std::collections::BTreeMap;

/// Unwraps the picked key. If the cluster has none, the generator returns a command that creates one.
macro_rules! with_key {
    ($this:ident, $key:expr) => {
        match $key {
            Some(key) => key,
            None => return $this.create_key(),
        }
    };
}

impl Workload {
    /// Picks a key, usually one that allows `action` and is `suitable`.
    pub(super) fn key_where(
        &mut self,
        action: KeyAction,
        suitable: impl Fn(&KeyRecord) -> bool,
    ) -> Option<KeyRecord> {
        let now_ms = self.now_ms();
        let all = self.state().keys(None, usize::MAX);
        let all: Vec<_> = all.iter().filter_map(|key| timers::as_of(key, now_ms)).collect();
        let allows = |key: &&KeyRecord| {
            lifecycle::transition(&key.policy, key.situation(now_ms), action).is_ok()
        };
        let fitting: Vec<_> = all.iter().filter(allows).filter(|key| suitable(key)).collect();
        let recent = fitting.iter().find(|key| Some(key.id) == self.recent_key).copied();
        let key = match self.rng.below(100) {
            0..65 if recent.is_some() => recent,
            0..95 => self.one_of(&fitting),
            _ => None,
        };
        key.cloned().or_else(|| self.one_of(&all))
    }

    pub(super) fn key_for(&mut self, action: KeyAction) -> Option<KeyRecord> {
        self.key_where(action, |_| true)
    }

    pub(super) fn create_key(&mut self) -> (Caller, Command) {
        let origin = *self.rng.pick(&KeyOrigin::all());
        let KeyOrigin { imported, awaits_import, exportable, transit } = origin;
        let unused = self.coverage.unused_algorithms();
        let algorithm = self.one_of(&unused).unwrap_or_else(|| *self.rng.pick(&Algorithm::ALL));
        let instance = self.open_instance();
        let ring = self.ring_in(instance);
        let options = KeyOptions {
            more_aliases: self.maybe(20, Self::text).into_iter().collect(),
            no_default_rotation: self.flip(),
            object: None,
            extras: self.policy_extras(),
            transit: transit.then(|| self.new_transit_key(imported)),
            awaits_import: awaits_import.then_some(true),
            public_only: self.maybe(50, |_| true).filter(|_| {
                let signs = algorithm.spec().kind == KeyKind::Signing && !transit;
                let is_supported = self.level() >= LEVEL_OF_0_2_0;
                signs && imported && !awaits_import && is_supported
            }),
            access_policy: self
                .maybe(20, |it| it.access_document(DocumentKind::Policy))
                .filter(|_| self.level() >= LEVEL_OF_0_2_0),
            wrapped_import: self
                .maybe(30, Self::wrapped_import)
                .filter(|_| imported && !awaits_import),
            in_home_ring: self.maybe(30, |_| true).filter(|_| ring == instance.default_ring()),
            has_ring_algorithm: self.maybe(2, |_| true).filter(|_| self.has_teams()),
            max_versions: self
                .maybe(10, |it| *it.rng.pick(&[3, 500]))
                .filter(|_| self.level() >= conclave_core::feature_levels::VERSION_LIMITS),
        };
        let command = CreateKey {
            key: KeyId(self.fresh_id()),
            instance,
            ring,
            alias: self.maybe(80, Self::text),
            algorithm,
            description: self.maybe(50, Self::text).unwrap_or_default(),
            labels: self.labels(),
            expires_at_ms: self.maybe(25, Self::expiry),
            rotate_every_ms: self.maybe(30, Self::period).filter(|_| !imported),
            material: self.material(),
            origin: (imported || exportable).then_some(ImportExportFlags { imported, exportable }),
            options: (transit || awaits_import || self.flip()).then(|| Box::new(options)),
        };
        self.by_staff(Command::CreateKey(command))
    }

    /// There are few fingerprints, so that some imports repeat a file.
    fn wrapped_import(&mut self) -> WrappedImport {
        let fingerprint = |it: &mut Self| ImportFingerprint([it.rng.below(12) as u8; 16]);
        WrappedImport {
            expires_at_ms: self.now_ms().next_multiple_of(7 * DAY),
            material: fingerprint(self),
            temporary_key: self.maybe(20, fingerprint),
        }
    }

    fn new_transit_key(&mut self, is_imported: bool) -> NewTransitKey {
        let features = TransitFeatures {
            derived: self.flip(),
            convergent: self.flip(),
            rotatable: self.flip(),
            key_size: 0,
            counter_kdf: self.flip(),
        };
        let first_version = if is_imported && self.rng.chance(30) { 4 } else { 1 };
        NewTransitKey { features, first_version, allow_plaintext_backup: self.flip() }
    }

    pub(super) fn policy_extras(&mut self) -> PolicyExtras {
        PolicyExtras { dual_delete: self.maybe(15, Self::flip), annotations: self.labels() }
    }

    pub(super) fn labels(&mut self) -> BTreeMap<String, String> {
        self.maybe(30, |it| (it.text(), it.text())).into_iter().collect()
    }

    fn expiry(&mut self) -> u64 {
        self.now_ms() + *self.rng.pick(&[5 * SECOND, 2 * HOUR, 3 * DAY, 40 * DAY, 400 * DAY])
    }

    pub(super) fn period(&mut self) -> u64 {
        (1 + self.rng.below(4)) * DAY
    }

    fn new_version(&mut self, key: &KeyRecord, imported: Option<bool>) -> RotateKey {
        let version = key.version_to_write();
        RotateKey {
            key: key.id,
            version,
            material: self.material(),
            imported,
            wrapped_import: self.maybe(30, Self::wrapped_import).filter(|_| imported.is_some()),
            part: None,
            terms: None,
        }
    }

    pub(super) fn rotate_key(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::Rotate));
        let imports = key.origin().imported && (!key.generates_versions() || self.flip());
        let mut command = self.new_version(&key, imports.then_some(true));
        let takes_parts = imports
            && key.algorithm.spec().kind == KeyKind::Signing
            && self.level() >= LEVEL_OF_0_2_0;
        if takes_parts && self.flip() {
            let mut versions = self.state().versions(key.id).into_iter();
            (command.part, command.version) = match versions.find(|it| it.public_only.is_some()) {
                Some(public) => (Some(KeyPairPart::Private), public.version),
                None => (Some(KeyPairPart::Public([7; 32])), command.version),
            };
        }
        let takes_terms = imports && command.part.is_none() && self.level() >= LEVEL_OF_0_2_0;
        if takes_terms && self.rng.chance(40) {
            let is_renewal = key.awaits_import.is_none() && self.flip();
            let expires_at_ms = self.maybe(70, Self::expiry);
            command.terms = Some(ImportTerms { expires_at_ms, is_renewal });
            if is_renewal {
                command.version = key.primary_version;
            }
        }
        if self.rng.chance(5) {
            command.version = self.any_version(&key);
        }
        self.by_staff(Command::RotateKey(command))
    }

    pub(super) fn scheduled_rotation(&mut self) -> (Caller, Command) {
        let now_ms = self.now_ms();
        let is_due = |key: &KeyRecord| timers::rotation_due_ms(key).is_some_and(|at| at <= now_ms);
        let key = with_key!(self, self.key_where(KeyAction::ScheduledRotation, is_due));
        let command = ScheduledRotation(self.new_version(&key, None));
        (Caller::Cluster, Command::ScheduledRotation(command))
    }

    pub(super) fn rotate_at_limit(&mut self) -> (Caller, Command) {
        let is_small = |key: &KeyRecord| key.usage_limit.is_some_and(|limit| limit.uses < 10);
        let is_suitable = |key: &KeyRecord| key.rotates_at_limit() && is_small(key);
        let key = with_key!(self, self.key_where(KeyAction::ScheduledRotation, is_suitable));
        if !is_suitable(&key) && self.flip() {
            let is_cipher = |key: &KeyRecord| key.algorithm.is_cipher() && key.generates_versions();
            let key = with_key!(self, self.key_where(KeyAction::Encrypt, is_cipher)).id;
            let usage_limit = Some(UsageLimitChange { uses: 1, rotates: true });
            let windows = Default::default();
            let limit = SetKeyPolicy {
                key,
                rotation: None,
                windows,
                usage_limit,
                extras: None,
                transit: None,
            };
            return self.by_staff(Command::SetKeyPolicy(limit));
        }
        if self.uses_left(&key) > 0 {
            return self.reservation(&key);
        }
        (Caller::Cluster, Command::RotateAtLimit(RotateAtLimit(self.new_version(&key, None))))
    }

    pub(super) fn reserve_uses(&mut self) -> (Caller, Command) {
        let is_limited = |key: &KeyRecord| key.usage_limit.is_some();
        let key = with_key!(self, self.key_where(KeyAction::Encrypt, is_limited));
        self.reservation(&key)
    }

    fn reservation(&self, key: &KeyRecord) -> (Caller, Command) {
        let set_at = key.usage_limit.map_or(0, |limit| limit.set_at);
        let (version, left) = (key.primary_version, self.uses_left(key));
        (Caller::Cluster, Command::ReserveUses(ReserveUses { key: key.id, version, set_at, left }))
    }

    fn uses_left(&self, key: &KeyRecord) -> u64 {
        let primary = self.state().version(key.id, key.primary_version);
        primary.zip(key.usage_limit).map_or(0, |(version, limit)| version.uses_left(limit))
    }

    fn any_version(&mut self, key: &KeyRecord) -> u32 {
        let oldest = key.transit().erased_below.clamp(1, key.primary_version);
        oldest + self.rng.below(u64::from(key.primary_version - oldest) + 1) as u32
    }

    pub(super) fn enable_key(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::Enable)).id;
        self.by_staff(Command::EnableKey(EnableKey { key }))
    }

    pub(super) fn disable_key(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::Disable)).id;
        self.by_staff(Command::DisableKey(DisableKey { key }))
    }

    pub(super) fn set_version_enabled(&mut self) -> (Caller, Command) {
        let has_versions = |key: &KeyRecord| key.version_count() > 1;
        let key = with_key!(self, self.key_where(KeyAction::SwitchVersion, has_versions));
        let version = self.any_version(&key);
        let enabled = self.state().version(key.id, version).is_some_and(|it| !it.enabled);
        self.by_staff(Command::SetVersionEnabled(SetVersionEnabled {
            key: key.id,
            version,
            enabled,
        }))
    }

    pub(super) fn update_key(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::Update));
        let command = UpdateKey {
            key: key.id,
            description: self.maybe(50, Self::text),
            set_labels: self.labels(),
            remove_labels: key.labels.keys().filter(|_| self.flip()).cloned().collect(),
            ring: self.maybe(50, |it| it.ring_in(key.instance)),
        };
        self.by_staff(Command::UpdateKey(command))
    }

    pub(super) fn set_alias(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::Alias));
        let removed = self.one_of(&key.aliases).filter(|_| self.rng.chance(60));
        let command = SetAlias {
            key: key.id,
            present: removed.is_none(),
            release: self.alias_release(&key).filter(|_| removed.is_some()),
            alias: removed.unwrap_or_else(|| self.text()),
        };
        self.by_staff(Command::SetAlias(command))
    }

    fn alias_release(&mut self, from: &KeyRecord) -> Option<AliasRelease> {
        let is_other = |key: &KeyRecord| key.instance == from.instance && key.id != from.id;
        match self.rng.below(3) {
            0 => None,
            1 => Some(AliasRelease::Free),
            _ => self.key_where(KeyAction::Decrypt, is_other).map(|to| AliasRelease::MoveTo(to.id)),
        }
    }

    pub(super) fn delete_key(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::Delete));
        let command = DeleteKey {
            key: key.id,
            force: self.rng.chance(70),
            aliases: self.alias_release(&key),
            min_grace_ms: self.maybe(15, Self::period),
        };
        self.by_staff(Command::DeleteKey(command))
    }

    pub(super) fn replace_key(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::Delete));
        let is_other = |it: &KeyRecord| it.instance == key.instance && it.id != key.id;
        let successor = with_key!(self, self.key_where(KeyAction::Decrypt, is_other)).id;
        self.by_staff(Command::ReplaceKey(ReplaceKey { key: key.id, successor }))
    }

    /// Prefers the keys that are exportable, or can become so.
    pub(super) fn lock_key_export(&mut self) -> (Caller, Command) {
        let can_leave =
            |key: &KeyRecord| key.origin().exportable || key.transit().features.is_some();
        let key = with_key!(self, self.key_where(KeyAction::SetPolicy, can_leave)).id;
        self.by_staff(Command::LockKeyExport(LockKeyExport { key }))
    }

    pub(super) fn cancel_deletion(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::CancelDeletion)).id;
        self.by_staff(Command::CancelDeletion(CancelDeletion { key }))
    }

    pub(super) fn delete_now(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::DeleteNow)).id;
        self.by_staff(Command::DeleteNow(DeleteNow { key }))
    }

    pub(super) fn restore_key(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_where(KeyAction::Restore, |key| !key.is_erased())).id;
        self.by_staff(Command::RestoreKey(RestoreKey { key }))
    }

    pub(super) fn purge_key(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::Purge)).id;
        self.by_staff(Command::PurgeKey(PurgeKey { key }))
    }

    pub(super) fn set_key_policy(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::SetPolicy));
        let rotation = |it: &mut Self| match it.maybe(70, Self::period) {
            Some(every_ms) if key.generates_versions() => RotationChange::Every(every_ms),
            _ => RotationChange::Off,
        };
        let usage_limit = |it: &mut Self| UsageLimitChange {
            uses: *it.rng.pick(&[0, 1, 1, 2, 5_000]),
            rotates: it.rng.chance(60),
        };
        let command = SetKeyPolicy {
            key: key.id,
            rotation: self.maybe(15, rotation),
            windows: self.maybe(30, Self::windows).unwrap_or_default(),
            usage_limit: self.maybe(20, usage_limit),
            extras: self.maybe(15, Self::policy_extras),
            transit: self.maybe(70, |it| it.transit_change(&key)),
        };
        self.by_staff(Command::SetKeyPolicy(command))
    }

    fn transit_change(&mut self, key: &KeyRecord) -> TransitChange {
        let minimum = if self.rng.chance(60) { key.primary_version } else { self.any_version(key) };
        TransitChange {
            deletion_allowed: self.maybe(40, Self::flip),
            allow_plaintext_backup: self.rng.chance(10),
            exportable: self.rng.chance(10),
            min_encryption_version: self.maybe(85, |_| minimum),
            min_decryption_version: self.maybe(85, |_| minimum),
        }
    }

    /// Prefers limits that the key has reached, or soon will.
    pub(super) fn set_version_limit(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::SetPolicy));
        let count = key.version_count();
        let max_versions = *self.rng.pick(&[count - 1, count, count, count + 1, 500, 10_000]);
        self.by_staff(Command::SetVersionLimit(SetVersionLimit { key: key.id, max_versions }))
    }

    pub(super) fn set_cache_age(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::SetPolicy));
        let max_age_s = *self.rng.pick(&[0, 60, 300]);
        self.by_staff(Command::SetCacheAge(SetCacheAge { key: key.id, max_age_s }))
    }

    pub(super) fn set_message_format(&mut self) -> (Caller, Command) {
        let format = *self.rng.pick(&[MessageFormat::Wrapped, MessageFormat::Derived]);
        let key = with_key!(
            self,
            self.key_where(KeyAction::SetPolicy, |key| key.message_format() != format)
        );

        self.by_staff(Command::SetMessageFormat(SetMessageFormat { key: key.id, format }))
    }

    pub(super) fn configure_key(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::SetPolicy));
        let jwt_algorithm = key.jwt_algorithm().filter(|_| self.flip());
        let new_expiry =
            |this: &mut Self| this.maybe(75, Self::expiry).map_or(NewExpiry::Never, NewExpiry::At);

        let command = ConfigureKey {
            key: key.id,
            trim: self.maybe(20, |_| VersionTrim::of(&key, key.primary_version)),
            max_versions: self.maybe(40, |this| *this.rng.pick(&[key.version_count(), 500])),
            rotation: self.maybe(15, Self::period).map(RotationChange::Every),
            windows: Box::new(self.maybe(15, Self::windows).unwrap_or_default()),
            usage_limit: self.maybe(20, |this| UsageLimitChange { uses: 2, rotates: this.flip() }),
            min_version: self.maybe(15, |this| this.any_version(&key)),
            expiry: self.maybe(20, new_expiry),
            max_cache_age_s: self.maybe(15, |this| *this.rng.pick(&[0, 60])),
            message_format: self.maybe(10, |_| MessageFormat::Derived),
            publish_ahead_ms: jwt_algorithm.map(|_| HOUR),
            public_jwks: jwt_algorithm.map(|_| self.flip()),
            jwt_algorithm: jwt_algorithm.map(str::to_owned),
            lock_export: self.rng.chance(10),
            description: Some(self.text()),
            set_labels: self.labels(),
            remove_labels: key.labels.keys().filter(|_| self.flip()).cloned().collect(),
            ring: self.maybe(20, |this| this.ring_in(key.instance)),
            dual_auth: self.rng.chance(10),
        };
        self.by_staff(Command::ConfigureKey(command))
    }

    pub(super) fn set_publication(&mut self) -> (Caller, Command) {
        let key = with_key!(
            self,
            self.key_where(KeyAction::SetPolicy, |key| key.jwt_algorithm().is_some())
        );
        let command = SetPublication {
            key: key.id,
            ahead_ms: self.maybe(70, |it| *it.rng.pick(&[0, HOUR, 30 * DAY])),
            public_jwks: self.maybe(70, Self::flip),
            jwt_algorithm: self.maybe(30, |_| key.jwt_algorithm().unwrap_or("RS256").to_owned()),
        };
        self.by_staff(Command::SetPublication(command))
    }

    pub(super) fn set_certificate(&mut self) -> (Caller, Command) {
        let key = with_key!(
            self,
            self.key_where(KeyAction::SetPolicy, |key| key.algorithm.is_key_pair())
        );
        let chain = self.maybe(80, |it| certificate_chain(&it.text()));
        self.by_staff(Command::SetCertificate(SetCertificate {
            as_creator: (key.revision % 4 == 3).then_some(true),
            key: key.id,
            version: key.primary_version,
            chain,
        }))
    }

    pub(super) fn set_key_expiry(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::SetPolicy)).id;
        let expires_at_ms = self.maybe(75, Self::expiry);
        self.by_staff(Command::SetKeyExpiry(SetKeyExpiry { key, expires_at_ms }))
    }

    pub(super) fn trim_key(&mut self) -> (Caller, Command) {
        let most = |key: &KeyRecord| {
            key.transit().min_encryption_version.min(key.transit().min_decryption_version)
        };
        let can_trim = |key: &KeyRecord| most(key) > key.transit().erased_below.max(1);
        let key = with_key!(self, self.key_where(KeyAction::SetPolicy, can_trim));
        let version = if self.rng.chance(75) { most(&key).max(1) } else { self.any_version(&key) };
        let cancels =
            trim_at_level(&key, version, self.level()).cancels.filter(|_| self.rng.chance(80));
        self.by_staff(Command::TrimKey(TrimKey {
            key: key.id,
            min_available_version: version,
            cancels,
        }))
    }

    pub(super) fn register_resource(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::Register)).id;
        let command = RegisterResource {
            key,
            resource: self.resource_of(key).filter(|_| self.flip()).unwrap_or_else(|| self.text()),
            description: self.text(),
            prevent_deletion: self.rng.chance(30),
        };
        self.by_staff(Command::RegisterResource(command))
    }

    pub(super) fn unregister_resource(&mut self) -> (Caller, Command) {
        let is_registered = |key: &KeyRecord| key.registrations > 0;
        let key = with_key!(self, self.key_where(KeyAction::Unregister, is_registered)).id;
        let resource = self.resource_of(key).unwrap_or_else(|| self.text());
        self.by_staff(Command::UnregisterResource(UnregisterResource { key, resource }))
    }

    fn resource_of(&mut self, key: KeyId) -> Option<String> {
        let registrations = self.state().registrations(key);
        self.one_of(&registrations).map(|it| it.resource)
    }

    /// Repeats a use that was granted, or asks for a new one.
    pub(super) fn use_key(&mut self) -> (Caller, Command) {
        if let Some(request) =
            self.request_in(&ApprovalState::Granted).filter(|request| request.bulk.is_none())
        {
            let (principal, credential) = (request.requested_by, request.credential.clone());
            return (Caller::Principal { principal, credential }, request.command());
        }
        let key = with_key!(self, self.key_for(KeyAction::Decrypt));
        let (version, hash) = (key.primary_version, [self.serial as u8; 32]);
        let purposes = [
            KeyUsePurpose::Encrypt { bytes: self.serial, context: None },
            KeyUsePurpose::Decrypt { ciphertext: hash },
            KeyUsePurpose::Rewrap { ciphertext: hash },
            KeyUsePurpose::Export { version },
            KeyUsePurpose::Versions {
                versions: (1..=version).collect(),
                part: VersionPart::Material,
            },
            KeyUsePurpose::Mac { version, message: hash },
            KeyUsePurpose::PublicKey { version },
        ];
        let purpose = self.rng.pick(&purposes).clone();
        self.by_staff(Command::UseKey(UseKey { key: key.id, purpose }))
    }

    pub(super) fn count_uses(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::Decrypt));
        let count = KeyUseCount {
            key: key.id,
            version: key.primary_version,
            operation: Operation::Decrypt,
            principal: principal_id("mary"),
            count: 1 + self.rng.below(100),
            last_ms: self.now_ms(),
            details: self.maybe(50, |it| (Default::default(), it.now_ms() - SECOND)),
        };
        let keep_days = self.maybe(50, |_| 30);
        let report = UsageReportId { process: id("process", "workload"), number: self.serial };
        let phases = [ReporterPhase::Idle, ReporterPhase::Counting, ReporterPhase::Backlog];
        let status = |it: &mut Self| ReporterStatus {
            phase: *it.rng.pick(&phases),
            since_ms: it.now_ms() - SECOND,
            has_dropped: it.rng.chance(10),
            departed: it.maybe(10, |_| MemberId(2)).into_iter().collect(),
        };
        let (member, status) = (MemberId(1 + self.rng.below(2)), self.maybe(80, status));
        let credentials = self.maybe(50, |it| {
            let (credential, principal) = (token_id("mary").to_string(), principal_id("mary"));
            vec![CredentialUse { credential, principal, at_ms: it.now_ms(), certificate: None }]
        });
        let command =
            CountUses { member, report, counts: vec![count], status, credentials, keep_days };
        (Caller::Cluster, Command::CountUses(command))
    }

    pub(super) fn sync_key(&mut self) -> (Caller, Command) {
        let key = with_key!(self, self.key_for(KeyAction::Read)).id;
        self.by_staff(Command::SyncKey(SyncKey { key }))
    }
}
