//! Creating import parameters: a public key with which clients wrap the key material that they import.

use super::CreateImportParams;
use crate::instances::model::{ImportParams, ImportParamsFetchLimit};
use crate::keys::rotation;
use crate::machine::prelude::*;
use crate::{instances, limits, seal};

impl CommandRules for CreateImportParams {
    fn about(&self) -> CommandSpec {
        let place = Scope::Instance(self.instance);
        CommandSpec::of_place("CreateImportParams", Action::CreateKey, place)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let seal = seal::confirmed(step.state)?;
        let instance = instances::find_open(step, self.instance)?.id;
        rotation::accept_generation(&seal, &self.private)?;
        let expires_at_ms = step.access_expiry_ms(self.life_ms)?;
        let now_ms = step.time.rights_ms();
        let (over, mut good): (Vec<_>, Vec<_>) = step
            .read()
            .import_params_of(instance)
            .into_iter()
            .partition(|params| params.expires_at_ms <= now_ms);
        let surplus = (good.len() + 1).saturating_sub(limits::IMPORT_PARAMS_PER_INSTANCE);
        for params in over.into_iter().chain(good.drain(..surplus)) {
            step.state.delete_import_params(instance, params.id);
        }
        let retrievals = self.retrievals.map(|most| ImportParamsFetchLimit { most, left: most });
        let params = ImportParams {
            id: self.id,
            public: self.public.clone(),
            private: self.private.clone(),
            nonce: self.nonce,
            created_at_ms: step.now_ms,
            created_by: step.principal,
            expires_at_ms,
            retrievals,
        };
        step.state.put_import_params(instance, &params);
        Ok(Effect::ImportParams { instance, id: self.id })
    }
}
