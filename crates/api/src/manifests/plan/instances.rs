//! Plans instances, key rings and the backup schedule.

use super::{Described, Planner, Stop, changed};
use crate::access::teams;
use crate::instances::defaults;
use crate::keys::parse_deletion_policy::policy_change;
use conclave_core::ids::{InstanceId, RingId};
use conclave_core::machine::command::{
    Command, CreateInstance, CreateRing, OnboardTeam, ScheduleBackups, Scope, SetInstancePolicy,
    SetQuota, SetRingDefaults,
};
use conclave_core::machine::outcome::ObjectKind;
use conclave_proto::v1;
use conclave_service::backup::scheduled;
use conclave_service::error::ApiError;
use conclave_service::request::selector;

impl Planner<'_> {
    pub(super) fn instance(&mut self, entry: &v1::ManifestInstance) -> Result<(), Stop> {
        let name = selector::group_name(&entry.name)?;
        self.covers(Some(&name))?;
        let policy = policy_change(entry.policy.as_ref())?;
        if self.state().instance_named(&name).is_none() {
            let (id, policy) = (InstanceId(self.new_id()), policy.clone().for_new_instance());
            self.push(Command::CreateInstance(CreateInstance {
                id,
                name: name.clone(),
                policy,
                annotations: None,
            }))?;
        }

        let present = self.find_instance(&name)?;
        let (instance, quota) = (present.id, present.quota.unwrap_or_default());
        self.describe(Described::Place(Scope::Instance(instance)))?;
        if policy.of(&present.policy) != present.policy {
            let set = SetInstancePolicy { instance, policy, rules: None, extras: None, name: None };
            self.push(Command::SetInstancePolicy(set))?;
        }

        let is_higher = |keys: &_| quota.keys != 0 && (*keys == 0 || *keys > quota.keys);
        let keys = entry.keys.filter(is_higher);
        let calls_per_second = changed(entry.calls_per_second, quota.calls_per_second);
        if keys.is_some() || calls_per_second.is_some() {
            self.push(Command::SetQuota(SetQuota { instance, keys, calls_per_second }))?;
        }

        let Some(list) = &entry.login_prefixes else { return Ok(()) };
        let wanted = teams::prefixes("login_prefixes", &list.items, &self.node.ctx.config)?;
        let present = present.login_prefixes.unwrap_or_default();
        let (add_prefixes, remove_prefixes) = (&wanted - &present, &present - &wanted);
        let mut issuers = add_prefixes.iter().filter_map(|prefix| teams::issuer_of(prefix));
        if let Some(unknown) = issuers.find(|name| self.state().issuer(name).is_none()) {
            return Err(ApiError::not_found(ObjectKind::Issuer, unknown).into());
        }
        if wanted != present {
            let team = OnboardTeam { instance, people: Vec::new(), add_prefixes, remove_prefixes };
            self.push(Command::OnboardTeam(team))?;
        }
        Ok(())
    }

    /// This follows the keys, because an instance can have more of them than its quota.
    pub(super) fn lower_key_quota(&mut self, entry: &v1::ManifestInstance) -> Result<(), Stop> {
        let present = self.find_instance(&selector::group_name(&entry.name)?)?;
        let keys = changed(entry.keys, present.quota.unwrap_or_default().keys);
        if keys.is_none() {
            return Ok(());
        }
        self.push(Command::SetQuota(SetQuota {
            instance: present.id,
            keys,
            calls_per_second: None,
        }))
    }

    pub(super) fn key_ring(&mut self, entry: &v1::ManifestKeyRing) -> Result<(), Stop> {
        let (instance, name) = self.within(&entry.name)?;
        if self.state().ring_named(instance.id, name).is_none() {
            let (id, name) = (RingId(self.new_id()), selector::ring_name(name)?);
            self.push(Command::CreateRing(CreateRing { id, instance: instance.id, name }))?;
        }

        let (instance, ring) = self.find_ring(&entry.name)?;
        self.describe(Described::Place(Scope::Ring(instance, ring)))?;
        let present =
            self.state().ring(instance, ring).and_then(|it| it.defaults).unwrap_or_default();
        let defaults = defaults::changed(present, &entry.defaults.clone().unwrap_or_default())?;
        if defaults != present {
            self.push(Command::SetRingDefaults(SetRingDefaults { instance, ring, defaults }))?;
        }
        Ok(())
    }

    pub(super) fn backups(&mut self, entry: &v1::BackupSchedule) -> Result<(), Stop> {
        self.covers(None)?;
        let present = self.state().machine().backups;
        let schedule = Some(scheduled::merged(entry, present.clone())?);
        if schedule != present {
            self.node.ctx.refuse_in_rehearsal("writes no scheduled backups")?;
            self.push(Command::ScheduleBackups(ScheduleBackups { schedule }))?;
        }
        Ok(())
    }
}
