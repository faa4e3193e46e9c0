//! Allowing or forbidding local encryption.

use super::SetCacheAge;
use crate::keys::lifecycle::KeyAction;
use crate::keys::model::KeyRecord;
use crate::keys::{decide, on_key};
use crate::limits::MAX_CACHE_AGE_S;
use crate::machine::prelude::*;

impl CommandRules for SetCacheAge {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("SetCacheAge", Action::SetKeyPolicy, self.key)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::default().and("max_cache_age_s", self.max_age_s)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::SetPolicy, step.now_ms)?;
            let max_cache_age_s = Some(self.max_age_s.min(MAX_CACHE_AGE_S));
            if self.max_age_s > 0 {
                KeyRecord { max_cache_age_s, ..key.clone() }
                    .cache_age_s(step.read().approval_policy().as_ref())?;
            }
            key.max_cache_age_s = max_cache_age_s;
            Ok(next)
        })
    }
}
