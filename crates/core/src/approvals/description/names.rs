//! The names and times that descriptions of commands use.

use crate::ids::{InstanceId, KeyId, PrincipalId, RingId, TokenId};

/// Resolves ids to names in command descriptions. The defaults print ids, as an offline verifier must.
pub trait NameResolver {
    /// Formats a time given in milliseconds since the Unix epoch.
    fn time(&self, at_ms: u64) -> String;

    /// Names a key, without the word "key".
    fn key(&self, id: KeyId) -> String {
        id.to_string()
    }

    /// Names an instance, without the word "instance".
    fn instance(&self, id: InstanceId) -> String {
        id.to_string()
    }

    /// Names a key ring, without the words "key ring".
    fn ring(&self, id: RingId) -> String {
        id.to_string()
    }

    /// Names a principal.
    fn principal(&self, id: PrincipalId) -> String {
        id.to_string()
    }

    /// Returns the principal that a token or an access key belongs to.
    fn token_owner(&self, _: TokenId) -> Option<PrincipalId> {
        None
    }

    /// Returns the principal that has the credential with this ID.
    fn credential_owner(&self, _: &str) -> Option<PrincipalId> {
        None
    }
}

/// Builds the phrases of a command description from [`NameResolver`].
pub(crate) struct CommandDescriber<'a> {
    pub(crate) names: &'a dyn NameResolver,
}
