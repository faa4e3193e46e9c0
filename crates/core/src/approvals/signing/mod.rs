//! The keys with which approvers sign, and their signatures. Nodes and offline verifiers share this code.
//!
//! The formats are those of OpenSSH's `PROTOCOL.sshsig` and `PROTOCOL.u2f`, for Ed25519 and P-256 only. Replicas must
//! agree on every signature, so accepting another form needs a feature level.

mod key;
mod passkey;
mod rule;
mod signature;
mod ssh_signature;
mod wire;

pub use key::{SigningKey, SigningKeyError};
pub use passkey::{Assertion, relying_party};
pub use rule::SigningRule;
pub use signature::{ApproverSignature, passkey_challenge, plain_message, ssh_message};
pub use ssh_signature::{SSH_NAMESPACE, SignatureError};
