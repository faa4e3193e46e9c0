//! Authorizing a single key use that needs approval. The operation itself runs on a node, outside the state machine.

use crate::access::Authenticated;
use crate::access::roles::Action;
use crate::feature_levels;
use crate::ids::KeyId;
use crate::keys::{self, use_permit};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, ObjectKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use aws_lc_rs::digest::{SHA256, digest};
use minicbor::{Decode, Encode};

/// Authorizes one use of a key. A node proposes it before the operation, only if an approval policy covers the use.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UseKey {
    /// The key to use.
    #[n(0)]
    pub key: KeyId,
    /// The operation to authorize.
    #[n(1)]
    pub purpose: KeyUsePurpose,
}

/// A key use as approvers see it. It never contains a hash of plaintext, which would let a reader test guesses.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum KeyUsePurpose {
    /// Encrypt data.
    #[n(0)]
    Encrypt {
        /// The size of the plaintext in bytes.
        #[n(0)]
        bytes: u64,
    },
    /// Generate a data key.
    #[n(1)]
    DataKey {
        /// The size of the data key in bytes.
        #[n(0)]
        bytes: u64,
    },
    /// Decrypt a ciphertext.
    #[n(2)]
    Decrypt {
        /// The SHA-256 hash of the ciphertext.
        #[cbor(n(0), with = "minicbor::bytes")]
        ciphertext: [u8; 32],
    },
    /// Re-encrypt a ciphertext under the newest key version.
    #[n(3)]
    Rewrap {
        /// The SHA-256 hash of the ciphertext.
        #[cbor(n(0), with = "minicbor::bytes")]
        ciphertext: [u8; 32],
    },
    /// Export the key material.
    #[n(4)]
    Export {
        /// The key version to export.
        #[n(0)]
        version: u32,
    },
}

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
