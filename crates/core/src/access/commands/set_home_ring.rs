//! Setting a principal's home ring, into which its new keys go unless it names another ring.

use super::SetHomeRing;
use crate::access::model::PrincipalRecord;
use crate::access::services;
use crate::access::{HeldRoles, Resource};
use crate::machine::prelude::*;
use crate::{instances, seal};

impl CommandRules for SetHomeRing {
    fn about(&self) -> CommandSpec {
        let ring = Scope::Ring(self.instance, self.ring);
        CommandSpec::of_place(CommandName::SetHomeRing, Action::BindRole, ring)
    }

    /// The roles on the ring will cover keys that they would otherwise not.
    fn widens_rights(&self, _: &ApplyContext) -> bool {
        true
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        instances::find_open(step, self.instance)?;
        let mut principal =
            services::find_for(step, self.principal, Resource::Instance(self.instance))?;
        let objects_before = principal.object_ring();
        let mut homes = principal.home_rings.clone().unwrap_or_default();
        if self.is_home {
            self.check_present_ring(step, who, &principal)?;
            let ring = step.read().ring(self.instance, self.ring);
            ring.ok_or(Refusal::NotFound { what: ObjectKind::Ring })?;
            homes.insert(self.instance, self.ring);
        } else if homes.remove(&self.instance).is_some_and(|ring| ring != self.ring) {
            return Err(Refusal::Superseded);
        }
        homes.retain(|instance, _| step.read().instance(*instance).is_some());
        // The Manager of another instance can add a home ring there, which must not divert the principal's objects.
        let kept = principal.home_instance.filter(|it| homes.contains_key(it));
        principal.home_instance = kept.or(self.is_home.then_some(self.instance));
        principal.home_rings = Some(homes).filter(|homes| !homes.is_empty());

        let loses_objects = objects_before.is_some_and(|(instance, ring)| {
            principal.object_ring() != objects_before
                && step.read().rings_with_objects(instance).contains(&ring)
        });
        step.accept(Consequence::ActiveObject, loses_objects)?;
        step.state.put_principal(&principal);
        Ok(Effect::Principal(self.principal))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                principal: record.since(1, "principal", principal),
                instance: record.since(1, "instance", instance),
                ring: record.since(1, "ring", ring),
                is_home: record.since(1, "is_home", is_home)
            } = self
        );

        record.text(&|words| {
            let principal = words.principal(principal);
            let ring = words.scope(&Scope::Ring(*instance, *ring));
            match is_home {
                true => format!("make {ring} the home ring of {principal}"),
                false => format!("remove {ring} as the home ring of {principal}"),
            }
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        // A ledger is not signed, so it must not decide who can use new keys.
        RestoreRule::Lost
    }
}

impl SetHomeRing {
    /// Checks that the caller also manages the ring into which the principal's keys go at present, if there is one. The
    /// Manager of one ring could otherwise divert the new keys of any application into that ring.
    fn check_present_ring(
        &self,
        step: &ApplyContext,
        who: &Authenticated,
        principal: &PrincipalRecord,
    ) -> Result<(), Refusal> {
        let (state, now_ms) = (step.read(), step.time.rights_ms());
        let present = Resource::Ring(self.instance, principal.ring_for_new_keys(self.instance));
        let of_principal = HeldRoles::bound_to(&state, principal.id, &principal.groups, now_ms);
        let is_in_use = principal.home_ring(self.instance).is_some()
            || of_principal.permit(Action::CreateKey, present).is_ok();
        let may_change = HeldRoles::of(&state, who, now_ms)
            .permit_unrestricted(Action::BindRole, present)
            .is_ok();
        match may_change || !is_in_use {
            true => Ok(()),
            false => Err(Refusal::PermissionDenied { action: Action::BindRole }),
        }
    }
}
