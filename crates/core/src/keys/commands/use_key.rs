//! Authorizing a single key use that needs approval. The operation itself runs on a node, outside the state machine.

use super::{KeyUsePurpose, UseKey};
use crate::feature_levels;
use crate::ids::KeyId;
use crate::keys::{self, use_permit};
use crate::machine::prelude::*;
use aws_lc_rs::digest::{SHA256, digest};

impl KeyUsePurpose {
    /// Describes the decryption of `ciphertext`.
    pub fn decrypt(ciphertext: &[u8]) -> KeyUsePurpose {
        KeyUsePurpose::Decrypt { ciphertext: sha256(ciphertext) }
    }

    /// Describes the re-encryption of `ciphertext`.
    pub fn rewrap(ciphertext: &[u8]) -> KeyUsePurpose {
        KeyUsePurpose::Rewrap { ciphertext: sha256(ciphertext) }
    }

    /// The action that the caller's roles must permit.
    pub fn action(&self) -> Action {
        match self {
            KeyUsePurpose::Encrypt { .. } | KeyUsePurpose::DataKey { .. } => Action::Encrypt,
            KeyUsePurpose::Decrypt { .. } => Action::Decrypt,
            KeyUsePurpose::Rewrap { .. } => Action::Rewrap,
            KeyUsePurpose::Export { .. } => Action::ExportKey,
        }
    }
}

fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut sha256 = [0; 32];
    sha256.copy_from_slice(digest(&SHA256, bytes).as_ref());
    sha256
}

impl CommandRules for UseKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("UseKey", self.purpose.action(), self.key)
    }

    fn since(&self) -> u32 {
        match self.purpose {
            KeyUsePurpose::Encrypt { .. }
            | KeyUsePurpose::DataKey { .. }
            | KeyUsePurpose::Decrypt { .. } => 1,
            KeyUsePurpose::Rewrap { .. } | KeyUsePurpose::Export { .. } => feature_levels::IMPORTS,
        }
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let action = self.purpose.action();
        let key = step.key.take().ok_or(Refusal::NotFound { what: ObjectKind::Key })?;
        let closing = step.read().instance(key.instance).and_then(|instance| instance.closing);
        use_permit::check_key(&key, closing, action, step.now_ms)?;
        if !step.approved_by.is_empty() {
            // Record the approvers in the key's history, as for any other approved command.
            keys::note_unchanged(step, key, self.about().name, None);
        }
        Ok(Effect::MayUse { key: self.key, action })
    }
}
