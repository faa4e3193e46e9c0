//! The identity on whose behalf a command runs.

use super::credentials::jwt_id;
use super::login::{Login, LoginKind};
use crate::ids::{ApprovalId, PrincipalId, TokenId};
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

/// The identity on whose behalf a command runs. The proposing node has verified the credential; `apply` checks that it
/// is still valid at the command's log index.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Caller {
    /// A principal with one of its credentials.
    #[n(0)]
    Principal {
        /// The id of the principal.
        #[n(0)]
        principal: PrincipalId,
        /// The credential that the principal presented.
        #[n(1)]
        credential: CredentialRef,
    },
    /// The holder of an operator certificate from the cluster's CA. This caller works before any principal exists.
    #[n(1)]
    Operator {
        /// Name in the certificate.
        #[n(0)]
        name: String,
    },
    /// A custodian, identified only by holding a valid root key share.
    #[n(2)]
    Custodian,
    /// The cluster itself, for timers and housekeeping. External calls never get this identity.
    #[n(3)]
    Cluster,
}

impl crate::codec::Encodable for Caller {}

impl Caller {
    /// The principal id used in the idempotency table and the audit log.
    pub fn principal(&self) -> PrincipalId {
        match self {
            Self::Principal { principal, .. } => *principal,
            Self::Operator { .. } | Self::Custodian | Self::Cluster => PrincipalId::NOBODY,
        }
    }
}

/// A reference to a credential, with enough data for `apply` to check it again.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CredentialRef {
    /// An API token.
    #[n(0)]
    Token(#[n(0)] TokenId),
    /// A client certificate: its SAN URI, and the SHA-256 of its public key.
    #[n(1)]
    Certificate(#[n(0)] String, #[cbor(n(1), with = "minicbor::bytes")] Option<[u8; 32]>),
    /// An approved request, in place of a credential. Only the state machine creates this variant.
    #[n(2)]
    Approval(#[n(0)] ApprovalId),
    /// A JWT.
    #[n(3)]
    Subject {
        /// The name of the JWT's issuer.
        #[n(0)]
        issuer: String,
        /// The JWT's subject.
        #[n(1)]
        subject: String,
        /// When the JWT expires, in milliseconds since the Unix epoch.
        #[n(2)]
        expires_at_ms: u64,
        /// The groups that the JWT asserts, as `ISSUER:GROUP`, limited to groups with roles. They allow the holder to
        /// request approvals, but never to approve.
        #[n(3)]
        groups: BTreeSet<String>,
        /// The prefix of the pattern that the subject has matched; `None` if the subject itself is a credential.
        #[n(4)]
        pattern: Option<String>,
    },
    /// An access key. Whoever can unseal a backup knows its secret, so it never counts for an approval.
    #[n(4)]
    AccessKey(#[n(0)] TokenId),
    /// A login token, a child token or temporary AWS credentials.
    #[n(5)]
    Login(#[n(0)] Box<Login>),
}

impl CredentialRef {
    /// Whether this is an access key, a child token or temporary AWS credentials, whose requests and votes count for no
    /// approval.
    pub fn never_votes(&self) -> bool {
        match self {
            Self::Login(login) => login.kind != LoginKind::Session,
            _ => matches!(self, Self::AccessKey(_)),
        }
    }

    /// Returns the credential behind a login. Any other credential is its own origin.
    pub fn origin(&self) -> &Self {
        if let Self::Login(login) = self { &login.origin } else { self }
    }

    /// The [`super::credentials::Credential::id`] of a certificate or a JWT.
    pub(crate) fn credential_id(&self) -> Option<String> {
        match self {
            Self::Certificate(uri, _) => Some(uri.clone()),
            Self::Subject { issuer, subject, pattern, .. } => {
                Some(jwt_id(issuer, subject, pattern.as_deref()))
            }
            _ => None,
        }
    }

    /// The groups that a JWT asserts; empty for other credentials.
    pub(crate) fn asserted(&self) -> BTreeSet<String> {
        match self.origin() {
            Self::Subject { groups, .. } => groups.clone(),
            _ => BTreeSet::new(),
        }
    }
}
