//! How audit records name the credential of a call. They hold only public identifiers, never a secret or its hash.

use super::attributes::AuditFacts;
use crate::ids::TokenId;
use std::fmt;
use std::sync::Arc;

/// The ID under which listings show a credential.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CredentialId {
    /// A token or an access key.
    Token(TokenId),
    /// A certificate's SAN URI, a JWT subject or pattern, or `operator:NAME`.
    Named(Arc<str>),
}

impl CredentialId {
    /// The inverse of `to_string`.
    pub fn parse(text: &str) -> Self {
        text.parse().map_or_else(|_| Self::Named(text.into()), |id| Self::Token(TokenId(id)))
    }
}

impl fmt::Display for CredentialId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Token(id) => id.fmt(f),
            Self::Named(name) => f.write_str(name),
        }
    }
}

/// The credential behind a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallerCredential {
    /// The lasting credential, which an Administrator would revoke.
    pub id: CredentialId,
    /// The `sub` claim, if that credential accepts JWTs.
    pub subject: Option<Arc<str>>,
    /// The session, login token or temporary credential that the caller presented in its place.
    pub session: Option<TokenId>,
}

impl From<CredentialId> for CallerCredential {
    fn from(id: CredentialId) -> Self {
        Self { id, subject: None, session: None }
    }
}

impl CallerCredential {
    /// Reads the credential from a record's attributes.
    pub fn of_facts(facts: &AuditFacts) -> Option<Self> {
        let session = facts.0.get(AuditFacts::CALLER_SESSION).and_then(|id| id.parse().ok());
        Some(Self {
            id: CredentialId::parse(facts.0.get(AuditFacts::CALLER_CREDENTIAL)?),
            subject: facts.0.get(AuditFacts::CALLER_SUBJECT).map(|it| it.as_str().into()),
            session: session.map(TokenId),
        })
    }
}

impl AuditFacts {
    pub(crate) fn with_credential(mut self, credential: Option<&CallerCredential>) -> Self {
        let Some(CallerCredential { id, subject, session }) = credential else { return self };

        match id {
            CredentialId::Token(token) => self.set(Self::CALLER_CREDENTIAL, token),
            CredentialId::Named(name) => self.set(Self::CALLER_CREDENTIAL, &&**name),
        }
        self.set(Self::CALLER_SUBJECT, &subject.as_deref());
        self.set(Self::CALLER_SESSION, session);
        self
    }
}
