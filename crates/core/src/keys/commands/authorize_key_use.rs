//! Authorizing a single key use that needs approval. The operation itself runs on a node, outside the state machine.

use super::UseKey;
use crate::keys::use_purpose::KeyUsePurpose;
use crate::keys::{self, use_permit};
use crate::machine::prelude::*;

impl CommandRules for UseKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key(CommandName::UseKey, self.purpose.action(), self.key)
    }

    fn since(&self) -> u32 {
        self.purpose.since()
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let action = self.purpose.action();
        let key = step.key.take().ok_or(Refusal::NotFound { what: ObjectKind::Key })?;
        let closing = step.read().instance(key.instance).and_then(|instance| instance.closing);
        use_permit::check_key(&key, closing, self.purpose.operation(), step.now_ms)?;
        if !step.approved_by.is_empty() {
            // Record the approvers in the key's history, as for any other approved command.
            keys::note_unchanged(step, key, self.about().name.as_str(), None);
        }
        Ok(Effect::MayUse { key: self.key, action })
    }

    fn describe(&self, words: &CommandDescriber) -> String {
        let Self { key, purpose } = self;
        purpose.describe(&words.key(key))
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        matches!(self.purpose, KeyUsePurpose::Export { .. }).then(|| {
            "The requester will get the key material. The copy cannot be recalled, and it keeps working after the key is \
             disabled or deleted."
                .to_owned()
        })
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Voided
    }
}
