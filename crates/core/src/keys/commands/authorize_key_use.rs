//! Authorizing a single key use that needs approval. The operation itself runs on a node, outside the state machine.

use super::UseKey;
use crate::approvals::ImpliedAction;
use crate::keys::result_form::VersionPart;
use crate::keys::use_purpose::KeyUsePurpose;
use crate::keys::{self, use_permit};
use crate::machine::prelude::*;

impl CommandRules for UseKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key(CommandName::UseKey, self.purpose.action(), self.key)
    }

    fn since(&self) -> u32 {
        let is_for_several = matches!(self.purpose, KeyUsePurpose::Signatures { .. });
        if is_for_several { crate::feature_levels::SAFE_DEFAULTS } else { 1 }
    }

    fn implied_actions(&self, _: &ApplyContext) -> Vec<ImpliedAction> {
        match self.purpose {
            KeyUsePurpose::ReEncrypt { to, .. } => {
                vec![ImpliedAction { key: to.key, action: Action::Encrypt }]
            }
            _ => Vec::new(),
        }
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

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { key: record.key(key), purpose: purpose.declare(record) } = self);

        record.text(&|words| purpose.describe(&words.key(key), words));
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        let disclosure = match self.purpose {
            KeyUsePurpose::Versions { part: VersionPart::Wrapped { .. }, .. } => {
                "Anybody who can decrypt with the destination key will be able to unwrap the key material."
            }
            KeyUsePurpose::Versions { part: VersionPart::HmacKey, .. } => {
                "The requester will get the HMAC key."
            }
            _ if self.purpose.action() == Action::ExportKey => {
                "The requester will get the key material."
            }
            _ => return None,
        };

        Some(format!(
            "{disclosure} The copy cannot be recalled, and it keeps working after the key is disabled or deleted."
        ))
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Voided
    }
}
