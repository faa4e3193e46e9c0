//! Creating a key.

use super::CreateKey;
use super::set_alias::is_free;
use crate::instances::check_open;
use crate::keys::lifecycle::KeyState;
use crate::keys::model::KeyRecord;
use crate::keys::{self, check_texts, rotation};
use crate::machine::outcome::KeyKindProblem;
use crate::machine::prelude::*;
use crate::{feature_levels, instances, seal};

impl CommandRules for CreateKey {
    fn about(&self) -> CommandSpec {
        CommandSpec {
            name: if self.is_imported() { "ImportKey" } else { "CreateKey" },
            given_by: RequiredCaller::Principal(Action::CreateKey),
            acts_on: CommandTarget::NewKey(self.key, Scope::Ring(self.instance, self.ring)),
        }
    }

    fn since(&self) -> u32 {
        let of_origin = if self.origin.is_some() { feature_levels::IMPORTS } else { 1 };
        of_origin.max(self.algorithm.spec().since)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let seal = seal::confirmed(step.state)?;
        let now_ms = step.now_ms;
        let instance = step.read().instance(self.instance);
        let instance = instance.ok_or(Refusal::NotFound { what: ObjectKind::Instance })?;
        check_open::is_open(instance.closing)?;
        instances::has_room(step, &instance)?;
        if step.read().ring(self.instance, self.ring).is_none() {
            return Err(Refusal::NotFound { what: ObjectKind::Ring });
        }
        if step.read().key(self.key).is_some() || step.read().tombstone(self.key.0).is_some() {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Key });
        }
        if let Some(alias) = &self.alias {
            is_free(step, self.instance, alias)?;
        }
        if self.is_imported() && self.rotate_every_ms.is_some() {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::Imported });
        }
        let every_ms = self.rotate_every_ms.map(rotation::check_period).transpose()?;
        if self.expires_at_ms.is_some_and(|end| end <= now_ms) {
            return Err(Refusal::ExpiryInThePast);
        }
        check_texts(self.alias.as_deref(), &self.description, &self.labels)?;
        rotation::accept_generation(&seal, &self.material)?;
        let key = KeyRecord {
            id: self.key,
            instance: self.instance,
            ring: self.ring,
            aliases: self.alias.iter().cloned().collect(),
            algorithm: self.algorithm,
            state: KeyState::Enabled,
            description: self.description.clone(),
            labels: self.labels.clone(),
            primary_version: 1,
            created_at_ms: now_ms,
            created_by: step.principal,
            expires_at_ms: self.expires_at_ms,
            policy: instance.policy,
            rotation: every_ms.map(|every_ms| rotation::schedule(every_ms, now_ms)),
            rotated_at_ms: None,
            disabled_at_ms: None,
            deletion: None,
            registrations: 0,
            protecting: 0,
            history: 0,
            revision: 1,
            changed_at: step.index,
            approvals: instance.approvals,
            turned_at: None,
            origin: self.origin,
            updated_at_ms: None,
            told_end_ms: None,
            usage_limit: None,
            skipped_versions: None,
        };
        if let Some(policy) = &key.approvals {
            instances::note_approvals(step, key.instance, policy);
        }
        Ok(keys::add(step, key, self.about().name, &self.material))
    }
}

impl CreateKey {
    fn is_imported(&self) -> bool {
        self.origin.is_some_and(|origin| origin.imported)
    }
}
