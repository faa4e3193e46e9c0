//! The Ed25519 key with which unsealed members sign commands and backups.

use crate::codec::Encodable;
use crate::keys::wrapped::WrappedMaterial;
use crate::machine::declaration::{Declaration, decide};
use aws_lc_rs::signature::{ED25519, UnparsedPublicKey};
use minicbor::{Decode, Encode};
use std::cell::RefCell;

/// The key pair that signs commands, as stored in the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CommandKey {
    /// The Ed25519 public key.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub public: [u8; 32],
    /// The private key, wrapped by each wrapping key in ascending order of generation. Unwrapping a copy also proves
    /// that a wrapping key belongs to this cluster.
    #[n(1)]
    pub wrapped: Vec<WrappedMaterial>,
}

impl CommandKey {
    /// Whether `signature` over `message` was made with this key, and thus by an unsealed member.
    pub fn has_signed(&self, message: &[u8], signature: &[u8; 64]) -> bool {
        is_signed(&self.public, message, signature)
    }

    pub(crate) fn declare(&self, record: &mut Declaration) {
        decide!(
            Self { public: record.fact("command_key", public), wrapped: record.secret(wrapped) } =
                self
        );
    }
}

/// Verifies a signature. Caches the last valid one, since consecutive proposals often share a batch signature.
pub fn is_signed(key: &[u8; 32], message: &[u8], signature: &[u8; 64]) -> bool {
    thread_local! {
        static LAST: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    }
    let all = [key, &signature[..], message].concat();
    if LAST.with_borrow(|last| *last == all) {
        return true;
    }
    let is_good = UnparsedPublicKey::new(&ED25519, key).verify(message, signature).is_ok();
    if is_good {
        LAST.set(all);
    }
    is_good
}

impl Encodable for CommandKey {}
