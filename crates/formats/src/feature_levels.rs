//! The feature levels that clients must know too, because a node of an earlier release ignores a field instead of refusing it.

/// From this level on, an audit record says all that its command did, and custodians have names.
pub const COMPLETE_RECORDS: u32 = 15;

/// From this level on, the creator of a PKCS #11 key can store its certificates with the action `CreateKey`.
pub const CREATORS_CERTIFICATES: u32 = 15;

/// From this level on, approvals can be signed through OpenSSH, and a policy can require security keys.
pub const SSH_SIGNATURES: u32 = 15;
