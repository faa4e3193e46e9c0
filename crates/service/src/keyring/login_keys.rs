//! What an unsealed node keeps to read login tokens. A seal wipes it with the wrapping keys.

use crate::access::login_contents::OpenedLogin;
use conclave_core::seal::model::SealRecord;
use conclave_crypto::WrappingKey;
use conclave_crypto::identity::login_key::{LoginContext, LoginKey};
use conclave_formats::token::login::LoginToken;
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Each takes about 1 KiB, and more with a long JWT. The cache is emptied when it is full.
const MAX_OPENED: usize = 1_024;

/// The login key of the last retired wrapping key, and the tokens that were read recently.
#[derive(Default)]
pub(crate) struct LoginKeys {
    /// Lets logins outlast a wrapping key rotation.
    retired: Option<LoginKey>,
    /// Saves a decryption and the verification of a signature. Whether a login is valid is checked on every call.
    opened: RwLock<BTreeMap<[u8; 32], Arc<OpenedLogin>>>,
}

/// Returns the history to which the logins under this seal record belong.
pub(crate) fn context_of(seal: &SealRecord) -> LoginContext {
    LoginContext { keyspace_id: seal.keyspace.0, lineage: seal.lineage }
}

impl LoginKeys {
    /// Keeps the login key of a wrapping key that is being dropped, in place of the previous one.
    pub(super) fn retire(&mut self, wrapping: &WrappingKey) {
        *self = Self { retired: Some(LoginKey::of(wrapping)), ..Self::default() };
    }

    pub(super) fn retired(&self, generation: u32) -> Option<&LoginKey> {
        self.retired.as_ref().filter(|key| key.generation() == generation)
    }

    /// Returns the contents of a token, and calls `open` if they are not cached. Only an authentic token changes the cache.
    pub(crate) fn cached(
        &self,
        token: &LoginToken,
        context: LoginContext,
        open: impl FnOnce() -> Option<OpenedLogin>,
    ) -> Option<Arc<OpenedLogin>> {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&context.lineage.unwrap_or_default()).update(&token.generation.to_be_bytes());
        hasher.update(token.instance.unwrap_or_default().as_bytes()).update(&token.ciphertext);
        let id = *hasher.finalize().as_bytes();
        if let Some(found) = self.opened.read().get(&id) {
            return Some(found.clone());
        }
        let found = Arc::new(open()?);
        let mut opened = self.opened.write();
        if opened.len() >= MAX_OPENED {
            opened.clear();
        }
        opened.insert(id, found.clone());
        Some(found)
    }
}
