//! Generates the commands on instances, key rings and import parameters.

use super::*;
use conclave_core::ids::{ImportId, InstanceId, RingId};
use conclave_core::instances::model::{InstanceRecord, KeyDefaults};
use conclave_core::instances::rules::{InstanceRules, KeyAdmission};
use conclave_core::keys::client_cache::MessageFormat;
use conclave_core::keys::lifecycle::{DeletionPolicyChange, DeletionPreset, RestoredKeyState};
use conclave_formats::names::DISABLE_UPSERT;

impl Workload {
    /// Picks an instance that is `suitable`, or else the default one.
    fn instance_where(&mut self, suitable: impl Fn(&InstanceRecord) -> bool) -> InstanceId {
        let mut instances = self.state().instances();
        instances.retain(suitable);
        self.one_of(&instances).map_or_else(home, |instance| instance.id)
    }

    pub(super) fn open_instance(&mut self) -> InstanceId {
        self.instance_where(|instance| instance.closing.is_none())
    }

    pub(super) fn ring_in(&mut self, instance: InstanceId) -> RingId {
        let rings = self.state().rings(instance);
        self.one_of(&rings).map_or(instance.default_ring(), |ring| ring.id)
    }

    /// Returns a change of a deletion policy. Most windows are short enough to elapse during a run.
    pub(super) fn windows(&mut self) -> DeletionPolicyChange {
        let hours = |it: &mut Self| it.rng.below(3) * HOUR;
        let short = self.maybe(60, |it| [hours(it), hours(it), hours(it)]);
        let flag = |it: &mut Self| it.maybe(10, Self::flip);
        let states = [RestoredKeyState::AskedFrom, RestoredKeyState::Enabled];
        DeletionPolicyChange {
            preset: self.maybe(25, |it| *it.rng.pick(&DeletionPreset::ALL)),
            grace_ms: self.maybe(70, hours),
            restore_window_ms: short.map(|[restore_ms, ..]| restore_ms),
            purge_floor_ms: short.map(|[restore_ms, floor_ms, _]| floor_ms.min(restore_ms)),
            auto_purge_ms: short.map(|[restore_ms, _, later_ms]| restore_ms + 24 * later_ms),
            delete_now: flag(self),
            rotate_while_disabled: flag(self),
            rotate_while_pending: flag(self),
            restore_to: self.maybe(20, |it| *it.rng.pick(&states)),
            disable_deactivated: flag(self),
            enable_cooldown_ms: self.maybe(10, |it| it.rng.below(5) * SECOND),
            restore_cooldown_ms: self.maybe(10, |it| it.rng.below(5) * SECOND),
            rotate_cooldown_ms: self.maybe(20, |it| it.rng.below(5) * SECOND),
            rotation_restarts: flag(self),
            drops_history: self.maybe(40, Self::flip),
            locks_grants: flag(self),
        }
    }

    pub(super) fn create_instance(&mut self) -> (Caller, Command) {
        let command = CreateInstance {
            id: InstanceId(self.fresh_id()),
            name: self.text(),
            policy: self.windows(),
            annotations: self.maybe(30, Self::labels),
        };
        self.by_staff(Command::CreateInstance(command))
    }

    pub(super) fn set_instance_policy(&mut self) -> (Caller, Command) {
        let extras = |it: &mut Self| {
            let mut extras = it.policy_extras();
            extras.annotations.insert(DISABLE_UPSERT.to_owned(), it.flip().to_string());
            extras
        };
        let command = SetInstancePolicy {
            instance: self.open_instance(),
            policy: self.maybe(70, Self::windows).unwrap_or_default(),
            rules: self.maybe(30, Self::instance_rules),
            extras: self.maybe(50, extras),
            name: self.maybe(10, Self::text),
        };
        self.by_staff(Command::SetInstancePolicy(command))
    }

    fn instance_rules(&mut self) -> InstanceRules {
        let admission = |it: &mut Self| KeyAdmission {
            no_generated_keys: it.rng.chance(10),
            no_generated_secrets: it.rng.chance(10),
            no_imported_keys: it.rng.chance(10),
            no_imported_secrets: it.rng.chance(10),
            no_plain_imports: it.flip(),
        };
        let networks = |it: &mut Self| {
            let network = it.rng.pick(&["192.0.2.0/24", "192.0.2.0/25"]).parse().unwrap();
            it.maybe(70, |_| network).into_iter().collect()
        };
        InstanceRules {
            rotate_every_ms: self.maybe(30, Self::period),
            admission: self.maybe(50, admission),
            metrics: self.maybe(30, Self::flip),
            networks: self.maybe(30, networks),
            private_only: self.maybe(20, Self::flip),
        }
    }

    pub(super) fn delete_instance(&mut self) -> (Caller, Command) {
        let state = self.state();
        let mut empty = state.instances();
        empty.retain(|it| it.id != home() && state.keys_of(it.id, None, 1).is_empty());
        let Some(instance) = self.one_of(&empty) else { return self.create_instance() };
        self.by_staff(Command::DeleteInstance(DeleteInstance { instance: instance.id }))
    }

    pub(super) fn close_instance(&mut self) -> (Caller, Command) {
        let instance = self.instance_where(|it| it.id != home() && it.closing.is_none());
        let only_destroyed = self.maybe(25, |_| true);
        self.by_staff(Command::CloseInstance(CloseInstance { instance, only_destroyed }))
    }

    pub(super) fn reopen_instance(&mut self) -> (Caller, Command) {
        let instance = self.instance_where(|instance| instance.closing.is_some());
        self.by_staff(Command::ReopenInstance(ReopenInstance { instance }))
    }

    pub(super) fn set_deletion_floor(&mut self) -> (Caller, Command) {
        let floor_ms = self.maybe(30, |_| HOUR).unwrap_or(0);
        self.by_staff(Command::SetDeletionFloor(SetDeletionFloor { floor_ms }))
    }

    pub(super) fn set_quota(&mut self) -> (Caller, Command) {
        let command = SetQuota {
            instance: self.open_instance(),
            keys: self.maybe(60, |it| *it.rng.pick(&[0, 30, 500])),
            calls_per_second: self.maybe(60, |it| *it.rng.pick(&[0, 10, 500])),
        };
        self.by_staff(Command::SetQuota(command))
    }

    pub(super) fn create_ring(&mut self) -> (Caller, Command) {
        let (id, instance, name) = (RingId(self.fresh_id()), self.open_instance(), self.text());
        self.by_staff(Command::CreateRing(CreateRing { id, instance, name }))
    }

    pub(super) fn set_ring_defaults(&mut self) -> (Caller, Command) {
        let instance = self.open_instance();
        let defaults = KeyDefaults {
            algorithm: self.maybe(30, |it| *it.rng.pick(&Algorithm::ALL)),
            rotate_every_ms: self.maybe(40, Self::period),
            max_cache_age_s: self.maybe(40, |it| *it.rng.pick(&[60, 300])),
            message_format: self.maybe(20, |_| MessageFormat::Derived),
        };
        let command = SetRingDefaults { instance, ring: self.ring_in(instance), defaults };
        self.by_staff(Command::SetRingDefaults(command))
    }

    pub(super) fn apply_manifest(&mut self) -> (Caller, Command) {
        let mut kinds: Vec<_> =
            (0..=self.rng.below(2)).map(|_| *self.rng.pick(&ApplyManifest::PARTS)).collect();
        kinds.sort_by_key(|kind| *kind == CommandKind::SetApprovalPolicy);
        let parts =
            kinds.into_iter().map(|kind| (super::commands::row(kind).generate)(self).1).collect();

        let scope = if self.rng.chance(80) {
            Scope::Cluster
        } else {
            Scope::Instance(self.open_instance())
        };
        let digest = self.rng.bytes(32).try_into().unwrap();
        let command = ApplyManifest { scope, parts, proposes: self.rng.chance(15), digest };
        self.by_staff(Command::ApplyManifest(command))
    }

    pub(super) fn onboard_team(&mut self) -> (Caller, Command) {
        let instance = self.open_instance();
        let present = self.state().instance(instance).and_then(|it| it.login_prefixes);
        let command = OnboardTeam {
            instance,
            people: Vec::from_iter(self.maybe(50, Self::newcomer)),
            add_prefixes: self
                .maybe(70, |it| format!("conclave://test/principal/{}-", it.text()))
                .into_iter()
                .collect(),
            remove_prefixes: present.into_iter().flatten().filter(|_| self.flip()).collect(),
        };
        self.by_staff(Command::OnboardTeam(command))
    }

    pub(super) fn delete_ring(&mut self) -> (Caller, Command) {
        let instance = self.instance_where(|it| it.closing.is_none() && it.rings > 1);
        let mut rings = self.state().rings(instance);
        rings.retain(|ring| ring.id != instance.default_ring());
        let Some(ring) = self.one_of(&rings) else { return self.create_ring() };
        let force = self.flip();
        self.by_staff(Command::DeleteRing(DeleteRing { instance, ring: ring.id, force }))
    }

    pub(super) fn create_import_params(&mut self) -> (Caller, Command) {
        let command = CreateImportParams {
            instance: home(),
            id: ImportId(self.fresh_id()),
            public: vec![0x4a; 5],
            private: self.material(),
            nonce: [0x4b; 12],
            life_ms: DAY,
            retrievals: self.maybe(80, |_| 2),
            scope: self.maybe(30, |it| Scope::Ring(home(), it.ring_in(home()))),
        };
        self.by_staff(Command::CreateImportParams(command))
    }

    pub(super) fn take_import_params(&mut self) -> (Caller, Command) {
        let params = self.state().import_params_of(home());
        let Some(params) = self.one_of(&params) else { return self.create_import_params() };
        let command = TakeImportParams { instance: home(), id: params.id, scope: params.scope };
        self.by_staff(Command::TakeImportParams(command))
    }
}
