//! Resolves the names in a manifest. One that covers a single instance never looks into another.

use super::{Planner, mistake};
use crate::manifests::export::is_deleted;
use conclave_core::access::model::PrincipalRecord;
use conclave_core::ids::{InstanceId, KeyId, RingId};
use conclave_core::instances::model::InstanceRecord;
use conclave_core::keys::model::KeyRecord;
use conclave_core::machine::command::Scope;
use conclave_core::machine::outcome::ObjectKind;
use conclave_formats::Reason;
use conclave_service::error::ApiError;

impl Planner<'_> {
    /// Checks that the manifest covers this instance, or the cluster for `None`.
    pub(super) fn covers(&self, instance: Option<&str>) -> Result<(), ApiError> {
        match &self.reach.instance {
            Some(only) if Some(only.as_str()) != instance => Err(mistake(
                format!(
                    "this lies outside the instance {only}, which is all that the manifest covers"
                ),
                "move it to a manifest of the cluster",
            )),
            _ => Ok(()),
        }
    }

    pub(super) fn find_instance(&self, name: &str) -> Result<InstanceRecord, ApiError> {
        self.covers(Some(name))?;
        let state = self.state();
        let found = state.instance_named(name).and_then(|id| state.instance(id));
        match found.ok_or_else(|| missing(ObjectKind::Instance, name))? {
            open if open.closing.is_none() => Ok(open),
            _ => Err(ApiError::new(
                Reason::KeyState,
                format!("the instance {name} is closed"),
                "reopen it, or remove it from the manifest",
            )),
        }
    }

    /// Splits `INSTANCE/NAME`.
    pub(super) fn within<'n>(&self, name: &'n str) -> Result<(InstanceRecord, &'n str), ApiError> {
        let parts = name
            .split_once('/')
            .ok_or_else(|| mistake(format!("{name} has no instance"), "write INSTANCE/NAME"))?;
        Ok((self.find_instance(parts.0)?, parts.1))
    }

    pub(super) fn find_ring(&self, name: &str) -> Result<(InstanceId, RingId), ApiError> {
        let (instance, ring) = self.within(name)?;
        let ring = self.state().ring_named(instance.id, ring);
        Ok((instance.id, ring.ok_or_else(|| missing(ObjectKind::Ring, name))?))
    }

    /// Finds a key by `INSTANCE/NAME` or by its ID.
    pub(super) fn find_key(&self, name: &str) -> Result<KeyRecord, ApiError> {
        let state = self.state();
        let found = match name.parse() {
            Ok(id) => state.key(KeyId(id)).filter(|key| {
                state.instance(key.instance).is_some_and(|it| self.covers(Some(&it.name)).is_ok())
            }),
            Err(_) => {
                let (instance, alias) = self.within(name)?;
                state.alias(instance.id, alias).and_then(|id| state.key(id))
            }
        };
        alive(found.ok_or_else(|| missing(ObjectKind::Key, name))?, name)
    }

    pub(super) fn find_scope(&self, name: &str) -> Result<Scope, ApiError> {
        match name.split_once(':') {
            None if name == "cluster" => self.covers(None).map(|()| Scope::Cluster),
            Some(("instance", name)) => Ok(Scope::Instance(self.find_instance(name)?.id)),
            Some(("ring", name)) => {
                self.find_ring(name).map(|(instance, ring)| Scope::Ring(instance, ring))
            }
            Some(("key", name)) => Ok(Scope::Key(self.find_key(name)?.id)),
            _ => Err(ApiError::field(
                "scope",
                "expected cluster, instance:NAME, ring:INSTANCE/NAME or key:INSTANCE/NAME",
            )),
        }
    }

    /// Returns `None` for a disabled principal, which a manifest leaves alone.
    pub(super) fn find_principal(&self, name: &str) -> Result<Option<PrincipalRecord>, ApiError> {
        if let Some((instance, _)) = name.split_once('/') {
            self.covers(Some(instance))?;
        }
        let state = self.state();
        let found = state.principal_named(name).and_then(|id| state.principal(id));
        Ok(Some(found.ok_or_else(|| missing(ObjectKind::Principal, name))?)
            .filter(|it| !it.disabled))
    }
}

pub(super) fn alive(key: KeyRecord, name: &str) -> Result<KeyRecord, ApiError> {
    if !is_deleted(&key) {
        return Ok(key);
    }
    let next = "cancel the deletion or restore the key, or remove it from the manifest";
    Err(ApiError::new(Reason::KeyState, format!("the key {name} is deleted"), next))
}

fn missing(what: ObjectKind, name: &str) -> ApiError {
    ApiError::not_found(what, name).with_next("correct the name, or add an entry for it")
}
