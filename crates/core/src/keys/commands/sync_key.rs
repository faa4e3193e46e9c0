//! Repeating the notification of a key's state, for services that have missed it.

use super::SyncKey;
use crate::keys::history::{EventKind, HistoryRecord};
use crate::machine::prelude::*;
use crate::{keys, limits};

const NAME: CommandName = CommandName::SyncKey;

impl CommandRules for SyncKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key(NAME, Action::SyncKey, self.key)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let key = step.key.take().ok_or(Refusal::NotFound { what: ObjectKind::Key })?;
        // As in Key Protect, a rotation counts as a notification, and the creation does not.
        let has_notified = |entry: &&HistoryRecord| {
            let has_changed = entry.from.is_some() && entry.from != entry.to;
            has_changed || (entry.action == NAME.as_str() && entry.refused.is_none())
        };
        let history = step.read().history(key.id);
        let last_ms =
            history.iter().rfind(has_notified).map(|entry| entry.at_ms).max(key.rotated_at_ms);
        let from_ms = last_ms.map_or(0, |at_ms| at_ms.saturating_add(limits::SYNC_COOLDOWN_MS));
        if step.now_ms < from_ms {
            return Err(Refusal::SyncTooEarly { from_ms });
        }
        step.raise(
            &key,
            step.now_ms,
            EventKind::StateChanged { from: Some(key.state), to: Some(key.state) },
        );
        let effect = keys::effect(&key);
        keys::note_unchanged(step, key, NAME.as_str(), None);
        Ok(effect)
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { key: record.key(key) } = self);

        record.text(&|words| format!("notify the subscribers of {} again", words.key(key)));
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
